package store

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/internal/testing/testseed"
	"delay-scheduler/service/deadletter"
)

// scattered generates incidents in four partitions, some with rare messages. Their offsets are far apart, so that
// the text index needs many Bloom filters.
func scattered(r *rand.Rand, n int) (incidents []deadletter.Incident) {
	next := map[string]int64{}
	for range n {
		topic := fmt.Sprint("topic", r.IntN(4), "-dlq")
		next[topic] += 1 + r.Int64N(blockSize)
		incidents = append(incidents, died(topic, next[topic], func(i *deadletter.Incident) {
			i.Died = start.Add(-time.Duration(r.IntN(100_000)) * time.Second)
			i.Message = fmt.Sprintf("Order %d: read timed out", r.IntN(50))
			i.Detail = []string{"", "größer als erlaubt", "GAVE UP", "attempt 5"}[min(r.IntN(60), 3)]
		}))
	}
	return incidents
}

// requireTexts requires the store's text searches to find the same incidents as Filter.Match.
func requireTexts(t *testing.T, s *Store, incidents []deadletter.Incident) {
	t.Helper()
	for _, f := range []deadletter.Filter{
		{Text: "order 7:"},
		{Text: "ORDER 1"},
		{Text: "gave up"},
		{Text: "GRÖSSER"},
		{Text: "GRÖßER ALS"},
		{Text: "no such text"},
		{Text: "up"},
		{Text: "order 7:", Topics: []string{"topic2-dlq"}},
		{Text: "gave up", Since: start.Add(-10 * time.Hour), Until: start.Add(-time.Hour)},
	} {
		want := map[string]int{}
		for _, i := range incidents {
			if f.Match(&i) {
				want[i.Position.String()]++
			}
		}
		n, err := s.Count(t.Context(), f)
		require.NoError(t, err)
		require.EqualValues(t, len(want), n, "%+v", f)
		got, last := map[string]int{}, time.Time{}
		for after := ""; ; {
			l, err := s.List(t.Context(), f, deadletter.Order{After: after, Most: 7})
			require.NoError(t, err)
			for _, i := range l.Incidents {
				require.True(t, last.IsZero() || !i.Died.After(last), "the newest first")
				got[i.Position.String()]++
				last = i.Died
			}
			if after = l.Next; after == "" {
				break
			}
		}
		require.Equal(t, want, got, "%+v", f)
	}
}

func TestTextSearchFindsAllMatches(t *testing.T) {
	if testing.Short() {
		t.Skip("slow: run make test-integration")
	}
	each(t, func(t *testing.T, d testDB) {
		seed := testseed.Get(t)
		s, incidents := d.open(t), scattered(rand.New(rand.NewPCG(seed, 0)), 400)
		for some := range slices.Chunk(incidents, 50) {
			byTopic := map[string][]deadletter.Incident{}
			for _, i := range some {
				byTopic[i.Position.Topic] = append(byTopic[i.Position.Topic], i)
			}
			for _, page := range byTopic {
				add(t, s, page...)
			}
		}
		requireTexts(t, s, incidents)

		// Empty some of the Bloom filters, as the migration does for the incidents that it finds.
		_, err := s.db.ExecContext(t.Context(), "update imprint set bits = $1 where block % 2 = 0", []byte{})
		require.NoError(t, err)
		requireTexts(t, s, incidents)

		before := start.Add(-50_000 * time.Second)
		_, err = s.Expire(t.Context(), before, 1_000_000)
		require.NoError(t, err)
		requireTexts(t, s, slices.DeleteFunc(incidents, func(i deadletter.Incident) bool { return i.Died.Before(before) }))
		_, err = s.Expire(t.Context(), start.Add(time.Second), 1_000_000)
		require.NoError(t, err)
		var left int
		require.NoError(t, s.db.QueryRowContext(t.Context(), "select count(*) from imprint").Scan(&left))
		require.Zero(t, left, "without incidents there are no imprints")
	})
}

func TestBloomFilterHasNoFalseNegative(t *testing.T) {
	p := make(imprint, imprintBits/8)
	p.add("Order 4711 refused")
	p.add("ab")
	for _, text := range []string{"order 47", "4711", "REFUSED", "sed"} {
		require.True(t, p.has(gramsOf(text)), text)
	}
	for _, text := range []string{"4712", "order 471 refused"} {
		require.False(t, p.has(gramsOf(text)), text)
	}
	require.Empty(t, gramsOf("größ"), "letters beyond ASCII say nothing")
	require.True(t, imprint{}.has(gramsOf("anything")))
	require.Empty(t, p.merge(imprint{}), "what is not known of a part is not known of all")
}
