package store

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/internal/testing/testfields"
	"delay-scheduler/internal/testing/testpostgres"
	"delay-scheduler/internal/testing/testseed"
	"delay-scheduler/service/deadletter"
)

type logOffsets = map[deadletter.Log][]int64

// addScattered stores n incidents in each of two topics, at nearly the same offsets, some far apart.
func addScattered(t *testing.T, s *Store, x *rand.Rand, n int) []deadletter.Incident {
	for _, topic := range []string{"orders-dlq", "users-dlq"} {
		var incidents []deadletter.Incident
		for at := int64(1 << 40); len(incidents) < n; at += []int64{1, 1, 1, 2, maxMatchGap, maxMatchGap + 1}[x.IntN(6)] {
			incidents = append(incidents, died(topic, at, func(i *deadletter.Incident) { i.Died = start.Add(-time.Duration(x.IntN(100)) * time.Second) }))
		}
		add(t, s, incidents...)
	}
	l, err := s.List(t.Context(), deadletter.Filter{}, deadletter.Order{Most: 2 * n})
	require.NoError(t, err)
	return l.Incidents
}

func offsetsByLog(incidents []deadletter.Incident) logOffsets {
	all := logOffsets{}
	for _, i := range incidents {
		all[i.Log()] = append(all[i.Log()], i.Position.Offset)
		slices.Sort(all[i.Log()])
	}
	return all
}

func someOf(x *rand.Rand, all []deadletter.Incident, percent int) []deadletter.Incident {
	return slices.DeleteFunc(slices.Clone(all), func(deadletter.Incident) bool { return x.IntN(100) >= percent })
}

func TestStoreSelectsExactlyTheMatches(t *testing.T) {
	each(t, func(t *testing.T, d testDB) {
		s, x := d.open(t), rand.New(rand.NewPCG(testseed.Get(t), 0))
		all := addScattered(t, s, x, 50)
		candidates, err := s.Candidates(t.Context(), deadletter.Filter{}, 0)
		require.NoError(t, err)
		require.Equal(t, offsetsByLog(all), candidates)
		candidates, err = s.Candidates(t.Context(), deadletter.Filter{Topics: []string{"orders-dlq"}}, 7)
		require.NoError(t, err)
		require.Len(t, candidates, 1)
		require.Len(t, candidates[ordersLog], 7)

		for _, percent := range []int{0, 2, 30, 90, 100} {
			want := someOf(x, all, percent)
			f := deadletter.Filter{Fields: []string{"a=1"}, Matches: offsetsByLog(want)}
			require.Equal(t, want, list(t, s, f))
			changed, err := s.Change(t.Context(), deadletter.Change{Action: deadletter.Discard, Filter: f})
			require.NoError(t, err)
			require.EqualValues(t, len(want), changed.Incidents)
			require.Equal(t, offsetsByLog(want), offsetsByLog(list(t, s, deadletter.Filter{States: []deadletter.State{deadletter.Discarded}})))
			_, err = s.Change(t.Context(), deadletter.Change{Action: deadletter.Reopen, Filter: f})
			require.NoError(t, err)
			requireRight(t, s)
		}
	})
}

func TestStoreRefusesContentWithoutMatchesAndIgnoresOtherTopicIDs(t *testing.T) {
	each(t, func(t *testing.T, d testDB) {
		s := d.open(t)
		add(t, s, died("orders-dlq", 0))
		for _, f := range []deadletter.Filter{{Fields: []string{"a=1"}}, {Headers: []string{"a=1"}}, {Payload: "a"}} {
			_, err := s.Begin(t.Context(), "r", deadletter.Request{Filter: f}, 3)
			require.ErrorIs(t, err, deadletter.ErrRequest)
		}
		recreated := ordersLog
		recreated.TopicID[0]++
		require.Empty(t, list(t, s, deadletter.Filter{Matches: logOffsets{recreated: {0}}}))
	})
}

func TestPostgresDoesNotCompileTheMatches(t *testing.T) {
	s := testDB{testpostgres.Need(t), &clock{start}}.open(t)
	add(t, s, died("orders-dlq", 0))
	var jit string
	require.NoError(t, s.read(t.Context(), "look up a setting", func(tx *txn) error {
		_, err := scopeOf(t.Context(), tx, &deadletter.Filter{Matches: logOffsets{ordersLog: {0}}})
		require.NoError(t, err)
		return one(t.Context(), tx, sqlf("show jit"), &jit)
	}))
	require.Equal(t, "off", jit)
}

func TestPagesOfMatchesCoverEachCandidateOnce(t *testing.T) {
	each(t, func(t *testing.T, d testDB) {
		s, x := d.open(t), rand.New(rand.NewPCG(testseed.Get(t), 0))
		all := addScattered(t, s, x, minCandidates+50)
		for percent, most := range map[int]int{0: 1, 1: 3, 50: 300, 100: minCandidates} {
			want := someOf(x, all, percent)
			matches := offsetsByLog(want)
			unreadable := slices.DeleteFunc(someOf(x, all, 10), func(i deadletter.Incident) bool { return slices.Contains(matches[i.Log()], i.Position.Offset) })
			got := deadletter.Listing{Incidents: []deadletter.Incident{}}
			for more := true; more; more = got.Next != "" {
				page, err := s.ListMatching(t.Context(), deadletter.Filter{}, deadletter.Order{After: got.Next, Most: most}, func(logOffsets) (_, _ logOffsets, _ error) {
					return matches, offsetsByLog(unreadable), nil
				})
				require.NoError(t, err)
				require.Len(t, page.Incidents, min(most, len(want)-len(got.Incidents)))
				got = deadletter.Listing{Incidents: append(got.Incidents, page.Incidents...), Next: page.Next, Unreadable: got.Unreadable + page.Unreadable}
				require.Equal(t, len(got.Incidents) < len(want), got.Next != "")
			}
			require.Equal(t, deadletter.Listing{Incidents: want, Unreadable: int64(len(unreadable))}, got)
		}
	})
}

func TestEveryFilterFieldThatMayQuoteARecordIsErased(t *testing.T) {
	quoteNothing := []string{"Topics", "Since", "Until", "Reasons", "Classes", "Groups", "TargetGroup", "States", "Positions", "Replay", "DiedAgain", "NullKey", "Snapshot", "Matches"}
	each(t, func(t *testing.T, d testDB) {
		s := d.open(t)
		stoppedReplay(t, s, "r", deadletter.Request{}, "")
		testfields.Each(t, quoteNothing, func(t *testing.T, _ string, f deadletter.Filter) {
			var stored string
			require.NoError(t, s.write(t.Context(), "erase", func(tx *txn) error {
				a, err := loadReplay(t.Context(), tx, "r")
				require.NoError(t, err)
				a.Request.Filter = f
				require.NoError(t, a.saveRequest(t.Context(), tx))
				require.NoError(t, eraseFromReplays(t.Context(), tx, []int64{a.id}))
				return one(t.Context(), tx, sqlf("select request from replay"), &stored)
			}))
			require.Contains(t, stored, "expired")
			require.NotContains(t, stored, testfields.Text)
		})
	})
}
