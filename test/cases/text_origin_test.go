package cases

import (
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
)

func TestF130TextualPositionIsShownReplayedAndDeadLettered(t *testing.T) {
	t.Parallel()
	d := newDLQCLI(t)
	d.create("pay", "pay-retry", "pay-dlq")
	failure := func(to string, more ...kgo.RecordHeader) *kgo.Record {
		r := d.record(to, "", text("x-original-topic", d.topic("pay")), text("x-original-partition", "3"), text("x-original-offset", "1234"))
		r.Headers = append(r.Headers, more...)
		r.Value = []byte("payment")
		return r
	}
	requirePosition := func(r *kgo.Record) {
		require.Equal(t, "3/1234", header(r, "original-partition")+"/"+header(r, "original-offset"), r.Topic)
	}
	d.produce(failure("pay-dlq"))
	d.filled(1)

	shown, err := d.command("show", d.topic("pay-dlq")+"/0/0").CombinedOutput()
	require.NoError(t, err, "%s", shown)
	require.Contains(t, string(shown), d.topic("pay")+"/3/1234")
	require.Regexp(t, `x-original-offset +1234\n`, string(shown))

	require.EqualValues(t, 1, d.replayPayments().Sent)
	requirePosition(d.arrived("pay", 1, waitTimeout)[0])

	d.start()
	d.produce(failure("pay-retry", text("retry-count", "99")))
	requirePosition(d.arrived("pay-dlq", 2, waitTimeout)[1])
}
