package store

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/delay"
	"delay-scheduler/service/deadletter"
)

func TestFiltersSelectMatchingIncidents(t *testing.T) {
	each(t, func(t *testing.T, d testDB) {
		s := d.open(t)
		set := func(f func(i *deadletter.Incident)) func(*deadletter.Incident) { return f }
		add(t, s,
			died("orders-dlq", 0),
			died("orders-dlq", 1, set(func(i *deadletter.Incident) { i.Died = start.Add(-3 * time.Hour) })),
			died("orders-dlq", 2, set(func(i *deadletter.Incident) { i.Reason = delay.ReasonLoop })),
			died("orders-dlq", 3, set(func(i *deadletter.Incident) { i.TargetGroup = "billing" })),
			died("orders-dlq", 4, set(func(i *deadletter.Incident) { i.Class = "ValidationError" })),
			died("orders-dlq", 5, set(func(i *deadletter.Incident) { i.Detail = "Zu GROẞ für das Feld" })),
			died("orders-dlq", 6, set(func(i *deadletter.Incident) { i.Key, i.Detail = nil, `100%_\%` })),
			died("orders-dlq", 7, set(func(i *deadletter.Incident) { i.Key = make([]byte, 300) })),
		)
		add(t, s, died("payments-dlq", 0))
		key, long := "order-0", string(make([]byte, 300))
		group := died("orders-dlq", 4, func(i *deadletter.Incident) { i.Class = "ValidationError" }).Group
		at := func(topic string, offset int64) delay.Position { return delay.Position{Topic: topic, Offset: offset} }
		for name, c := range map[string]struct {
			filter deadletter.Filter
			want   []int64
		}{
			"all":             {deadletter.Filter{}, []int64{0, 7, 6, 5, 4, 3, 2, 0, 1}},
			"topic":           {deadletter.Filter{Topics: []string{"pay*"}}, []int64{0}},
			"no topic":        {deadletter.Filter{Topics: []string{"none"}}, []int64{}},
			"since":           {deadletter.Filter{Since: start.Add(-2 * time.Hour), Topics: []string{"orders-dlq"}}, []int64{7, 6, 5, 4, 3, 2, 0}},
			"until":           {deadletter.Filter{Until: start.Add(-2 * time.Hour)}, []int64{1}},
			"since that time": {deadletter.Filter{Since: start.Add(-3 * time.Hour), Until: start.Add(-3*time.Hour + 1)}, []int64{1}},
			"after that time": {deadletter.Filter{Since: start.Add(-3*time.Hour + 1), Until: start.Add(-2 * time.Hour)}, []int64{}},
			"reason":          {deadletter.Filter{Reasons: []string{"LOOP"}}, []int64{2}},
			"class":           {deadletter.Filter{Classes: []string{"validation*", "other"}}, []int64{4}},
			"last of class":   {deadletter.Filter{Classes: []string{"sockettimeoutexception"}, Reasons: []string{"LOOP"}}, []int64{2}},
			"target group":    {deadletter.Filter{TargetGroup: "billing"}, []int64{3}},
			"key":             {deadletter.Filter{Key: &key, Topics: []string{"orders-dlq"}}, []int64{0}},
			"long key":        {deadletter.Filter{Key: &long}, []int64{7}},
			"message":         {deadletter.Filter{Text: "ORDER 4:"}, []int64{4}},
			"sample":          {deadletter.Filter{Text: "Order 0: read", Topics: []string{"orders-dlq"}}, []int64{0}},
			"detail":          {deadletter.Filter{Text: "FÜR DAS"}, []int64{5}},
			"not a pattern":   {deadletter.Filter{Text: "order%"}, []int64{}},
			"an odd detail":   {deadletter.Filter{Text: `%_\%`}, []int64{6}},
			"group":           {deadletter.Filter{Groups: []deadletter.GroupID{group[:6]}}, []int64{4}},
			"state":           {deadletter.Filter{States: []deadletter.State{deadletter.Resolved}}, []int64{}},
			"positions":       {deadletter.Filter{Positions: []delay.Position{at("orders-dlq", 2), at("payments-dlq", 0), at("payments-dlq", 9)}}, []int64{0, 2}},
			"a topic":         {deadletter.Filter{Positions: []delay.Position{{Topic: "payments-dlq", Partition: -1, Offset: -1}}}, []int64{0}},
		} {
			got := list(t, s, c.filter)
			require.Equal(t, c.want, offsets(got), name)
			n, err := s.Count(t.Context(), c.filter)
			require.NoError(t, err, name)
			require.EqualValues(t, len(c.want), n, name)
			for _, i := range got {
				require.True(t, c.filter.Match(&i), name)
			}
		}
	})
}

