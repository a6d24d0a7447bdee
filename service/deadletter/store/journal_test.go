package store

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/delay"
	"delay-scheduler/service/deadletter"
)

var ordersLog = logOf("orders-dlq", 0)

// orders adds n incidents of orders-dlq, from offset 0.
func orders(t *testing.T, s *Store, n int64) {
	t.Helper()
	var incidents []deadletter.Incident
	for at := range n {
		incidents = append(incidents, died("orders-dlq", at, func(i *deadletter.Incident) { i.Died = start.Add(time.Duration(at) * time.Second) }))
	}
	add(t, s, incidents...)
}

func replayOf(t *testing.T, s *Store, id string) deadletter.Replay {
	t.Helper()
	requireRight(t, s)
	r, err := s.Replay(t.Context(), id)
	require.NoError(t, err)
	return r
}

func TestReplayProgressAndOutcomePerIncidentAreStored(t *testing.T) {
	each(t, func(t *testing.T, d testDB) {
		s := d.open(t)
		orders(t, s, 5)
		request := deadletter.Request{Filter: deadletter.Filter{Topics: []string{"orders-*"}}, By: "eve", Note: "provider is back", Max: 4}
		r, err := s.Begin(t.Context(), "r1", request, 3)
		require.NoError(t, err)
		want := deadletter.Replay{ID: "r1", Request: request, State: deadletter.ReplayRunning, Began: start.Truncate(time.Millisecond), Selected: 4, Left: 4}
		require.Equal(t, want, r)
		again, err := s.Begin(t.Context(), "r1", request, 3)
		require.NoError(t, err, "the answer to the first try may have been lost")
		require.Equal(t, want, again)
		add(t, s, died("orders-dlq", 5)) // A later dead letter does not join the replay.

		shares, err := s.Shares(t.Context(), "r1")
		require.NoError(t, err)
		require.Equal(t, []deadletter.Share{{Log: ordersLog, Waiting: 4}}, shares)
		items, err := s.Items(t.Context(), "r1", ordersLog, 1, 2)
		require.NoError(t, err)
		require.Equal(t, []deadletter.Item{{Position: delay.Position{Topic: "orders-dlq", Offset: 1}}, {Position: delay.Position{Topic: "orders-dlq", Offset: 2}}}, items)

		skip := []deadletter.Skip{{Position: delay.Position{Topic: "orders-dlq", Offset: 1}, Why: "schema has moved"}, {Position: delay.Position{Topic: "orders-dlq", Offset: 4}}}
		for range 2 {
			require.NoError(t, s.Skip(t.Context(), "r1", ordersLog, skip))
			require.NoError(t, s.Sent(t.Context(), "r1", ordersLog, 3))
			items, err = s.Items(t.Context(), "r1", ordersLog, 0, 10)
			require.NoError(t, err)
			require.Len(t, items, 1, "only what is waiting")
			r = replayOf(t, s, "r1")
			require.Equal(t, []int64{4, 2, 1, 1}, []int64{r.Selected, r.Sent, r.Skipped, r.Left})
		}
		require.NoError(t, s.Sent(t.Context(), "r1", ordersLog, 100))
		r, err = s.End(t.Context(), "r1", 0, deadletter.ReplayDone, "")
		require.NoError(t, err)
		require.Equal(t, []int64{4, 3, 1, 0}, []int64{r.Selected, r.Sent, r.Skipped, r.Left})
		require.Equal(t, deadletter.ReplayDone, r.State)
		require.Equal(t, r, replayOf(t, s, "r1"))

		require.Equal(t, []int64{3, 2, 0}, offsets(list(t, s, deadletter.Filter{States: []deadletter.State{deadletter.Replayed}})))
		taken := list(t, s, deadletter.Filter{Replay: "r1"})
		require.Equal(t, []int64{3, 2, 1, 0}, offsets(taken))
		require.Equal(t, "r1", taken[2].Replay)
		require.Equal(t, deadletter.Open, taken[2].State)
		require.Equal(t, "schema has moved", taken[2].Note)
		require.Equal(t, "provider is back", taken[3].Note)
		_, err = s.Resume(t.Context(), "r1")
		require.ErrorIs(t, err, deadletter.ErrRequest)
	})
}

