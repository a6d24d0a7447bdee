package cases

import (
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"delay-scheduler/internal/testing/testkafka"
	"delay-scheduler/service/deadletter"
)

// paymentLetter returns a dead letter of a numbered record of the topic pay, with that number as its value. Its original
// offset is above those that a replay writes, or it would count as a replayed record that failed again.
func (d *dlqCLI) paymentLetter(key, origin int) *kgo.Record {
	return &kgo.Record{Topic: d.topic("pay-dlq"), Key: []byte(strconv.Itoa(key)), Value: []byte(strconv.Itoa(origin)), Headers: []kgo.RecordHeader{
		text("original-topic", d.topic("pay")), text("original-partition", "0"), text("original-offset", strconv.Itoa(1000+origin)),
	}}
}

func (d *dlqCLI) planPayments(flags ...string) (p deadletter.Plan) {
	d.t.Helper()
	require.Zero(d.t, d.ask(&p, append([]string{"replay", d.topic("pay-dlq"), "--dry-run"}, flags...)...))
	return p
}

func (d *dlqCLI) paymentWarnings(flags ...string) string {
	d.t.Helper()
	return strings.Join(d.planPayments(flags...).Warnings, "\n")
}

func (d *dlqCLI) replayPayments(flags ...string) (r deadletter.Replay) {
	d.t.Helper()
	d.ask(&r, append([]string{"replay", d.topic("pay-dlq"), "--yes"}, flags...)...)
	return r
}

func TestReplayedTimerDoesNotWaitAgain(t *testing.T) {
	t.Parallel()
	const month = 30 * 24 * time.Hour
	d := newDLQCLI(t)
	d.create("pay-dlq")
	d.createWith("pay-delay", 1, map[string]string{"message.timestamp.type": "CreateTime", "retention.ms": "-1"})
	timer := func(target string, age time.Duration) *kgo.Record {
		r := d.record("pay-delay", target, text("delay-ms", strconv.FormatInt(month.Milliseconds(), 10)))
		r.Timestamp = time.Now().Add(-age)
		return r
	}
	// A compacted topic rejects a record without a key. That has the same reason as a target that is refused on reading.
	d.createWith("compacted", 1, map[string]string{"cleanup.policy": "compact"})
	d.produce(timer("not a name", 0))
	p := d.startGivingUp()
	d.arrived("pay-dlq", 1, waitTimeout) // A new group would hold records that are a month old at its start.
	d.produce(timer("pay", month), timer("compacted", month))
	d.filled(3)
	p.stop()
	d.create("pay")
	warnings := d.paymentWarnings()

	require.EqualValues(t, 3, d.replayPayments().Sent)
	for _, r := range d.arrived("pay-delay", 6, waitTimeout)[3:] {
		target := header(r, "target-topic")
		require.Equal(t, target == d.topic("not a name"), header(r, "delay-ms") != "", "whether the record for %s waits again", target)
	}
	require.Regexp(t, "wait again.*: 1, such as", warnings)
	d.start()
	require.Equal(t, "1", header(d.arrived("pay", 1, waitTimeout)[0], "replay-count"))
}

func TestF97ReplayRestoresOrderWithinKey(t *testing.T) {
	t.Parallel()
	const keys, n = 30, 90
	d := newDLQCLI(t)
	d.create("pay", "pay-dlq")
	var letters []*kgo.Record
	for _, origin := range seeded(t).Perm(n) {
		letters = append(letters, d.paymentLetter(origin%keys, origin))
	}
	d.produce(letters...)
	d.filled(n)
	for round, flags := range [][]string{{"--scan", "--again"}, nil} {
		atOnce := d.paymentWarnings(flags...)
		paced := d.paymentWarnings(append(flags, "--rate", "10")...)
		limited := d.paymentWarnings(append(flags, "--limit", "45")...)
		require.EqualValues(t, n, d.replayPayments(flags...).Sent)
		byKey := map[string][]int64{}
		for _, r := range d.arrived("pay", (round+1)*n, waitTimeout)[round*n:] {
			byKey[string(r.Key)] = append(byKey[string(r.Key)], number(t, string(r.Value)))
		}
		for key, origins := range byKey {
			require.IsIncreasing(t, origins, "key %s", key)
		}
		require.NotContains(t, atOnce, "out of order")
		require.Contains(t, atOnce, "are reordered")
		require.Contains(t, paced, "out of order, because a rate limit")
		require.Contains(t, limited, "out of order, because the limit")
	}
}

func TestF99ReplaySendsRepeatedDeadLetterOnce(t *testing.T) {
	t.Parallel()
	d := newDLQCLI(t)
	d.create("pay", "pay-dlq")
	var letters []*kgo.Record
	for i := range 35 {
		letters = append(letters, d.paymentLetter(i%20, i%20))
	}
	d.produce(letters...)
	d.filled(35)
	atOnce := d.paymentWarnings()
	paced := d.paymentWarnings("--rate", "10")

	out, err := d.command("replay", d.topic("pay-dlq"), "--yes").Output()
	require.NoError(t, err)
	require.Regexp(t, "20 of 35 dead letters sent.*, 15 merged", string(out))
	done := d.replays()[0]
	require.Equal(t, []int64{35, 15}, []int64{done.Sent, done.Merged})
	d.requireOnce("pay", 20)
	require.EqualValues(t, 35, d.planPayments().Taken)
	require.Regexp(t, "merged.*: 15, such as", atOnce)
	require.Regexp(t, "sent twice.*: 15, such as", paced)

	d.produce(d.paymentLetter(0, 0))
	d.filled(36)
	require.Contains(t, d.paymentWarnings(), "an earlier replay has already sent: 1, such as "+d.topic("pay-dlq")+"/0/35")
}

func TestNightlyReplayGetsPastRejectedRecords(t *testing.T) {
	t.Parallel()
	const rejectOldestTen = `while read -r line; do case $line in *-dlq/0/?'"'*) echo '{"ok":false}';; *) echo '{"ok":true}';; esac; done`
	d := newDLQCLI(t)
	d.create("pay", "pay-dlq")
	d.writeDeadLetters("pay", 25)
	d.filled(25)
	var sent []int64
	for range 3 {
		sent = append(sent, d.replayPayments("--precheck", rejectOldestTen, "--limit", "10").Sent)
	}
	require.Equal(t, []int64{0, 10, 5}, sent)
	require.EqualValues(t, 10, d.replayPayments("--limit", "10").Sent)
	d.requireOnce("pay", 25)
}

func TestF102PlanAndLimitOmitDeletedRecords(t *testing.T) {
	t.Parallel()
	d := newDLQCLI(t)
	d.create("pay", "pay-dlq")
	d.writeDeadLetters("pay", 20)
	d.filled(20)
	testkafka.DeleteRecords(t, d.broker, d.topic("pay-dlq"), 10)

	plan := d.planPayments()
	require.Equal(t, []int64{10, 10}, []int64{plan.Total, plan.Deleted})
	require.Equal(t, []deadletter.Tally{{Name: d.topic("pay"), Count: 10}}, plan.Targets)
	done := d.replayPayments("--limit", "6")
	require.Equal(t, []int64{6, 0}, []int64{done.Sent, done.Skipped})

	d.broker.DeleteTopic(d.topic("pay-dlq"))
	d.create("pay-dlq")
	plan = d.planPayments()
	require.Equal(t, []int64{0, 14}, []int64{plan.Total, plan.Deleted})
}
