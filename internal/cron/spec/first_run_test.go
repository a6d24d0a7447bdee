package spec

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestPastRunsStayBoundedAndForgetNoRunThatCouldRepeat(t *testing.T) {
	const limit, step = 100, 10_000
	r := pastRuns{limit: limit}
	monthly := func(start int64) *Timing { return &Timing{every: 30 * Day.Milliseconds(), start: start, end: lastTime} }
	firstRun := func(name uint64, start, written int64) int64 {
		o := Outcome{Timing: monthly(start)}
		r.begin(&o, r.replace(name, nil, o.Timing, written), nil, written)
		return o.First
	}
	for name := range uint64(10 * limit) {
		now := epoch + int64(name)*step
		r.replace(name, monthly(now-step), nil, now)
		require.Less(t, len(r.names), limit)
		for _, earlier := range []uint64{0, name / 2, name} {
			require.Zero(t, firstRun(earlier, epoch+(int64(earlier)-1)*step, now), "a re-creation")
		}
		require.Equal(t, now-9*step, firstRun(name+1, now-9*step, now), "a new name")
	}
}

func TestFirstRunOfAnImportIsNotSentAfterAShortDay(t *testing.T) {
	daily := timing(t, "schedule-every=1 calendar day;schedule-zone=Europe/Berlin;schedule-start=2027-03-27T09:00:00+01:00")
	second, _ := daily.Next(daily.start)
	require.Less(t, second-daily.start, Day.Milliseconds())
	require.Equal(t, daily.start, daily.FirstRunNear(second-1))
	require.Zero(t, daily.FirstRunNear(second))
}
