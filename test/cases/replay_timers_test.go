package cases

import (
	"bytes"
	"fmt"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
)

// paymentTimer returns a named timer for the topic pay. All have one key.
func (d *dlqCLI) paymentTimer(name, value, ms string, more ...kgo.RecordHeader) *kgo.Record {
	r := d.record("pay-delay", "pay", append(more, text("delay-name", name), text("delay-ms", ms))...)
	r.Key = []byte("order")
	r.Value = []byte(value)
	return r
}

// startGivingUp starts a scheduler that soon dead-letters records for a missing topic pay, which is not its business topic.
func (d *dlqCLI) startGivingUp() *process {
	d.t.Helper()
	return d.start("forward: {give_up_after: 1s}", fmt.Sprintf("sources: [{topics: [%s], business_topic: %s, dead_letter_topic: %s}]",
		d.topic("pay-delay"), d.topic("other"), d.topic("pay-dlq")))
}

// failOnSending has a scheduler dead-letter timers because the topic pay is missing, and then creates it.
func (d *dlqCLI) failOnSending(timers ...*kgo.Record) {
	d.t.Helper()
	d.create("pay-delay", "pay-dlq")
	p := d.startGivingUp()
	d.produce(timers...)
	d.filled(len(timers))
	p.stop()
	d.create("pay")
}

func TestReplaySendsEachTimerThatInheritedOneOrigin(t *testing.T) {
	t.Parallel()
	d := newDLQCLI(t)
	timer := func(name string) *kgo.Record {
		return d.paymentTimer(name, "same", "100", text("original-topic", d.topic("pay")), text("original-partition", "0"), text("original-offset", "77"))
	}
	d.failOnSending(timer("first"), timer("second"), timer("third"))
	warnings := d.paymentWarnings()
	done := d.replayPayments()
	require.Equal(t, []int64{3, 0}, []int64{done.Sent, done.Merged})
	require.NotContains(t, warnings, "Repeats")
	d.arrived("pay", 3, waitTimeout)
}

func TestReplayDoesNotTakeUnknownRetrySourceForTimers(t *testing.T) {
	t.Parallel()
	d := newDLQCLI(t)
	d.create("pay", "again", "pay-dlq")
	p := d.start(fmt.Sprintf("sources: [{topics: [%s], dead_letter_topic: %s, retry: {steps: [100ms], outage: {share: 0}}}]", d.topic("again"), d.topic("pay-dlq")))
	for _, version := range []int{1, 2, 1} {
		r := d.paymentLetter(0, version)
		r.Topic = d.topic("again")
		d.produce(r)
	}
	retries := d.arrived("pay", 3, waitTimeout)
	slices.SortFunc(retries, func(a, b *kgo.Record) int { return bytes.Compare(b.Value, a.Value) }) // Version 2 fails first.
	for _, r := range retries {
		d.produce(&kgo.Record{Topic: d.topic("again"), Key: r.Key, Value: r.Value, Headers: r.Headers})
	}
	d.filled(3)
	p.stop()

	arrived := len(retries)
	for _, flags := range [][]string{{"--scan", "--again"}, nil} {
		warnings := d.paymentWarnings(flags...)
		done := d.replayPayments(flags...)
		var got []string
		for _, r := range d.arrived("pay", arrived+int(done.Sent-done.Merged), waitTimeout)[arrived:] {
			got = append(got, string(r.Value))
		}
		require.Equal(t, []string{"1", "2"}, got)
		require.Regexp(t, "(?s)are reordered.*are merged", warnings)
		arrived += len(got)
	}
}

func TestDivertedTimersKeepTheirDeadLetterOrder(t *testing.T) {
	t.Parallel()
	d := newDLQCLI(t)
	d.failOnSending(d.paymentTimer("close", "close", "6000"), d.paymentTimer("remind", "remind", "500"))
	for round, flags := range [][]string{{"--scan", "--again"}, nil} {
		flags = append(flags, "--to", d.topic("pay"))
		require.NotContains(t, d.paymentWarnings(flags...), "Keys")
		d.replayPayments(flags...)
		got := d.arrived("pay", 2*round+2, waitTimeout)[2*round:]
		require.Equal(t, []string{"remind", "close"}, []string{string(got[0].Value), string(got[1].Value)})
	}
}

func TestPlanSaysThatNamesAreLost(t *testing.T) {
	t.Parallel()
	d := newDLQCLI(t)
	d.failOnSending(d.record("pay-delay", "pay", text("delay-ms", "0")), d.paymentTimer("close", "close", "100"))
	for _, flags := range [][]string{{"--scan"}, nil} {
		require.Regexp(t, "^Records that lose their names.*: 1, such as .*/0/1$", d.paymentWarnings(flags...))
	}
}
