package cases

import (
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"delay-scheduler/internal/testing/testkafka"
)

// deployment is a scheduler whose group an operator changes between clean stops.
type deployment struct {
	*testEnv
	delivery, group string
}

func eachDeployment(t *testing.T, test func(*testing.T, *deployment)) {
	t.Helper()
	t.Parallel()
	for _, delivery := range []string{"at-least-once", "exactly-once"} {
		t.Run(delivery, func(t *testing.T) {
			t.Parallel()
			w := newTestEnv(t, testkafka.Need(t))
			w.create("delay", "a", "dlq")
			test(t, &deployment{testEnv: w, delivery: delivery, group: w.name})
		})
	}
}

func (d *deployment) settings() []string {
	return []string{"delivery: " + d.delivery, "group:\n  id: " + d.group + "\n  session_timeout: 6s", "progress:\n  enabled: true"}
}

// run starts a scheduler, and waits until it has read the delay topic and n records are pending.
func (d *deployment) run(n int) *process {
	d.t.Helper()
	p := d.start(d.settings()...)
	require.Eventually(d.t, func() bool {
		parts := p.status().Partitions
		return len(parts) == 1 && !parts[0].Rebuilding && parts[0].Progress == "exact" && parts[0].Pending == n
	}, waitTimeout, 20*time.Millisecond, "%v", lazy(func() any { return p.status() }))
	return p
}

func (d *deployment) command(args ...string) *exec.Cmd {
	d.t.Helper()
	file := filepath.Join(d.t.TempDir(), "scheduler.yaml")
	require.NoError(d.t, os.WriteFile(file, []byte(d.config("127.0.0.1:0", d.settings())), 0o600))
	return exec.CommandContext(d.t.Context(), binary(d.t), append(args, "-c", file)...)
}

// says returns a command's output, whatever its exit code.
func (d *deployment) says(args ...string) string {
	out, _ := d.command(args...).CombinedOutput()
	return string(out)
}

func (d *deployment) must(args ...string) {
	d.t.Helper()
	out, err := d.command(args...).CombinedOutput()
	require.NoError(d.t, err, "%s", out)
}

// awaitStatus waits until scheduler status has a text.
func (d *deployment) awaitStatus(text string) {
	d.t.Helper()
	var said string
	require.Eventually(d.t, func() bool {
		said = d.says("status", "-o", "json")
		return strings.Contains(said, text)
	}, waitTimeout, 200*time.Millisecond, "no %q in %v", text, lazy(func() any { return said }))
}

func (d *deployment) produceMany(n int, wait time.Duration) []*kgo.Record {
	records := make([]*kgo.Record, n)
	for i := range records {
		records[i] = d.later("a", wait.Milliseconds())
	}
	return d.produce(records...)
}

func (d *deployment) position(r *kgo.Record) string {
	return d.topic("delay") + "/0/" + strconv.FormatInt(r.Offset, 10)
}

func (d *deployment) deleteBelow(offset int64) {
	d.t.Helper()
	o := kadm.Offsets{}
	o.Add(kadm.Offset{Topic: d.topic("delay"), At: offset})
	deleted, err := testkafka.Admin(d.t, d.broker).DeleteRecords(d.t.Context(), o)
	require.NoError(d.t, err)
	require.NoError(d.t, deleted.Error())
}

// deleteGroup has the effect of offsets.retention.minutes.
func (d *deployment) deleteGroup() {
	d.t.Helper()
	require.Eventually(d.t, func() bool {
		deleted, err := testkafka.Admin(d.t, d.broker).DeleteGroup(d.t.Context(), d.group)
		return err == nil && deleted.Err == nil
	}, waitTimeout, 100*time.Millisecond)
}

