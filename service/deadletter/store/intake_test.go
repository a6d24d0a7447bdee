package store

import (
	"bytes"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/delay"
	"delay-scheduler/service/deadletter"
)

func TestStoredIncidentIsReadBackUnchanged(t *testing.T) {
	each(t, func(t *testing.T, d testDB) {
		s := d.open(t)
		plain := died("orders-dlq", 1)
		full := died("orders-dlq", 2, func(i *deadletter.Incident) {
			i.Detail = "the 5th of 5 attempts"
			i.TargetGroup = "billing"
			i.Replays = 2
			i.ReplayedFrom = delay.Position{Topic: "orders-dlq", Partition: 7, Offset: 9}
			i.ReplayedAt = start.Add(-time.Hour)
		})
		bare := died("orders-dlq", 3, func(i *deadletter.Incident) {
			*i = deadletter.Incident{
				Cluster: i.Cluster, TopicID: i.TopicID, Position: i.Position, State: deadletter.Open, Died: i.Died, Attempts: -1,
				Born: delay.Position{Topic: "orders", Partition: -1, Offset: -1},
			}
		})
		empty := died("orders-dlq", 4, func(i *deadletter.Incident) { i.Key = []byte{} })
		add(t, s, plain, full, bare, empty)
		for _, want := range []deadletter.Incident{plain, full, bare, empty} {
			got, err := s.Get(t.Context(), want.Position)
			require.NoError(t, err)
			require.Equal(t, want, got)
		}
		_, err := s.Get(t.Context(), delay.Position{Topic: "orders-dlq", Offset: 5})
		require.ErrorIs(t, err, deadletter.ErrUnknown)
	})
}

func TestIncidentsAtTruncatedOffsetsAreDeleted(t *testing.T) {
	each(t, func(t *testing.T, d testDB) {
		s := d.open(t)
		add(t, s, died("orders-dlq", 1), died("orders-dlq", 2), died("orders-dlq", 3))
		_, err := s.Add(t.Context(), []deadletter.Page{{Log: logOf("orders-dlq", 0), From: 4, Next: 2, Lost: 2}})
		require.NoError(t, err)
		requireRight(t, s)
		require.Equal(t, []int64{1}, offsets(list(t, s, deadletter.Filter{})))

		other := died("orders-dlq", 2, func(i *deadletter.Incident) { i.Class = "Other" })
		add(t, s, other)
		got, err := s.Get(t.Context(), other.Position)
		require.NoError(t, err)
		require.Equal(t, other, got)
	})
}

func TestIncidentsAndNextDLQOffsetAreSavedAtomically(t *testing.T) {
	each(t, func(t *testing.T, d testDB) {
		s, other := d.open(t), d.open(t)
		log := logOf("orders-dlq", 0)
		next, err := s.Next(t.Context(), log)
		require.NoError(t, err)
		require.EqualValues(t, -1, next)
		page := pageOf(t, s, died("orders-dlq", 1), died("orders-dlq", 3))
		page.Next = 10
		_, err = s.Add(t.Context(), []deadletter.Page{page})
		require.NoError(t, err)
		next, err = other.Next(t.Context(), log)
		require.NoError(t, err)
		require.EqualValues(t, 10, next)

		// Another process adds the same page of incidents again, together with a new page. Neither may be stored.
		unrelated := deadletter.Page{Log: logOf("other-dlq", 0), From: -1, Next: 5, Incidents: []deadletter.Incident{died("other-dlq", 1)}}
		_, err = other.Add(t.Context(), []deadletter.Page{unrelated, page})
		require.ErrorIs(t, err, deadletter.ErrMoved)
		n, err := s.Count(t.Context(), deadletter.Filter{})
		require.NoError(t, err)
		require.EqualValues(t, 2, n, "all pages or none")

		// A recreated topic has its own read position.
		log.TopicID[0]++
		next, err = s.Next(t.Context(), log)
		require.NoError(t, err)
		require.EqualValues(t, -1, next)
	})
}

