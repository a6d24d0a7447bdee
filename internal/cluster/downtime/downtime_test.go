package downtime

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestEarliestLimitComesFirst(t *testing.T) {
	const day = 24 * time.Hour
	now := time.Unix(1e9, 0)
	carried := Partition{Topic: "carried", Retention: 10 * day, Pending: true, oldest: now.Add(-4 * day)}
	empty := Partition{Topic: "empty", Retention: 8 * day}
	for name, tt := range map[string]struct {
		stop Stop
		left time.Duration
		why  string
	}{
		"clean stop":        {Stop{Restorable: true, Partitions: []Partition{{Pending: true}}}, 29 * day, "progress topic"},
		"no checkpoint":     {Stop{}, 7 * day, "offsets accept"},
		"schedules":         {Stop{Restorable: true, Schedules: true, keptFor: day}, day, "schedules"},
		"old record":        {Stop{Restorable: true, Partitions: []Partition{empty, carried}}, 6 * day, "of carried deletes"},
		"nothing pending":   {Stop{Restorable: true, Partitions: []Partition{empty}}, 8 * day, "of empty deletes"},
		"unreadable record": {Stop{Partitions: []Partition{{Retention: day, Pending: true}}}, day, "can be sooner"},
	} {
		tt.stop.At = now
		tt.stop.ProgressRetention = 30 * day
		first := tt.stop.limits()[0]
		require.Equal(t, tt.left, first.at.Sub(now), name)
		require.Contains(t, first.why, tt.why, name)
	}
	require.Empty(t, (&Stop{Restorable: true}).limits())
}
