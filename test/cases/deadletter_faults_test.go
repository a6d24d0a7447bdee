package cases

import (
	"fmt"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"delay-scheduler/internal/testing/testkafka"
	"delay-scheduler/service/deadletter"
)

// fails runs a dlq command that must exit with 1 and returns its output.
func (d *dlqCLI) fails(args ...string) string {
	d.t.Helper()
	cmd := d.command(args...)
	out, _ := cmd.CombinedOutput()
	require.Equal(d.t, 1, cmd.ProcessState.ExitCode(), "dlq %v: %s", args, out)
	return string(out)
}

func (d *dlqCLI) startRetries() {
	d.t.Helper()
	d.start(fmt.Sprintf("sources:\n  - topics: [\"%s-*retry\"]\n    dialect: spring\n    retry: {steps: [100ms], jitter: 0}\n", d.name))
}

func TestTwoDLQStoresDoNotReplaySameRecordTwice(t *testing.T) {
	t.Parallel()
	one := newDLQCLI(t)
	one.create("orders")
	one.createWith("orders-dlq", 4, nil)
	dir := t.TempDir()
	two := &dlqEnv{testEnv: one.testEnv, file: filepath.Join(dir, "dead-letters.db"), config: strings.Replace(one.config, filepath.Dir(one.file), dir, 1)}
	one.read()
	two.read()
	var letters []*kgo.Record
	for i := range int32(20) {
		r := one.record("orders-dlq", "", text("original-topic", one.topic("orders")))
		r.Partition = i % 4
		letters = append(letters, r)
	}
	testkafka.ProduceTo(t, one.broker, letters...)
	one.await(20)
	two.await(20)

	var done deadletter.Replay
	two.dlq(&done, "replay", one.topic("orders-dlq"), "--yes")
	require.EqualValues(t, 20, done.Sent)
	out, err := one.command("replay", one.topic("orders-dlq"), "--yes").CombinedOutput()
	require.Error(t, err)
	require.Contains(t, string(out), "another incident store")
}

func TestDLQF54DeadLetterAgeStartsOnArrivalInDLQTopic(t *testing.T) {
	t.Parallel()
	d := newDLQCLI(t)
	const old = 40 * 24 * time.Hour
	write := func(topic string, ages ...time.Duration) {
		for _, age := range ages {
			r := d.record(topic, "", text("__connect.errors.topic", "orders"))
			r.Timestamp = time.Now().Add(-age)
			d.produce(r)
		}
	}
	recent := func(args ...string) int {
		var list deadletter.Listing
		d.dlq(&list, append([]string{"list", "--since", "1h"}, args...)...)
		return len(list.Incidents)
	}
	forever := map[string]string{"message.timestamp.type": "CreateTime", "retention.ms": "-1"}
	d.createWith("a-dlq", 1, forever)
	write("a-dlq", old) // An old dead letter must not look recent, or a replay by time would select it.
	p := d.read()
	write("a-dlq", old, 0, 2*time.Hour, old)
	d.await(5)
	require.Equal(t, 4, recent())
	require.Equal(t, 3, recent("--scan"), "the recent record and those behind it")

	d.createWith("new-dlq", 1, forever)
	write("new-dlq", old)
	d.await(6)
	p.stop()
	write("a-dlq", old)
	d.filled(7)
	require.Equal(t, 6, recent(), "with one in a new topic and one written during a restart")

	purged, err := d.store.Expire(t.Context(), time.Now().Add(-30*24*time.Hour), 100)
	require.NoError(t, err)
	require.Zero(t, purged)
}

func TestDLQF52ReplaySkipsRecordWithTwoOriginalTopics(t *testing.T) {
	t.Parallel()
	d := newDLQCLI(t)
	d.create("orders", "invoices", "invoices-retry", "invoices-dlq")
	inherited := []kgo.RecordHeader{
		text("original-topic", d.topic("orders")), text("original-partition", "0"), text("original-offset", "7"),
		text("kafka_dlt-original-topic", d.topic("invoices")),
	}
	d.produce(d.record("invoices-dlq", "", inherited...), d.record("invoices-retry", "", inherited...))
	d.startRetries()
	refused := d.arrived("invoices-dlq", 2, waitTimeout)[1]
	require.Contains(t, header(refused, "dlq-detail"), "conflicts with kafka_dlt-original-topic")
	d.filled(2)

	for _, args := range [][]string{{}, {"--to", "original"}, {"--scan", "--again"}} {
		out := d.fails(append([]string{"replay", d.topic("invoices-dlq"), "--yes"}, args...)...)
		require.Contains(t, out, "conflicts with kafka_dlt-original-topic")
		require.Contains(t, out, "2 skipped")
	}
	var done deadletter.Replay
	d.dlq(&done, "replay", d.topic("invoices-dlq"), "--to", d.topic("invoices"), "--yes")
	for _, r := range d.arrived("invoices", 2, waitTimeout) {
		require.Empty(t, header(r, "original-topic"))
	}
	require.Zero(t, d.produce(d.record("orders", ""))[0].Offset, "nothing was written to orders")
}

