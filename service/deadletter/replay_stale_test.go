package deadletter

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/delay"
)

func TestStalenessOfDeadLetters(t *testing.T) {
	now := time.Now()
	named := func(more ...string) delay.Record { return failureOf("k", 1, append(more, "dlq-name", "close")...) }
	for name, c := range map[string]struct {
		letter delay.Record
		want   Staleness
	}{
		"a consumer's failure":       {failureOf("k", 1), 0},
		"before its deadline":        {codeOf(1, now.Add(time.Second)), 0},
		"past its deadline":          {codeOf(1, now.Add(-time.Second)), staleExpired},
		"past max_lateness":          {timerOf(1, delay.ReasonExpired), staleExpired},
		"refused without a name":     {timerOf(1, delay.ReasonDelayOutOfRange), 0},
		"named, refused on reading":  {named("dlq-reason", "DELAY_OUT_OF_RANGE"), staleNamed},
		"named, refused when due":    {named("dlq-reason", "DELAY_OUT_OF_RANGE", "dlq-detail", "when due: too long"), 0},
		"named, failed on sending":   {named("dlq-reason", "UNKNOWN_TOPIC"), 0},
		"named and expired, as well": {named("dlq-reason", "EXPIRED"), staleExpired},
	} {
		got, _ := Target{}.staleness(&c.letter, now)
		require.Equal(t, c.want, got, name)
	}
}

func TestRecordThatExpiresWhileItsBatchWaitsIsSkipped(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		now := func() time.Time { return time.Now().AddDate(26, 0, 0) } // synctest's year is too early for a deadline.
		w := replayEnvOf(failureOf("k", 0), codeOf(1, now().Add(time.Second)), failureOf("k", 2))
		p, _ := w.process(0)
		p.opts.Now = now

		done, err := p.Replay(t.Context(), Request{Rate: 0.1}, nil)

		require.NoError(t, err)
		require.Equal(t, []string{"k-0", "k-2"}, w.arrivals())
		require.EqualValues(t, 1, done.Skipped)
		require.Equal(t, staleNotes[staleExpired], w.journal.note("a-dlq", 0, 1))
	})
}

func TestStaleRecordsDoNotFillTheLimitOfAScan(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := replayEnvOf(timerOf(0, delay.ReasonExpired), failureOf("k", 1), failureOf("k", 2))
		request := Request{Again: true, Max: 1}
		d, _ := w.scans(0)

		plan, err := d.Plan(t.Context(), request)
		require.NoError(t, err)
		done, err := d.Replay(t.Context(), request, nil)
		require.NoError(t, err)

		require.Equal(t, []int64{2, 1}, []int64{plan.Total, plan.Expired})
		require.Equal(t, []int64{2, 1, 1, 1}, []int64{done.Selected, done.Sent, done.Skipped, done.Expired})
		require.Equal(t, []string{"k-1"}, w.arrivals())
	})
}
