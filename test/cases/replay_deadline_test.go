package cases

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestRecordsPastTheirDeadlineAreSentOnlyAsStale(t *testing.T) {
	t.Parallel()
	d := newDLQCLI(t)
	d.create("pay", "pay-delay", "pay-dlq")
	p := d.start("")
	d.produce(d.record("pay-delay", "pay", text("delay-ms", "0"), text("delay-expires-at", millis(time.Now().Add(time.Hour)))))
	code := d.arrived("pay", 1, waitTimeout)[0]
	p.stop()
	origin := text("original-topic", d.topic("pay"))
	past := text("delay-deadline", millis(time.Now().Add(-time.Minute)))
	d.produce(d.inherit("pay-dlq", code, origin), d.inherit("pay-dlq", code, origin, past))
	d.filled(2)

	for _, flags := range [][]string{{"--scan"}, nil} {
		require.EqualValues(t, 1, d.planPayments(flags...).Expired)
		require.Regexp(t, "^Records that are past their deadline.*: 1, such as .*/0/1$", d.paymentWarnings(append(flags, "--stale")...))
	}
	require.EqualValues(t, 1, d.replayPayments().Sent)
	require.EqualValues(t, 1, d.replayPayments("--stale").Sent)
	d.arrived("pay", 3, waitTimeout)
}