func TestReplaySelectsUnresolvedIncidentsBelowMaxReplays(t *testing.T) {
	each(t, func(t *testing.T, d testDB) {
		s := d.open(t)
		replays := func(n int32) func(*deadletter.Incident) {
			return func(i *deadletter.Incident) { i.Replays = n }
		}
		add(t, s, died("orders-dlq", 0), died("orders-dlq", 1, replays(2)), died("orders-dlq", 2, replays(3)), died("orders-dlq", 3, replays(4)))
		_, err := s.Change(t.Context(), deadletter.Change{Action: deadletter.Resolve, Filter: deadletter.Filter{Positions: []delay.Position{{Topic: "orders-dlq"}, {Topic: "orders-dlq", Offset: 3}}}})
		require.NoError(t, err)
		bundles, err := s.Bundles(t.Context(), deadletter.Request{}, 3)
		require.NoError(t, err)
		b := deadletter.Bundle{Topic: "orders-dlq", Class: "java.net.SocketTimeoutException", Born: "orders", State: deadletter.Open, Count: 1}
		open, resolved := b, b
		resolved.State = deadletter.Resolved
		openLimited, resolvedLimited := open, resolved
		openLimited.Limited, resolvedLimited.Limited = true, true
		require.ElementsMatch(t, []deadletter.Bundle{open, openLimited, resolved, resolvedLimited}, bundles)
		for n, c := range []struct {
			request deadletter.Request
			want    []int64
		}{
			{deadletter.Request{}, []int64{1}},
			{deadletter.Request{Again: true}, []int64{1, 0}},
			{deadletter.Request{Force: true}, []int64{2, 1}},
			{deadletter.Request{Again: true, Force: true}, []int64{3, 2, 1, 0}},
		} {
			id := string(rune('a' + n))
			r, err := s.Begin(t.Context(), id, c.request, 3)
			require.NoError(t, err)
			require.EqualValues(t, len(c.want), r.Selected)
			require.Equal(t, c.want, offsets(list(t, s, deadletter.Filter{Replay: id})))
			_, err = s.End(t.Context(), id, 0, deadletter.ReplayStopped, "")
			require.NoError(t, err)
			requireRight(t, s)
		}
		r := replayOf(t, s, "a")
		require.EqualValues(t, 1, r.Skipped, "a later one has taken what was waiting")
		list, err := s.Replays(t.Context(), 3)
		require.NoError(t, err)
		require.Equal(t, []string{"d", "c", "b"}, []string{list[0].ID, list[1].ID, list[2].ID})
	})
}

func TestOnlyOneReplayOfATopicRunsAtATime(t *testing.T) {
	each(t, func(t *testing.T, d testDB) {
		s, other := d.open(t), d.open(t)
		orders(t, s, 3)
		add(t, s, died("payments-dlq", 0))
		all, ordersOnly := deadletter.Request{}, deadletter.Request{Filter: deadletter.Filter{Topics: []string{"orders-dlq"}}}
		payments := deadletter.Request{Filter: deadletter.Filter{Topics: []string{"payments-dlq"}}}
		_, err := s.Begin(t.Context(), "r1", ordersOnly, 3)
		require.NoError(t, err)
		_, err = other.Begin(t.Context(), "r2", all, 3)
		require.ErrorIs(t, err, deadletter.ErrRunning)
		require.ErrorContains(t, err, "r1")
		_, err = other.Replay(t.Context(), "r2")
		require.ErrorIs(t, err, deadletter.ErrUnknown, "nothing of it is left")
		_, err = other.Begin(t.Context(), "r3", payments, 3)
		require.NoError(t, err)

		_, err = other.Resume(t.Context(), "r1")
		require.ErrorIs(t, err, deadletter.ErrRunning)
		d.pass(20 * time.Second)
		require.NoError(t, s.Alive(t.Context(), "r1"))
		d.pass(20 * time.Second)
		_, err = other.Resume(t.Context(), "r1")
		require.ErrorIs(t, err, deadletter.ErrRunning)
		_, err = s.Items(t.Context(), "r1", ordersLog, 0, 1)
		require.NoError(t, err)
		d.pass(29 * time.Second)
		_, err = other.Resume(t.Context(), "r1")
		require.ErrorIs(t, err, deadletter.ErrRunning)
		d.pass(time.Second)
		r, err := other.Resume(t.Context(), "r1")
		require.NoError(t, err, "it has been quiet for 30 s")
		require.EqualValues(t, 3, r.Left)

		_, err = other.End(t.Context(), "r1", r.Resumes, deadletter.ReplayStopped, "Ctrl-C")
		require.NoError(t, err)
		_, err = s.Begin(t.Context(), "r4", ordersOnly, 3)
		require.NoError(t, err)
		_, err = other.Resume(t.Context(), "r1")
		require.ErrorIs(t, err, deadletter.ErrRunning)
		r = replayOf(t, s, "r1")
		require.Equal(t, "Ctrl-C", r.Why)
		require.Zero(t, r.Left)
	})
}

