package store

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/delay"
	"delay-scheduler/service/deadletter"
)

func ofClass(class string, ago time.Duration) func(*deadletter.Incident) {
	return func(i *deadletter.Incident) { i.Class, i.Died = class, start.Add(-ago) }
}

func change(t *testing.T, s *Store, action deadletter.Action, f deadletter.Filter) deadletter.Changed {
	t.Helper()
	changed, err := s.Change(t.Context(), deadletter.Change{Action: action, Filter: f, By: "anna", Note: "why " + string(action)})
	require.NoError(t, err)
	return changed
}

func TestErrorGroupsAreSortedPagedAndCountedByHour(t *testing.T) {
	each(t, func(t *testing.T, d testDB) {
		s := d.open(t)
		add(t, s, died("a-dlq", 0, ofClass("Big", 30*time.Hour)), died("a-dlq", 1, ofClass("Big", 23*time.Hour)),
			died("a-dlq", 2, ofClass("Big", time.Hour)), died("a-dlq", 3, ofClass("Big", time.Hour)),
			died("a-dlq", 4, ofClass("New", time.Minute)), died("a-dlq", 5, ofClass("New", -2*time.Hour)))
		add(t, s, died("b-dlq", 0, ofClass("Done_%", 5*time.Hour)))
		change(t, s, deadletter.Resolve, deadletter.Filter{Topics: []string{"b-dlq"}})

		page, err := s.GroupPage(t.Context(), deadletter.GroupQuery{Limit: 2})
		require.NoError(t, err)
		require.Equal(t, []int64{3, 6}, []int64{page.Total, page.Open})
		require.Equal(t, start.Truncate(time.Hour).Add(-23*time.Hour), page.Start)
		require.Equal(t, [24]int64{0: 1, 22: 2}, page.Groups[0].Hours)
		require.Equal(t, [24]int64{23: 1}, page.Groups[1].Hours, "a time in the future is in no hour")

		for want, q := range map[string]deadletter.GroupQuery{
			"Big New Done_%": {},
			"New Done_%":     {Offset: 1},
			"":               {Offset: 7},
			"New Big Done_%": {Order: deadletter.ByLast},
			"New Done_% Big": {Order: deadletter.ByFirst},
			"Big New":        {States: []deadletter.GroupState{deadletter.GroupOpen}},
			"Done_%":         {Filter: deadletter.Filter{Text: "_%"}},
			"Big":            {Filter: deadletter.Filter{Key: new("order-3")}},
			"New":            {Filter: deadletter.Filter{Topics: []string{"a-*"}, Since: start.Add(-time.Minute), Text: "TIMED OUT"}},
		} {
			q.Limit = 10
			page, err := s.GroupPage(t.Context(), q)
			require.NoError(t, err)
			var classes []string
			for _, g := range page.Groups {
				classes = append(classes, g.Class)
			}
			require.Equal(t, want, strings.Join(classes, " "))
		}
		_, err = s.GroupPage(t.Context(), deadletter.GroupQuery{Order: "size"})
		require.ErrorIs(t, err, deadletter.ErrRequest)

		backlog, err := s.Backlog(t.Context())
		require.NoError(t, err)
		require.Equal(t, []deadletter.Backlog{{Topic: "a-dlq", Open: 6, Groups: 2}, {Topic: "b-dlq"}}, backlog)
	})
}

func TestQueryAtSnapshotOmitsIncidentsAddedLater(t *testing.T) {
	each(t, func(t *testing.T, d testDB) {
		s, ctx := d.open(t), t.Context()
		empty, err := s.Snapshot(ctx)
		require.NoError(t, err)
		add(t, s, died("a-dlq", 0), died("a-dlq", 1))
		add(t, s, died("c-dlq", 7))
		snapshot, err := s.Snapshot(ctx)
		require.NoError(t, err)
		f := deadletter.Filter{Snapshot: snapshot}
		require.Len(t, list(t, s, f), 3)
		add(t, s, died("a-dlq", 2, func(i *deadletter.Incident) { i.Died = start.Add(-time.Hour) }))
		add(t, s, died("b-dlq", 0))

		require.Empty(t, list(t, s, deadletter.Filter{Snapshot: empty}))
		r, err := s.Begin(ctx, "r", deadletter.Request{Filter: f}, 3)
		require.NoError(t, err)
		require.EqualValues(t, 3, r.Selected)
		_, err = s.End(ctx, "r", 0, deadletter.ReplayStopped, "")
		require.NoError(t, err)
		require.EqualValues(t, 2, change(t, s, deadletter.Ack, f).Groups)
		require.EqualValues(t, 3, change(t, s, deadletter.Discard, f).Incidents)
		require.ElementsMatch(t, []int64{2, 0}, offsets(list(t, s, deadletter.Filter{States: []deadletter.State{deadletter.Open}})))
		_, err = s.Count(ctx, deadletter.Filter{Snapshot: "1:x"})
		require.ErrorIs(t, err, deadletter.ErrRequest)
	})
}

