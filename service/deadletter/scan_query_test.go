package deadletter

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/delay"
)

func TestScannerListsNewestDeadLettersFirst(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := scanner(t, outage(time.Now()))
		seen := map[delay.Position]bool{}
		var last time.Time
		for o := (Order{Most: 7}); ; {
			l, err := s.List(t.Context(), Filter{}, o)
			require.NoError(t, err)
			require.LessOrEqual(t, len(l.Incidents), 7)
			for _, i := range l.Incidents {
				require.False(t, seen[i.Position], "%s twice", i.Position)
				seen[i.Position] = true
				require.True(t, last.IsZero() || !i.Died.After(last), "newest first")
				last = i.Died
			}
			if o.After = l.Next; l.Next == "" {
				break
			}
		}
		require.Len(t, seen, 120)
		_, err := s.List(t.Context(), Filter{}, Order{After: "page 2"})
		require.ErrorIs(t, err, ErrRequest)
	})
}

func TestScannerGetsDeadLetterByTopicPartitionAndOffset(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := scanner(t, outage(time.Now()))
		i, err := s.Get(t.Context(), at("users-dlq", 1, 7))
		require.NoError(t, err)
		require.Equal(t, "order 1 failed", i.Message)
		shown, err := s.Show(t.Context(), at("users-dlq", 1, 7))
		require.NoError(t, err)
		require.Equal(t, "order 7", shown.Value.Text)
		require.Empty(t, shown.Gone)
		for p, why := range map[delay.Position]string{
			at("users-dlq", 1, 3):  "begins at offset 5",
			at("users-dlq", 1, 8):  "marker",
			at("users-dlq", 1, 65): "ends before",
			at("users-dlq", 2, 7):  "2 partitions",
		} {
			_, err := s.Get(t.Context(), p)
			require.ErrorIs(t, err, ErrUnknown)
			require.ErrorContains(t, err, why)
			shown, err := s.Show(t.Context(), p)
			require.NoError(t, err, "that it is gone is none")
			require.Contains(t, shown.Gone, why)
		}
		_, err = s.Show(t.Context(), at("typo-dlq", 0, 0))
		require.ErrorIs(t, err, ErrUnknown)
	})
}

func TestScanCountsEachRecordOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		now := time.Now()
		s := scanner(t, outage(now.Add(-45*time.Minute)))
		groups, err := s.Groups(t.Context(), Filter{}, nil)
		require.NoError(t, err)
		require.Len(t, groups, 4, "two classes in two topics")
		for _, g := range groups {
			require.EqualValues(t, 30, g.Count)
			require.EqualValues(t, 30, g.Open)
			require.EqualValues(t, 5, g.Keys)
			require.InDelta(t, 15, g.Rate, 1, "of the last hour")
			require.Equal(t, GroupOpen, g.State)
			require.Equal(t, 28*time.Minute, g.Last.Sub(g.First))
		}
		stats, err := s.Stats(t.Context(), Filter{})
		require.NoError(t, err)
		require.EqualValues(t, 120, stats.Total)
		require.Equal(t, []Tally{{"orders-dlq", 60}, {"users-dlq", 60}}, stats.Topics)
		require.Equal(t, []Tally{{"Timeout", 60}, {"com.example.Rejected", 60}}, stats.Classes)
		require.InDelta(t, 0.5, stats.Temporary, 0.01, "a timeout may pass")
		var hours int64
		for _, h := range stats.Hours {
			hours += h.Count
		}
		require.EqualValues(t, 120, hours)
	})
}

func TestScanRedactsSensitiveFieldsInErrorMessages(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := &fixedTopics{logs: map[string][]*fixedLog{"a-dlq": {{end: 2}}}}
		for n, card := range []string{"4111", "5222"} {
			d.logs["a-dlq"][0].records = append(d.logs["a-dlq"][0].records, deadLetter("a-dlq", 0, int64(n), time.Now(), "k", "Refused", "refused: card="+card))
		}
		s := scanner(t, d, func(o *ScanOptions) { o.Mask = []string{"card"} })
		l, err := s.List(t.Context(), Filter{}, Order{})
		require.NoError(t, err)
		groups, err := s.Groups(t.Context(), Filter{}, nil)
		require.NoError(t, err)
		one, err := s.Get(t.Context(), at("a-dlq", 0, 0))
		require.NoError(t, err)
		require.NotContains(t, fmt.Sprint(l, groups, one), "4111")
		require.Len(t, groups, 1)
		require.Equal(t, groups[0].ID, l.Incidents[0].Group)
		n, err := s.Count(t.Context(), Filter{Text: "4111"})
		require.NoError(t, err)
		require.Zero(t, n, "guessing does not help")
	})
}

func TestScanMergesErrorGroupsBeyondMaximumCountIntoOne(t *testing.T) {
	c := newScanGroups(time.Now())
	for n := range 2 * maxScanGroups {
		c.add([]*groupDelta{{id: GroupID(fmt.Sprintf("%016x", n+1)), count: 1}}, nil)
	}
	all := c.groups()
	require.Len(t, all, maxScanGroups+1)
	require.Equal(t, otherGroups, all[0].ID)
	require.EqualValues(t, maxScanGroups, all[0].Count)
	require.Contains(t, all[0].Pattern, "more than 10000 groups")
}

func TestScanCountsDistinctKeysCloselyAndAlwaysAlike(t *testing.T) {
	for keys, tolerance := range map[int]float64{1: 0, 100: 0, 1000: 0, 20_000: 0.02} {
		synctest.Test(t, func(t *testing.T) {
			d := &fixedTopics{logs: map[string][]*fixedLog{}}
			for p := range int32(2) { // Both partitions have every key.
				log := &fixedLog{end: int64(keys)}
				for n := range log.end {
					log.records = append(log.records, deadLetter("a-dlq", p, n, time.Now(), fmt.Sprint("order-", n), "Timeout", "no answer"))
				}
				d.logs["a-dlq"] = append(d.logs["a-dlq"], log)
			}
			count := func() int64 {
				groups, err := scanner(t, d).Groups(t.Context(), Filter{}, nil)
				require.NoError(t, err)
				require.Len(t, groups, 1)
				return groups[0].Keys
			}

			got := count()

			require.InEpsilon(t, keys, got, tolerance)
			require.Equal(t, got, count())
		})
	}
}

func TestKeySketchStaysSmall(t *testing.T) {
	sketch := NewKeySketch()
	for n := 1; n <= 100_000; n++ {
		sketch.Insert(fmt.Append(nil, n))
		if n%500 == 0 {
			stored, err := sketch.MarshalBinary()
			require.NoError(t, err)
			require.Less(t, len(stored), 5<<10, n)
			require.InEpsilon(t, n, sketch.Estimate(), 0.05)
		}
	}
}
