package pending

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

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
