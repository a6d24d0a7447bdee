package pending

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/delay"
	"delay-scheduler/internal/testing/testkafka"
)

// preview returns the change as a page confirms it.
func (f *fixture) preview(c Change) Change {
	var err error
	c.Confirmed, err = ParseExtent(f.plan(c).Extent().String())
	require.NoError(f.t, err)
	return c
}

func TestCancelReachesRecordsRescheduledAfterPreview(t *testing.T) {
	for name, preview := range map[string]func(*fixture, Change) func() *Plan{
		"command": func(f *fixture, c Change) func() *Plan {
			plan := f.plan(c)
			return func() *Plan { return plan }
		},
		"console": func(f *fixture, c Change) func() *Plan {
			confirmed := f.preview(c)
			return func() *Plan { return f.plan(confirmed) }
		},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t, testkafka.Fake(t), nil)
			f.produce(f.delayed("a", "a", time.Hour), f.delayed("", "unnamed", time.Hour))
			f.own()
			confirm := preview(f, Change{Action: Cancel, All: true})
			f.produce(f.delayed("late", "late", time.Hour))
			f.outcomes(Change{Action: Reschedule, All: true, Due: tomorrow()})
			f.outcomes(Change{Action: Reschedule, All: true, Due: tomorrow().Add(time.Hour)})

			_, sum := f.apply(confirm())

			require.Equal(t, map[Outcome]int64{Cancelled: 2}, sum.Outcomes)
			require.Len(t, f.pending(), 1)
			require.Contains(t, f.pending(), "late")
		})
	}
}

func TestConfirmedChangeLeavesRecordRescheduledIntoItsSelection(t *testing.T) {
	for _, setting := range []string{"", "carry: true"} {
		for name, c := range map[string]Change{
			"due time": {Action: Cancel, Filter: Filter{DueBefore: time.Now().Add(2 * time.Hour)}},
			"limit":    {Action: Cancel, All: true, Limit: 1},
		} {
			t.Run(name+" "+setting, func(t *testing.T) {
				f := newSourceFixture(t, testkafka.Fake(t), nil, setting)
				f.produce(f.delayed("seen", "seen", time.Hour), f.delayed("unseen", "unseen", 5*time.Hour))
				f.own()
				confirmed := f.preview(c)
				f.outcomes(Change{Action: Reschedule, Filter: byName("seen"), Due: tomorrow()})
				f.outcomes(Change{Action: Reschedule, Filter: byName("unseen"), Due: time.Now().Add(30 * time.Minute)})

				plan := f.plan(confirmed)
				f.apply(plan)

				require.Len(t, f.pending(), 2)
				require.EqualValues(t, 2, plan.Rescheduled)
			})
		}
	}
}

func TestCancelOfReplacedRecordSaysThatItsReplacementMayWait(t *testing.T) {
	f := newFixture(t, testkafka.Fake(t), nil)
	f.produce(f.delayed("a", "a", time.Hour))
	before := f.plan(Change{Action: Cancel, All: true})
	f.produce(f.delayed("a", "a", day))
	for _, plan := range []*Plan{before, f.plan(Change{Action: Cancel, Positions: []delay.Position{f.at(0)}})} {
		results, _ := f.apply(plan)
		require.Contains(t, results[0].Detail, "may still wait")
	}
}
