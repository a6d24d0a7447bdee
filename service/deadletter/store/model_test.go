package store

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/delay"
	"delay-scheduler/internal/testing/testseed"
	"delay-scheduler/service/deadletter"
)

// model is a naive store that scans every incident for each query. The real store must agree with it.
type model struct {
	incidents []*modelIncident
	replays   map[string]*deadletter.Replay
	next      int64
}

// modelIncident is an incident of the model, with its replay history.
type modelIncident struct {
	deadletter.Incident
	waiting   string          // the replay that has yet to send it
	taken     map[string]bool // the replays that selected it
	sent      []string        // the replays that sent it
	again     map[string]bool // the replays after which it failed again
	diedAgain string          // the replay that sent this record before it failed again

	selectedBy int // the number, from 1, of the last replay that selected it
	skippedBy  int // the same if that replay skipped it, or else 0
}

func (m *model) selected(f deadletter.Filter) (list []*modelIncident) {
	replay, again := f.Replay, f.DiedAgain
	f.Replay, f.DiedAgain = "", ""
	for _, i := range m.incidents {
		if f.Match(&i.Incident) && (replay == "" || i.taken[replay]) && (again == "" || i.diedAgain == again) {
			list = append(list, i)
		}
	}
	slices.SortFunc(list, func(a, b *modelIncident) int {
		return cmp.Or(b.Died.Compare(a.Died), cmp.Compare(b.Position.Offset, a.Position.Offset))
	})
	return list
}

func (m *model) at(offset int64) *modelIncident {
	for _, i := range m.incidents {
		if i.Position.Offset == offset {
			return i
		}
	}
	return nil
}

func (m *model) add(i deadletter.Incident) {
	b := &modelIncident{Incident: i, taken: map[string]bool{}, again: map[string]bool{}}
	m.incidents = append(m.incidents, b)
	if from := m.at(i.ReplayedFrom.Offset); !i.ReplayedFrom.IsZero() && from != nil && len(from.sent) > 0 {
		b.diedAgain = from.sent[len(from.sent)-1]
		if !from.again[b.diedAgain] {
			from.again[b.diedAgain] = true
			m.replays[b.diedAgain].DiedAgain++
		}
	}
}

func (m *model) change(f deadletter.Filter, from []deadletter.State, to deadletter.State) (n int64) {
	for _, i := range m.selected(f) {
		if slices.Contains(from, i.State) {
			if old := m.replays[i.waiting]; old != nil && to != deadletter.Open {
				old.Left--
				old.Skipped++
				i.waiting = ""
				i.skippedBy = i.selectedBy
			}
			i.State = to
			n++
		}
	}
	return n
}

func (m *model) begin(id string, r deadletter.Request, limit int32) *deadletter.Replay {
	replay := &deadletter.Replay{ID: id}
	m.replays[id] = replay
	list := m.selected(r.Filter)
	slices.Reverse(list)
	slices.SortStableFunc(list, func(a, b *modelIncident) int { return cmp.Compare(a.skippedBy, b.skippedBy) })
	for _, i := range list {
		if (i.State == deadletter.Open || r.Again) && (i.Replays < limit || r.Force) && (r.Max == 0 || replay.Selected < r.Max) {
			if old := m.replays[i.waiting]; old != nil {
				old.Left--
				old.Skipped++
			}
			i.waiting, i.taken[id] = id, true
			i.selectedBy = len(m.replays)
			i.skippedBy = 0
			replay.Selected++
			replay.Left++
		}
	}
	return replay
}

func (m *model) sentBelow(id string, below int64) {
	for _, i := range m.incidents {
		if i.waiting == id && i.Position.Offset < below {
			i.waiting, i.State = "", deadletter.Replayed
			i.sent = append(i.sent, id)
			m.replays[id].Sent++
			m.replays[id].Left--
		}
	}
}

func (m *model) expire(before time.Time) {
	m.incidents = slices.DeleteFunc(m.incidents, func(i *modelIncident) bool {
		gone := i.Died.Before(before)
		if old := m.replays[i.waiting]; gone && old != nil {
			old.Left--
			old.Skipped++
		}
		return gone
	})
}

// randomFilter returns a random filter whose values some incidents have.
func randomFilter(r *rand.Rand, replays int) deadletter.Filter {
	var f deadletter.Filter
	key := fmt.Sprintf("key-%d", r.IntN(20))
	for _, set := range []func(){
		func() { f.Since = start.Add(-time.Duration(r.IntN(300)) * time.Minute) },
		func() { f.Until = start.Add(-time.Duration(r.IntN(200)) * time.Minute) },
		func() { f.Classes = []string{fmt.Sprintf("class%d", r.IntN(4)), "*3"} },
		func() { f.TargetGroup = fmt.Sprintf("group-%d", r.IntN(2)) },
		func() { f.Key = &key },
		func() { f.Text = fmt.Sprintf("ORDER %d", r.IntN(10)) },
		func() { f.States = []deadletter.State{states[r.IntN(4)], states[r.IntN(4)]} },
		func() {
			f.Positions = []delay.Position{{Topic: "orders-dlq", Offset: r.Int64N(200)}, {Topic: "orders-dlq", Offset: r.Int64N(200)}}
		},
		func() { f.Replay = fmt.Sprint("r", r.IntN(max(replays, 1))) },
		func() { f.DiedAgain = fmt.Sprint("r", r.IntN(max(replays, 1))) },
	} {
		if r.IntN(6) == 0 {
			set()
		}
	}
	if replays == 0 {
		f.Replay, f.DiedAgain = "", ""
	}
	if !f.Until.IsZero() && !f.Since.Before(f.Until) {
		f.Until = time.Time{}
	}
	return f
}