func TestAlreadyStoredIncidentIsNotAddedOrReopened(t *testing.T) {
	each(t, func(t *testing.T, d testDB) {
		s := d.open(t)
		add(t, s, died("orders-dlq", 1), died("orders-dlq", 2))
		_, err := s.Change(t.Context(), deadletter.Change{Action: deadletter.Resolve})
		require.NoError(t, err)
		news := add(t, s, died("orders-dlq", 2), died("orders-dlq", 3), died("orders-dlq", 3))
		require.Len(t, news, 1)
		require.EqualValues(t, 1, news[0].Added)
		require.Equal(t, []int64{3}, offsets(list(t, s, deadletter.Filter{States: []deadletter.State{deadletter.Open}})))
	})
}

func TestStoringIncidentsReportsNewAndReopenedErrorGroups(t *testing.T) {
	each(t, func(t *testing.T, d testDB) {
		s := d.open(t)
		news := add(t, s, died("orders-dlq", 1), died("orders-dlq", 2), died("orders-dlq", 3, func(i *deadletter.Incident) { i.Class = "Other" }))
		require.Len(t, news, 2)
		g := news[0].Group
		require.True(t, news[0].New)
		require.False(t, news[0].Reopened)
		require.EqualValues(t, 2, news[0].Added)
		require.EqualValues(t, 2, g.Count)
		require.EqualValues(t, 2, g.Open)
		require.EqualValues(t, 2, g.Keys)
		require.InDelta(t, 2, g.Rate, 0)
		require.Equal(t, "order 1: read timed out", g.Sample)
		require.Equal(t, deadletter.GroupOpen, g.State)
		groups, err := s.Groups(t.Context(), deadletter.Filter{}, nil)
		require.NoError(t, err)
		require.Equal(t, []deadletter.Group{g, news[1].Group}, groups)

		_, err = s.Change(t.Context(), deadletter.Change{Action: deadletter.Ack, Filter: deadletter.Filter{Groups: []deadletter.GroupID{g.ID}}})
		require.NoError(t, err)
		news = add(t, s, died("orders-dlq", 4))
		require.Equal(t, deadletter.GroupAcknowledged, news[0].Group.State)
		require.False(t, news[0].New || news[0].Reopened)

		_, err = s.Change(t.Context(), deadletter.Change{Action: deadletter.Resolve, By: "eve", Note: "fixed"})
		require.NoError(t, err)
		news = add(t, s, died("orders-dlq", 5))
		require.True(t, news[0].Reopened)
		require.Equal(t, deadletter.GroupOpen, news[0].Group.State)
		require.EqualValues(t, 1, news[0].Group.Open)
		require.EqualValues(t, 4, news[0].Group.Count)
	})
}

func TestErrorGroupRateCountsDeadLettersOfLastHour(t *testing.T) {
	each(t, func(t *testing.T, d testDB) {
		s := d.open(t)
		at := func(ago time.Duration) func(*deadletter.Incident) {
			return func(i *deadletter.Incident) { i.Died = start.Add(-ago) }
		}
		add(t, s, died("orders-dlq", 1, at(0)), died("orders-dlq", 2, at(50*time.Minute)), died("orders-dlq", 3, at(2*time.Hour)), died("orders-dlq", 4, at(-24*time.Hour)))
		rate := func() float64 {
			groups, err := s.Groups(t.Context(), deadletter.Filter{}, nil)
			require.NoError(t, err)
			return groups[0].Rate
		}
		require.InDelta(t, 2, rate(), 0)
		d.pass(30 * time.Minute)
		require.InDelta(t, 1, rate(), 0)
		d.pass(time.Hour)
		require.InDelta(t, 0, rate(), 0)
	})
}