func TestShiftedOffsetHoldsDeliveredRecords(t *testing.T) {
	eachDeployment(t, func(t *testing.T, d *deployment) {
		d.produceMany(1, day)
		d.produceMany(100, 0)
		changed := d.produceMany(2, day)
		p := d.run(3)
		d.must("pending", "cancel", d.position(changed[0]), "--yes")
		d.must("pending", "reschedule", d.position(changed[1]), "--at", "2h", "--yes")
		p.awaitPending(2, waitTimeout)
		p.stop()

		d.commit(d.committed().At+1, "")
		require.Contains(t, d.says("check", "-o", "json"), "will hold their overdue records")
		p = d.run(101)
		d.awaitStatus("the offset was set to 1 by hand")
		d.awaitStatus("moved forward past offsets 0 to 0")
		require.Contains(t, d.says("offsets", "accept", "--yes", "--overdue", "drop"), "carried out")
		p.awaitPending(1, waitTimeout)
		p.stop()
		d.exactly("a", 100, waitTimeout, time.Second)

		d.commit(51, "")
		require.Contains(t, d.says("check", "-o", "json"), "the offset was set back")
		d.run(1)
		d.awaitStatus("the offset was set back")
		d.exactly("a", 150, waitTimeout, time.Second)
	})
}

func TestReturnToEarlierGroupHoldsWhatTheOtherSent(t *testing.T) {
	eachDeployment(t, func(t *testing.T, d *deployment) {
		d.produceMany(10, 0)
		d.run(0).stop()

		d.group = d.name + "-b"
		require.Contains(t, d.says("check", "-o", "json"), "offsets copy --from-group")
		p := d.run(10)
		d.produceMany(50, 0)
		d.arrived("a", 60, waitTimeout)
		require.Contains(t, d.says("check", "-o", "json"), "keep this group.id")
		p.stop()

		d.group = d.name
		// The other group still holds the first ten records, so a copy of its progress would be refused.
		findings := d.says("check", "-o", "json")
		require.Contains(t, findings, "have each sent records that the other has not")
		require.NotContains(t, findings, "offsets copy --from-group")
		require.Contains(t, d.says("offsets", "copy", "--from-group", d.name+"-b", "--yes"), "cannot be copied")
		d.run(50)
		d.awaitStatus("has continued since")
		d.exactly("a", 60, waitTimeout, time.Second)
	})
}

func TestPostponedRecordsSurviveRenameWithoutTheirOriginals(t *testing.T) {
	eachDeployment(t, func(t *testing.T, d *deployment) {
		d.produceMany(20, time.Hour)
		p := d.run(20)
		d.must("pending", "reschedule", "--source", d.topic("delay"), "--at", "2h", "--yes")
		require.Eventually(t, func() bool { return p.status().Partitions[0].Watermark >= 20 }, waitTimeout, 20*time.Millisecond)
		p.stop()
		d.deleteBelow(20)

		d.group = d.name + "-b"
		d.run(20)
		d.must("pending", "release", "--source", d.topic("delay"), "--yes")
		d.exactly("a", 20, waitTimeout, time.Second)
	})
}

func TestStopBeyondCommitsAndRetentionIsReported(t *testing.T) {
	eachDeployment(t, func(t *testing.T, d *deployment) {
		d.produceMany(100, day)
		d.run(100).stop()
		d.deleteGroup()
		d.deleteBelow(100)

		require.Contains(t, d.says("check", "-o", "json"), "100 of them in partition 0")
		p := d.start(d.settings()...)
		p.awaitDegraded("gone_records", true)
		require.EqualValues(t, 100, p.metric("delay_scheduler_lost_offsets_total"))
		p.stop()

		d.deleteGroup()
		d.group = d.name + "-b" // It has another progress topic, so no evidence is left.
		d.start(d.settings()...)
		d.awaitStatus("the log's start was deleted")
	})
}

func TestFinishedRetriesOfSpringAreHeld(t *testing.T) {
	eachDeployment(t, func(t *testing.T, d *deployment) {
		d.create("retry")
		for range 3 {
			d.produce(d.record("retry", "", text("kafka_original-topic", d.topic("a")), text("retry_topic-attempts", "\x00\x00\x00\x02")))
		}
		require.Contains(t, d.says("check", "-o", "json"), "framework_retries")
		p := d.start(append(d.settings(), "sources:\n  - topics: [\""+d.name+"-*retry\"]\n    retry: {initial: 100ms}")...)
		p.awaitDegraded("foreign_topic", true)
		d.produce(d.record("retry", "", text("original-topic", d.topic("a")), text("retry-count", "1")))
		d.awaitStatus("retries of Spring Kafka")
		d.exactly("a", 1, waitTimeout, time.Second)
		p.awaitPending(3, waitTimeout)
		require.Contains(t, d.says("check", "-o", "json"), "framework_retries")
	})
}