func TestStoreMatchesModelUnderRandomOperations(t *testing.T) {
	if testing.Short() {
		t.Skip("slow: run make test-integration")
	}
	each(t, func(t *testing.T, d testDB) {
		seed := testseed.Get(t)
		x := &exercise{T: t, Rand: rand.New(rand.NewPCG(seed, 0)), s: d.open(t), clock: d.clock, m: model{replays: map[string]*deadletter.Replay{}}}
		for range 150 {
			x.step()
			d.pass(time.Second)
			requireRight(t, x.s)
			x.compare(randomFilter(x.Rand, len(x.m.replays)))
		}
	})
}

// exercise applies the same random operations to a store and to the model.
type exercise struct {
	*testing.T
	*rand.Rand
	*clock
	s *Store
	m model
}

func (x *exercise) step() {
	f := randomFilter(x.Rand, len(x.m.replays))
	switch x.IntN(8) {
	case 0, 1, 2:
		x.add()
	case 3:
		to := []deadletter.Action{deadletter.Resolve, deadletter.Discard}[x.IntN(2)]
		state := map[deadletter.Action]deadletter.State{deadletter.Resolve: deadletter.Resolved, deadletter.Discard: deadletter.Discarded}[to]
		changed, err := x.s.Change(x.Context(), deadletter.Change{Action: to, Filter: f})
		require.NoError(x, err)
		require.Equal(x, x.m.change(f, states[:1], state), changed.Incidents)
	case 4:
		changed, err := x.s.Change(x.Context(), deadletter.Change{Action: deadletter.Reopen, Filter: f})
		require.NoError(x, err)
		require.Equal(x, x.m.change(f, states[1:], deadletter.Open), changed.Incidents)
	case 5:
		before := start.Add(-time.Duration(150+x.IntN(200)) * time.Minute)
		_, err := x.s.Expire(x.Context(), before, 1_000_000)
		require.NoError(x, err)
		x.m.expire(before)
	default:
		x.replay(f)
	}
}

func (x *exercise) add() {
	var incidents []deadletter.Incident
	for range 1 + x.IntN(20) {
		incidents = append(incidents, died("orders-dlq", x.m.next, func(i *deadletter.Incident) {
			i.Died = start.Add(-time.Duration(x.IntN(300*60)) * time.Second).Truncate(time.Minute)
			i.Class = fmt.Sprintf("org.Class%d", x.IntN(5))
			i.Key = fmt.Appendf(nil, "key-%d", x.IntN(20))
			i.TargetGroup = strings.Repeat(fmt.Sprintf("group-%d", x.IntN(2)), x.IntN(2))
			i.Attempts, i.Replays = x.Int32N(3), x.Int32N(5)
			if x.IntN(3) == 0 {
				i.ReplayedFrom = delay.Position{Topic: "orders-dlq", Offset: x.Int64N(x.m.next + 1)}
			}
		}))
		x.m.next++
	}
	_, err := x.s.Add(x.Context(), []deadletter.Page{pageOf(x, x.s, incidents...)})
	require.NoError(x, err)
	for _, i := range incidents {
		x.m.add(i)
	}
}

// replay starts a replay, sends a part of it, and stops it.
func (x *exercise) replay(f deadletter.Filter) {
	r := deadletter.Request{Filter: f, Again: x.IntN(2) == 0, Force: x.IntN(2) == 0, Max: x.Int64N(3) * 5}
	id := fmt.Sprint("r", len(x.m.replays))
	_, err := x.s.Begin(x.Context(), id, r, 3)
	require.NoError(x, err)
	x.m.begin(id, r, 3)
	below := x.Int64N(x.m.next + 1)
	err = x.s.Sent(x.Context(), id, ordersLog, below)
	if x.m.replays[id].Selected > 0 {
		require.NoError(x, err)
	}
	x.m.sentBelow(id, below)
	_, err = x.s.End(x.Context(), id, 0, deadletter.ReplayStopped, "")
	require.NoError(x, err)
}

// compare requires the store and the model to give the same results for a filter.
func (x *exercise) compare(f deadletter.Filter) {
	want := x.m.selected(f)
	var wanted, got []string
	for _, i := range want {
		wanted = append(wanted, fmt.Sprint(i.Position.Offset, i.State, i.Message))
	}
	for after := ""; ; {
		l, err := x.s.List(x.Context(), f, deadletter.Order{After: after, Most: 30})
		require.NoError(x, err)
		for _, i := range l.Incidents {
			got = append(got, fmt.Sprint(i.Position.Offset, i.State, i.Message))
		}
		if after = l.Next; after == "" {
			break
		}
	}
	require.Equal(x, wanted, got, "%+v", f)
	n, err := x.s.Count(x.Context(), f)
	require.NoError(x, err)
	require.EqualValues(x, len(want), n, "%+v", f)
	x.compareReplays()
	for sample := range samples(x.T, x.s) {
		require.True(x, slices.ContainsFunc(x.m.incidents, func(i *modelIncident) bool { return i.Message == sample }), sample)
	}
}

func (x *exercise) compareReplays() {
	list, err := x.s.Replays(x.Context(), 1000)
	require.NoError(x, err)
	require.Len(x, list, len(x.m.replays))
	for _, r := range list {
		w := x.m.replays[r.ID]
		require.Equal(x, []int64{w.Selected, w.Sent, w.Skipped, w.Left, w.DiedAgain}, []int64{r.Selected, r.Sent, r.Skipped, r.Left, r.DiedAgain}, r.ID)
	}
}