func TestRecordThatFailsAgainIsLinkedToItsReplay(t *testing.T) {
	each(t, func(t *testing.T, d testDB) {
		s := d.open(t)
		orders(t, s, 4)
		back := func(from int64) func(*deadletter.Incident) {
			at := d.Time
			return func(i *deadletter.Incident) {
				i.Replays, i.ReplayedAt = 1, at
				i.ReplayedFrom = delay.Position{Topic: "orders-dlq", Offset: from}
			}
		}
		_, err := s.Begin(t.Context(), "r1", deadletter.Request{}, 3)
		require.NoError(t, err)
		d.pass(time.Second)
		// The record fails again before the replay has recorded that it was sent.
		add(t, s, died("orders-dlq", 4, back(0)))
		require.Zero(t, replayOf(t, s, "r1").DiedAgain)
		require.NoError(t, s.Sent(t.Context(), "r1", ordersLog, 4))
		require.EqualValues(t, 1, replayOf(t, s, "r1").DiedAgain)
		// Two consumer groups fail on the same record.
		add(t, s, died("orders-dlq", 5, back(1)), died("orders-dlq", 6, back(1)))
		require.EqualValues(t, 2, replayOf(t, s, "r1").DiedAgain)
		require.Equal(t, []int64{6, 5, 4}, offsets(list(t, s, deadletter.Filter{DiedAgain: "r1"})))
		_, err = s.End(t.Context(), "r1", 0, deadletter.ReplayDone, "")
		require.NoError(t, err)

		d.pass(time.Minute)
		_, err = s.Begin(t.Context(), "r2", deadletter.Request{Again: true}, 3)
		require.NoError(t, err)
		require.NoError(t, s.Sent(t.Context(), "r2", ordersLog, 100))
		d.pass(time.Second)
		// The record that replay r1 sent fails only after replay r2 has sent it again.
		first := func(i *deadletter.Incident) { back(2)(i); i.ReplayedAt = start.Add(30 * time.Second) }
		add(t, s, died("orders-dlq", 7, first), died("orders-dlq", 8, back(4)), died("orders-dlq", 9, back(1_000)))
		require.EqualValues(t, 3, replayOf(t, s, "r1").DiedAgain)
		require.EqualValues(t, 1, replayOf(t, s, "r2").DiedAgain)
		require.Equal(t, []int64{8}, offsets(list(t, s, deadletter.Filter{DiedAgain: "r2"})))
	})
}

func TestReplayingAllIncidentsResolvesErrorGroup(t *testing.T) {
	each(t, func(t *testing.T, d testDB) {
		s := d.open(t)
		orders(t, s, 3)
		_, err := s.Begin(t.Context(), "r1", deadletter.Request{By: "eve"}, 3)
		require.NoError(t, err)
		state := func() deadletter.GroupState {
			groups, err := s.Groups(t.Context(), deadletter.Filter{}, nil)
			require.NoError(t, err)
			return groups[0].State
		}
		require.NoError(t, s.Sent(t.Context(), "r1", ordersLog, 2))
		require.Equal(t, deadletter.GroupOpen, state())
		require.NoError(t, s.Sent(t.Context(), "r1", ordersLog, 3))
		require.Equal(t, deadletter.GroupResolved, state())
		require.True(t, add(t, s, died("orders-dlq", 3))[0].Reopened)
	})
}

func TestPartOfABatchCountsAsSentOnce(t *testing.T) {
	each(t, func(t *testing.T, d testDB) {
		s := d.open(t)
		orders(t, s, 5)
		_, err := s.Begin(t.Context(), "r1", deadletter.Request{}, 3)
		require.NoError(t, err)
		failsAgain := func(at, from int64) {
			add(t, s, died("orders-dlq", at, func(i *deadletter.Incident) { i.ReplayedFrom = delay.Position{Topic: "orders-dlq", Offset: from} }))
		}
		failsAgain(5, 1)

		for range 2 {
			require.NoError(t, s.Written(t.Context(), "r1", ordersLog, []int64{3, 1}, []int64{4}))
		}
		failsAgain(6, 3)

		r := replayOf(t, s, "r1")
		require.Equal(t, []int64{3, 1, 2, 2}, []int64{r.Sent, r.Merged, r.Left, r.DiedAgain})
		require.Equal(t, []int64{4, 3, 1}, offsets(list(t, s, deadletter.Filter{States: []deadletter.State{deadletter.Replayed}})))
		outcomes, err := s.Outcomes(t.Context(), delay.Position{Topic: "orders-dlq", Offset: 3}, 1)
		require.NoError(t, err)
		require.True(t, outcomes[0].Sent)
		require.NoError(t, s.Sent(t.Context(), "r1", ordersLog, 5))
		r = replayOf(t, s, "r1")
		require.Equal(t, []int64{5, 1, 0, 2}, []int64{r.Sent, r.Merged, r.Left, r.DiedAgain})
	})
}