func TestInvalidFiltersAreRefused(t *testing.T) {
	each(t, func(t *testing.T, d testDB) {
		s := d.open(t)
		add(t, s, died("orders-dlq", 0))
		for want, f := range map[error]deadletter.Filter{
			deadletter.ErrRequest: {Payload: "x"},
			deadletter.ErrUnknown: {Groups: []deadletter.GroupID{"0000000000000000"}},
		} {
			_, err := s.List(t.Context(), f, deadletter.Order{})
			require.ErrorIs(t, err, want)
			_, err = s.Groups(t.Context(), f, nil)
			require.ErrorIs(t, err, want)
			_, err = s.Stats(t.Context(), f)
			require.ErrorIs(t, err, want)
			_, err = s.Change(t.Context(), deadletter.Change{Action: deadletter.Resolve, Filter: f})
			require.ErrorIs(t, err, want)
			_, err = s.Begin(t.Context(), "r", deadletter.Request{Filter: f}, 3)
			require.ErrorIs(t, err, want)
		}
		for _, f := range []deadletter.Filter{{States: []deadletter.State{"dead"}}, {Groups: []deadletter.GroupID{"12"}}} {
			_, err := s.Count(t.Context(), f)
			require.ErrorIs(t, err, deadletter.ErrRequest)
		}
		_, err := s.Count(t.Context(), deadletter.Filter{Replay: "none"})
		require.ErrorIs(t, err, deadletter.ErrUnknown)
		_, err = s.List(t.Context(), deadletter.Filter{}, deadletter.Order{After: "2"})
		require.ErrorIs(t, err, deadletter.ErrRequest)
		_, err = s.Change(t.Context(), deadletter.Change{Action: "burn"})
		require.ErrorIs(t, err, deadletter.ErrRequest)
		_, err = s.Groups(t.Context(), deadletter.Filter{}, []deadletter.GroupState{"gone"})
		require.ErrorIs(t, err, deadletter.ErrRequest)
	})
}

func TestPaginationReturnsEachIncidentOnce(t *testing.T) {
	each(t, func(t *testing.T, d testDB) {
		s := d.open(t)
		var incidents []deadletter.Incident
		for n := range int64(100) {
			incidents = append(incidents, died("orders-dlq", n, func(i *deadletter.Incident) {
				i.Died = start.Add(-time.Duration(n%7) * time.Minute) // Many at the same time.
				i.Class = fmt.Sprint("Class", n%40)
			}))
		}
		add(t, s, incidents...)
		for _, f := range []deadletter.Filter{
			{}, {Classes: []string{"Class*"}}, {Text: "timed"}, {States: []deadletter.State{deadletter.Open}}, {Since: start.Add(-time.Hour)},
		} {
			seen := make(map[int64]bool)
			last := start
			var after string
			for pages := 1; ; pages++ {
				l, err := s.List(t.Context(), f, deadletter.Order{After: after, Most: 9})
				require.NoError(t, err)
				for _, i := range l.Incidents {
					require.False(t, seen[i.Position.Offset])
					require.False(t, i.Died.After(last))
					seen[i.Position.Offset], last = true, i.Died
				}
				if after = l.Next; after == "" {
					require.Equal(t, 12, pages)
					break
				}
			}
			require.Len(t, seen, 100)
		}
	})
}

