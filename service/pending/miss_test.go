package pending

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"delay-scheduler/internal/kafkaio/connection"
	"delay-scheduler/internal/testing/testkafka"
)

func (f *fixture) miss(filter Filter) *Miss {
	f.t.Helper()
	l, err := f.List(f.t.Context(), Query{Filter: filter}, nil)
	require.NoError(f.t, err)
	require.Empty(f.t, l.Records)
	require.NotNil(f.t, l.Miss)
	return l.Miss
}

func (f *fixture) commitOffset(at int64) {
	require.NoError(f.t, f.admin.Commit(f.t.Context(), f.config.Group.ID, map[string]map[int32]connection.Committed{f.topic: {1: {Offset: at}}}))
}

func TestEmptySearchResultSaysWhyNothingMatched(t *testing.T) {
	t.Parallel()
	f := newFixture(t, testkafka.Fake(t), nil)
	f.produce(
		f.delayed("sent", "", 0), f.delayed("late", "", 0), f.cancelOf("late"), f.delayed("cancelled", "", time.Hour), f.cancelOf("cancelled"),
		f.delayed("replaced", "", time.Hour), f.delayed("replaced", "", 2*time.Hour), f.cancelOf("stray"),
	)
	f.commitOffset(5)
	id, err := ParseID(f.show(5).DelayID)
	require.NoError(t, err)
	for _, c := range []struct {
		filter Filter
		reason MissReason
		state  State
		want   string
	}{
		{Filter{Key: []byte("key-sent")}, MissNotPending, StateDone, "/1/0 has this key: it was delivered or dead-lettered."},
		{Filter{Name: []byte("late")}, MissNotPending, StateUnknown, "or it was sent before that record was read"},
		{Filter{Name: []byte("cancelled")}, MissNotPending, StateCancelled, "/1/3 has this name: it was cancelled by " + f.at(4).String()},
		{Filter{ID: id}, MissNotPending, StateReplaced, "it was replaced by " + f.at(6).String()},
		{Filter{Name: []byte("stray")}, MissNotPending, StateCancel, "is never forwarded"},
		{Filter{Name: []byte("replaced"), Targets: []string{"mails"}}, MissFiltered, StatePending, "it is pending, but does not match the filter on target."},
		{Filter{Name: []byte("replaced"), DueBefore: time.Now()}, MissFiltered, StatePending, "the filter on due time."},
		{Filter{Key: []byte("key-replaced"), Name: []byte("sent")}, MissFiltered, StatePending, "has this key: it is pending, but does not match the filter on name."},
		{Filter{Key: []byte("typo")}, MissNotSeen, "", "No record with this key was seen. Searched all 8 offsets"},
		{Filter{Key: []byte("0xff")}, MissNotSeen, "", "write hex:ff"},
	} {
		m := f.miss(c.filter)
		require.Contains(t, m.Summary, c.want)
		require.Equal(t, c.reason, m.Reason, m.Summary)
		if c.state != "" {
			require.Equal(t, c.state, m.Records[0].Record.State, m.Summary)
		}
	}
	require.Len(t, f.miss(Filter{Key: []byte("key-cancelled")}).Records, 1, "the cancel is named by its record")

	results, sum := f.apply(f.plan(Change{Action: Cancel, Filter: Filter{Name: []byte("sent")}}))
	require.Equal(t, NotFound, results[0].Outcome)
	require.Contains(t, results[0].Detail, "it was delivered or dead-lettered")
	require.False(t, sum.Complete)
}

func TestExplainingWhyNothingMatchedReadsOnlyNewestOffsets(t *testing.T) {
	t.Parallel()
	f := newFixture(t, testkafka.Fake(t), nil)
	records := []*kgo.Record{f.delayed("old", "", 0)}
	for range firstWindow + 99 {
		records = append(records, f.record("other", "value"))
	}
	f.produce(records...)
	f.commitOffset(int64(len(records)))
	explain := func(ctx context.Context, filter Filter, offsets, bytes int64) *Miss {
		snap, err := f.snapshot(t.Context(), &filter)
		require.NoError(t, err)
		m, h := &Miss{}, newMissSearch(&filter, 1)
		h.offsetsLeft, h.bytesLeft = offsets, bytes
		m.summarize(h, f.withLog(func(log Log) error { return f.fillMiss(ctx, log, m, h, snap.partitions) }))
		return m
	}
	old := Filter{Name: []byte("old")}
	require.Equal(t, MissNotPending, explain(t.Context(), old, historyOffsets, historyBytes).Reason)
	require.Equal(t, "No record with this name was seen. Searched the newest 100 of 4196 offsets.", explain(t.Context(), old, 100, historyBytes).Summary)
	require.Equal(t, MissNotSeen, explain(t.Context(), old, historyOffsets, 1).Reason)

	id, err := ParseID(f.show(0).DelayID)
	require.NoError(t, err)
	require.Equal(t, MissNotPending, explain(t.Context(), Filter{ID: id}, 100, 1).Reason, "a delay-id has its offset")

	stopped, stop := context.WithCancel(t.Context())
	stop()
	require.Equal(t, MissFailed, explain(stopped, old, historyOffsets, historyBytes).Reason)
}

func TestEachListPageHasTotalNumberOfMatchingRecords(t *testing.T) {
	t.Parallel()
	f := newFixture(t, testkafka.Fake(t), nil)
	for i := range 40 {
		f.produce(f.delayed(strings.Repeat("n", i+1), "", time.Hour+time.Duration(i)*time.Minute))
	}
	f.produce(f.cancelOf("n"))
	first, err := f.List(t.Context(), Query{Limit: 2, Count: true}, nil)
	require.NoError(t, err)
	second, err := f.List(t.Context(), Query{Limit: 2, Count: true, Cursor: first.Next}, nil)
	require.NoError(t, err)
	require.Equal(t, []any{int64(39), int64(39), false, f.at(3)}, []any{first.Total, second.Total, second.AtLeast, second.Records[0].Position})

	f.capacity = 16
	bounded, err := f.List(t.Context(), Query{Limit: 2, Count: true}, nil)
	require.NoError(t, err)
	require.Equal(t, first.Records, bounded.Records)
	require.True(t, bounded.AtLeast)
	require.Less(t, bounded.Total, int64(39))
}
