package pending

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/delay"
	"delay-scheduler/internal/offset"
	"delay-scheduler/internal/testing/testkafka"
)

func TestOverdueRecordsAreHeldAfterChangeOfGroup(t *testing.T) {
	testkafka.Each(t, func(t *testing.T, b testkafka.Broker) {
		f := newFixture(t, b, nil)
		for range 5 {
			f.produce(f.delayed("", "overdue", 0))
		}
		f.produce(f.delayed("", "later", time.Hour))
		tracker := f.tracker(1)
		tracker.Advance(5)
		f.commit(tracker)
		f.config.Group.ID += "-renamed"
		f.loader = NewLoader(f.config, f.admin, nil)

		stats, err := f.Stats(t.Context(), StatsQuery{}, nil)

		require.NoError(t, err)
		require.EqualValues(t, 6, stats.Pending)
		require.EqualValues(t, 5, stats.Held)
		require.Contains(t, strings.Join(stats.Basis.Notes, "\n"), "has read the partition: overdue records will be held")
	})
}

func TestOtherGroupCausesHoldOnlyIfItHasSentMore(t *testing.T) {
	testkafka.Each(t, func(t *testing.T, b testkafka.Broker) {
		const backlog = 10
		for _, c := range []struct{ ours, theirs, held int64 }{{ours: 4, theirs: 0}, {ours: 0, theirs: 4, held: backlog}} {
			f := newFixture(t, b, nil)
			f.produce(f.delayed("", "later", time.Hour))
			for range backlog {
				f.produce(f.delayed("", "backlog", 0))
			}
			f.produce(f.record("", "other", delay.HeaderTargetTopic, "payments", delay.HeaderDelayMS, "0"))
			commitAfterSending := func(n int64) {
				tracker := f.tracker(1)
				for at := range int64(backlog + 2) {
					r := f.show(at)
					due, lane := r.Due.UnixMilli(), offset.LaneOf(r.Target)
					tracker.Read(at, due, lane, false)
					if at > 0 {
						tracker.Due(at, due)
					}
					if at > 0 && at <= n || at > backlog {
						tracker.Complete(at, due)
					}
				}
				f.commit(tracker)
			}
			commitAfterSending(c.theirs)
			f.config.Group.ID += "-renamed"
			commitAfterSending(c.ours)
			f.loader = NewLoader(f.config, f.admin, nil)

			stats, err := f.Stats(t.Context(), StatsQuery{}, nil)

			require.NoError(t, err)
			require.Equal(t, c.held, stats.Held, "%+v", c)
		}
	})
}