func TestStatsCountByTopicReasonClassAndHour(t *testing.T) {
	each(t, func(t *testing.T, d testDB) {
		s := d.open(t)
		for n := range int64(6) {
			add(t, s, died("orders-dlq", n, func(i *deadletter.Incident) {
				i.Died = start.Add(-time.Duration(n) * 20 * time.Minute) // 12:34, 12:14, 11:54, 11:34, 11:14, 10:54
				i.Attempts = int32(n / 4)
			}))
		}
		_, err := s.Change(t.Context(), deadletter.Change{Action: deadletter.Resolve, Filter: deadletter.Filter{Since: start.Add(-time.Minute)}})
		require.NoError(t, err)
		stats, err := s.Stats(t.Context(), deadletter.Filter{})
		require.NoError(t, err)
		require.EqualValues(t, 6, stats.Total)
		require.EqualValues(t, 5, stats.Open)
		require.Equal(t, []deadletter.Tally{{Name: "orders-dlq", Count: 6}}, stats.Topics)
		require.Equal(t, []deadletter.Tally{{Name: "MAX_RETRY_EXCEEDED", Count: 6}}, stats.Reasons)
		require.Equal(t, []deadletter.Tally{{Name: "java.net.SocketTimeoutException", Count: 6}}, stats.Classes)
		require.Equal(t, []deadletter.Tally{{Name: "0", Count: 4}, {Name: "1", Count: 2}}, stats.Attempts)
		require.Equal(t, []deadletter.Tally{
			{Name: "2026-03-08T10:00:00Z", Count: 1}, {Name: "2026-03-08T11:00:00Z", Count: 3}, {Name: "2026-03-08T12:00:00Z", Count: 2},
		}, stats.Hours)
		// The range starts and ends in the middle of an hour.
		stats, err = s.Stats(t.Context(), deadletter.Filter{Since: start.Add(-100 * time.Minute), Until: start.Add(-20 * time.Minute)})
		require.NoError(t, err)
		require.EqualValues(t, 4, stats.Total)
		require.Equal(t, []deadletter.Tally{{Name: "2026-03-08T10:00:00Z", Count: 1}, {Name: "2026-03-08T11:00:00Z", Count: 3}}, stats.Hours)
	})
}

func TestErrorGroupIsResolvedAndReopenedWithItsIncidents(t *testing.T) {
	each(t, func(t *testing.T, d testDB) {
		s := d.open(t)
		add(t, s, died("orders-dlq", 1), died("orders-dlq", 2), died("orders-dlq", 3))
		change := func(a deadletter.Action, f deadletter.Filter) deadletter.Changed {
			changed, err := s.Change(t.Context(), deadletter.Change{Action: a, Filter: f, By: "eve", Note: string(a) + "!"})
			require.NoError(t, err)
			requireRight(t, s)
			return changed
		}
		group := func() deadletter.Group {
			groups, err := s.Groups(t.Context(), deadletter.Filter{}, nil)
			require.NoError(t, err)
			require.Len(t, groups, 1)
			return groups[0]
		}
		one := deadletter.Filter{Positions: []delay.Position{{Topic: "orders-dlq", Offset: 1}}}
		require.Equal(t, deadletter.Changed{Groups: 1}, change(deadletter.Ack, one))
		require.Equal(t, deadletter.GroupAcknowledged, group().State)
		require.Equal(t, "eve", group().By)
		require.Equal(t, "ack!", group().Note)
		require.Equal(t, deadletter.Changed{Groups: 1}, change(deadletter.Reopen, deadletter.Filter{Groups: []deadletter.GroupID{group().ID}}))
		require.Equal(t, deadletter.GroupOpen, group().State)

		require.Equal(t, deadletter.Changed{Incidents: 1, Groups: 1}, change(deadletter.Discard, one))
		require.Equal(t, deadletter.Changed{}, change(deadletter.Discard, one), "it is not open any more")
		i, err := s.Get(t.Context(), one.Positions[0])
		require.NoError(t, err)
		require.Equal(t, deadletter.Discarded, i.State)
		require.Equal(t, "discard!", i.Note)
		require.EqualValues(t, 2, group().Open)

		require.Equal(t, deadletter.Changed{Incidents: 2, Groups: 1}, change(deadletter.Resolve, deadletter.Filter{}))
		require.Equal(t, deadletter.GroupResolved, group().State)
		require.Equal(t, deadletter.Changed{}, change(deadletter.Ack, deadletter.Filter{}))
		require.Equal(t, deadletter.Changed{Incidents: 1, Groups: 1},
			change(deadletter.Reopen, deadletter.Filter{States: []deadletter.State{deadletter.Discarded}}))
		require.Equal(t, deadletter.GroupOpen, group().State)
		require.EqualValues(t, 1, group().Open)
	})
}