func TestErrorGroupEstimatesNumberOfDistinctRecordKeys(t *testing.T) {
	if testing.Short() {
		t.Skip("slow: run make test-integration")
	}
	each(t, func(t *testing.T, d testDB) {
		s := d.open(t)
		keys := func(from, to int64) int64 {
			var incidents []deadletter.Incident
			for at := from; at < to; at++ {
				incidents = append(incidents, died("orders-dlq", at, func(i *deadletter.Incident) { i.Key = fmt.Append(nil, at/2) }))
			}
			news, err := s.Add(t.Context(), []deadletter.Page{pageOf(t, s, incidents...)})
			require.NoError(t, err)
			return news[0].Group.Keys
		}
		require.EqualValues(t, 5, keys(0, 10))
		require.EqualValues(t, 500, keys(10, 1000))
		require.InEpsilon(t, 10_000, keys(1000, 20_000), 0.05)
	})
}

// Headers can hold any bytes that a producer wrote.
func TestIncidentWithNULAndInvalidUTF8IsStored(t *testing.T) {
	each(t, func(t *testing.T, d testDB) {
		s := d.open(t)
		bad := "a\x00b\xffc\x1b[31m'; drop table incident; --"
		hostile := died("orders-dlq", 1, func(i *deadletter.Incident) {
			i.Message, i.Detail, i.Class, i.TargetGroup = bad, bad, bad, bad
			i.Key = bytes.Repeat([]byte{0, 0xff}, 100)
			i.Born.Topic = strings.Repeat(bad, 1000)
			i.ReplayedFrom = delay.Position{Topic: bad + "/a/b", Partition: 1, Offset: 7}
			i.Reason = delay.Reason(bad)
			i.Attempts = 1<<31 - 1
		})
		add(t, s, hostile, died("orders-dlq", 2, func(i *deadletter.Incident) { i.Message = strings.Repeat("long ", 1_000_000) }))
		got := list(t, s, deadletter.Filter{Text: "DROP TABLE"})
		require.Len(t, got, 1)
		require.Equal(t, "a\uFFFDb\uFFFDc\x1b[31m'; drop table incident; --", got[0].Message)
		require.Equal(t, hostile.Key, got[0].Key)
	})
}

func TestIncidentsPastRetentionAreDeletedUnlessBeingReplayed(t *testing.T) {
	each(t, func(t *testing.T, d testDB) {
		s := d.open(t)
		for n := range int64(10) {
			add(t, s, died("orders-dlq", n, func(i *deadletter.Incident) {
				i.Died = start.Add(time.Duration(n-10) * time.Hour)
				i.Class = fmt.Sprint("Class", n/5)
			}))
		}
		_, err := s.Begin(t.Context(), "running", deadletter.Request{Filter: deadletter.Filter{Positions: []delay.Position{{Topic: "orders-dlq", Offset: 1}}}}, 3)
		require.NoError(t, err)
		n, err := s.Expire(t.Context(), start.Add(-5*time.Hour), 2)
		require.NoError(t, err)
		require.Equal(t, 2, n)
		requireRight(t, s)
		n, err = s.Expire(t.Context(), start.Add(-5*time.Hour), 100)
		require.NoError(t, err)
		require.Equal(t, 2, n)
		require.Equal(t, []int64{9, 8, 7, 6, 5, 1}, offsets(list(t, s, deadletter.Filter{})), "what a replay has taken stays")

		_, err = s.End(t.Context(), "running", 0, deadletter.ReplayStopped, "enough")
		require.NoError(t, err)
		n, err = s.Expire(t.Context(), start.Add(-5*time.Hour), 100)
		require.NoError(t, err)
		require.Equal(t, 1, n)
		requireRight(t, s)
		groups, err := s.Groups(t.Context(), deadletter.Filter{}, nil)
		require.NoError(t, err)
		require.Len(t, groups, 1, "a group without incidents is gone")
		r, err := s.Replay(t.Context(), "running")
		require.NoError(t, err)
		require.EqualValues(t, 1, r.Skipped)
	})
}