func TestReplayPrefersTargetTopicHeaderToOriginalTopic(t *testing.T) {
	t.Parallel()
	d := newDLQCLI(t)
	d.create("orders", "billing-orders", "orders-retry", "orders-dlq")
	d.produce(d.record("orders-retry", "billing-orders", text("original-topic", d.topic("orders")), text("retry-count", "9")))
	d.startRetries()
	d.filled(1)
	for n, args := range [][]string{{}, {"--scan", "--again"}} {
		args = append([]string{"replay", d.topic("orders-dlq"), "--yes"}, args...)
		var plan deadletter.Plan
		d.dlq(&plan, append(args, "--dry-run")...)
		require.Equal(t, []deadletter.Tally{{Name: d.topic("billing-orders"), Count: 1}}, plan.Targets)
		d.dlq(new(deadletter.Replay), args...)
		require.Empty(t, header(d.arrived("billing-orders", n+1, waitTimeout)[n], "target-topic"))
	}
	require.Zero(t, d.produce(d.record("orders", ""))[0].Offset, "nothing was written to orders")
}

func TestReplayedRecordFailingAgainIsRecognisedByOffset(t *testing.T) {
	t.Parallel()
	d := newDLQCLI(t, "replay_limit: 2")
	d.create("orders-dlq")
	d.createWith("orders", 3, nil)
	const n = 6
	d.read()
	fail := func(records []*kgo.Record) {
		var letters []*kgo.Record
		for _, r := range records {
			letter := d.record("orders-dlq", "", text("original-topic", r.Topic),
				text("original-partition", strconv.Itoa(int(r.Partition))), text("original-offset", strconv.FormatInt(r.Offset, 10)))
			letter.Key = r.Key
			letters = append(letters, letter)
		}
		d.produce(letters...)
	}
	var orders []*kgo.Record
	for i := range n {
		orders = append(orders, &kgo.Record{Topic: d.topic("orders"), Key: []byte(strconv.Itoa(i))})
	}
	fail(d.produce(orders...))
	d.await(n)

	var done deadletter.Replay
	for round := 1; round <= 2; round++ {
		d.dlq(&done, "replay", d.topic("orders-dlq"), "--yes")
		var replayed []*kgo.Record
		for _, r := range d.arrived("orders", (round+1)*n, waitTimeout) {
			if from := header(r, "replayed-from"); from != "" && number(t, filepath.Base(from))/n == int64(round-1) {
				replayed = append(replayed, r)
			}
		}
		fail(replayed)
		d.await((round + 1) * n)
		d.dlq(&done, "replays", "show", done.ID)
		require.EqualValues(t, n, done.DiedAgain)
		require.False(t, done.DiedAgainUnknown)
	}
	var plan deadletter.Plan
	d.dlq(&plan, "replay", d.topic("orders-dlq"), "--dry-run")
	require.EqualValues(t, n, plan.Limited)
	require.Zero(t, plan.Total)

	d.dlq(&done, "replay", d.topic("orders-dlq"), "--yes", "--force")
	d.produce(d.record("orders-dlq", ""))
	d.await(3*n + 1)
	for _, args := range [][]string{{"replays"}, {"replays", "show", done.ID}} {
		out, err := d.command(args...).Output()
		require.NoError(t, err)
		require.Contains(t, string(out), "cannot tell")
	}
}

func TestDLQCommandsRejectUnknownOrUningestedTopic(t *testing.T) {
	t.Parallel()
	d := newDLQCLI(t)
	d.create("orders", "orders-dlq", "orders-dlt")
	d.writeDeadLetters("orders", 1)
	p := d.read()
	d.await(1)
	require.Contains(t, d.fails("replay", d.topic("odrers-dlq"), "--dry-run", "--server", "http://"+p.listen), "does not exist")
	p.stop()
	d.create("late-dlq", "empty-dlq")
	d.writeDeadLetters("late", 1)
	for _, command := range []string{"replay", "resolve"} {
		for name, cause := range map[string]string{
			"odrers-dlq": "does not exist", "odrers-dlq/0/0": "does not exist", "odrers-*": "no dead-letter topic matches",
			"orders-dlt": "dead_letters.topics", "late-dlq": "has not been read", "orders-dlq/0/7": "orders-dlq/0/7",
		} {
			require.Contains(t, d.fails(command, d.topic(name), "--yes"), cause)
		}
		require.Contains(t, d.fails(command, d.topic("orders-dlq"), d.topic("odrers-dlq"), "--yes"), "does not exist")
		d.dlq(new(any), command, d.topic("empty-dlq"), "--yes")
	}
	require.Contains(t, d.fails("replay", d.topic("odrers-*"), "--scan", "--again", "--yes"), "no topic matches")

	for _, want := range []int64{1, 0} { // Nothing left to do is a success.
		var changed deadletter.Changed
		d.dlq(&changed, "resolve", d.topic("orders-dlq"), "--yes")
		require.Equal(t, want, changed.Incidents)
	}
	d.writeDeadLetters("orders", 1)
	require.Contains(t, d.fails("replay", d.topic("orders-dlq"), "--yes"), "has not been read")
}