func TestReopenReturnsNumberOfDistinctErrorGroupsChanged(t *testing.T) {
	each(t, func(t *testing.T, d testDB) {
		s := d.open(t)
		class := func(name string) func(*deadletter.Incident) { return func(i *deadletter.Incident) { i.Class = name } }
		add(t, s, died("orders-dlq", 1, class("Acknowledged")), died("orders-dlq", 2, class("Resolved")),
			died("orders-dlq", 3, class("Both")), died("orders-dlq", 4, class("Both")))
		change(t, s, deadletter.Resolve, atOffsets(2, 3))
		require.Equal(t, deadletter.Changed{Groups: 2}, change(t, s, deadletter.Ack, deadletter.Filter{}))

		require.Equal(t, deadletter.Changed{Incidents: 2, Groups: 2}, change(t, s, deadletter.Reopen, deadletter.Filter{}))
	})
}

func TestErrorGroupCanBeSilencedAndUnsilenced(t *testing.T) {
	each(t, func(t *testing.T, d testDB) {
		s := d.open(t)
		id := add(t, s, died("orders-dlq", 1))[0].Group.ID
		until := start.Add(time.Hour)
		require.NoError(t, s.Silence(t.Context(), []deadletter.GroupID{id[:4]}, until, "eve", "known"))
		g := add(t, s, died("orders-dlq", 2))[0].Group
		require.Equal(t, until, g.Silence)
		require.Equal(t, "known", g.Note)
		require.NoError(t, s.Silence(t.Context(), []deadletter.GroupID{id}, time.Time{}, "eve", ""))
		g = add(t, s, died("orders-dlq", 3))[0].Group
		require.Zero(t, g.Silence)
		require.Equal(t, "known", g.Note, "who says nothing takes nothing back")
		require.ErrorIs(t, s.Silence(t.Context(), []deadletter.GroupID{"00000000"}, until, "", ""), deadletter.ErrUnknown)
	})
}

func TestErrorGroupIsListedOnlyIfFilterMatchesAnIncidentInIt(t *testing.T) {
	each(t, func(t *testing.T, d testDB) {
		s := d.open(t)
		add(t, s, died("orders-dlq", 1, func(i *deadletter.Incident) { i.Died = start.Add(-90 * time.Minute) }))
		add(t, s, died("payments-dlq", 1), died("payments-dlq", 2))
		topics := func(f deadletter.Filter, states ...deadletter.GroupState) (list []string) {
			groups, err := s.Groups(t.Context(), f, states)
			require.NoError(t, err)
			for _, g := range groups {
				list = append(list, g.Topic)
			}
			return list
		}
		require.Equal(t, []string{"payments-dlq", "orders-dlq"}, topics(deadletter.Filter{}))
		require.Equal(t, []string{"payments-dlq"}, topics(deadletter.Filter{Since: start.Add(-time.Hour)}))
		require.Equal(t, []string{"orders-dlq"}, topics(deadletter.Filter{Until: start.Add(-time.Hour)}))
		require.Equal(t, []string{"orders-dlq"}, topics(deadletter.Filter{Topics: []string{"o*"}}))
		require.Equal(t, []string{"payments-dlq"}, topics(deadletter.Filter{Text: "order 2"}))
		require.Empty(t, topics(deadletter.Filter{}, deadletter.GroupResolved))
		require.Len(t, topics(deadletter.Filter{States: []deadletter.State{deadletter.Resolved}}), 2, "states of incidents are ignored")
	})
}