func FuzzParseSnapshot(f *testing.F) {
	for _, seed := range []string{",", "1:40,2:7,", "1:-1", ":", "1:99999999999999999999"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, text string) {
		positions, err := parseSnapshot(text)
		if err != nil {
			require.ErrorIs(t, err, deadletter.ErrRequest)
		}
		for _, next := range positions {
			require.GreaterOrEqual(t, next, int64(0))
		}
	})
}

func TestReplayOutcomeIsReportedPerDeadLetter(t *testing.T) {
	each(t, func(t *testing.T, d testDB) {
		s, ctx, log := d.open(t), t.Context(), logOf("a-dlq", 0)
		at := func(offset int64) delay.Position { return delay.Position{Topic: "a-dlq", Offset: offset} }
		add(t, s, died("a-dlq", 0), died("a-dlq", 1), died("a-dlq", 2))
		_, err := s.Begin(ctx, "r", deadletter.Request{}, 3)
		require.NoError(t, err)
		require.NoError(t, s.Skip(ctx, "r", log, []deadletter.Skip{{Position: at(1), Why: "gone"}}))
		require.NoError(t, s.Sent(ctx, "r", log, 2))
		add(t, s, died("a-dlq", 3, func(i *deadletter.Incident) { i.ReplayedFrom, i.ReplayedAt, i.Replays = at(0), start, 1 }))
		r := replayOf(t, s, "r")
		for offset, want := range [][]deadletter.Outcome{
			{{Replay: r, Sent: true, DiedAgain: true, Successor: at(3)}}, {{Replay: r, Skipped: true}}, {{Replay: r}}, nil,
		} {
			got, err := s.Outcomes(ctx, at(int64(offset)), 10)
			require.NoError(t, err)
			require.Equal(t, want, got, offset)
		}
		_, err = s.Outcomes(ctx, at(9), 10)
		require.ErrorIs(t, err, deadletter.ErrUnknown)
	})
}

func TestMigratedDatabaseKeepsAuditLogUntilRetentionEnds(t *testing.T) {
	each(t, func(t *testing.T, d testDB) {
		old, ctx := d.open(t), t.Context()
		a, b := died("a-dlq", 0), died("b-dlq", 0)
		add(t, old, a, died("a-dlq", 1))
		add(t, old, b)
		for statement := range strings.SplitSeq(downToSchema3, ";") {
			_, err := old.db.ExecContext(ctx, statement)
			require.NoError(t, err, statement)
		}

		s := d.open(t)
		decisions := func(group deadletter.GroupID, offset int) []deadletter.Decision {
			list, err := s.Decisions(ctx, group, offset, 10)
			require.NoError(t, err)
			return list
		}
		change(t, s, deadletter.Discard, deadletter.Filter{})
		change(t, s, deadletter.Resolve, deadletter.Filter{}) // No incident is open, so this change has no effect.
		d.pass(time.Hour)
		require.NoError(t, s.Silence(ctx, []deadletter.GroupID{b.Group}, d.Add(time.Hour), "bob", ""))
		silence := deadletter.Decision{At: d.Time, Action: deadletter.Silenced, By: "bob", Changed: deadletter.Changed{Groups: 1}, Group: b.Group, Topic: "b-dlq"}
		require.Len(t, decisions("", 0), 2)
		require.Equal(t, silence, decisions("", 0)[0])
		require.Equal(t, deadletter.Discard, decisions("", 1)[0].Action)
		require.Equal(t, []deadletter.Decision{{
			At: start, Action: deadletter.Discard, By: "anna", Note: "why discard",
			Changed: deadletter.Changed{Incidents: 3, Groups: 2}, Group: a.Group, Topic: "a-dlq",
		}}, decisions(a.Group, 0))

		_, err := s.Expire(ctx, start.Add(time.Minute), 10)
		require.NoError(t, err)
		require.Equal(t, []deadletter.Decision{silence}, decisions("", 0))
	})
}
