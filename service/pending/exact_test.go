package pending

import (
	"context"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/delay"
	"delay-scheduler/internal/kafkaio/connection"
	"delay-scheduler/internal/offset"
	"delay-scheduler/internal/testing/testkafka"
)

// commitExactly stores a commit whose completed offsets are in an in-memory progress topic.
func (f *fixture) commitExactly(tracker *offset.Tracker) *memoryProgress {
	m := &memoryProgress{}
	f.store(commitExactly(f.t, tracker, m, true))
	f.loader.open = m.loader(nil).open
	return m
}

// readAll tells the tracker about records that are due in an hour, and marks those in sent as completed.
func readAll(tracker *offset.Tracker, end int64, sent ...int64) {
	now, lane := time.Now().UnixMilli(), offset.LaneOf("orders")
	tracker.ObserveLog(0, end)
	for at := tracker.Next(); at < end; at++ {
		if len(sent) == 0 || sent[0] != at {
			tracker.Read(at, now+time.Hour.Milliseconds(), lane, false)
			continue
		}
		tracker.Read(at, now, lane, false)
		tracker.Due(at, now)
		tracker.Complete(at, now)
		sent = sent[1:]
	}
}

func (f *fixture) states() map[int64]State {
	all := map[int64]State{}
	for _, r := range f.records(Filter{}) {
		all[r.Position.Offset] = r.State
	}
	return all
}

func TestCarriedRecordIsListedOnceUnderExactProgress(t *testing.T) {
	f := newCarryFixture(t, nil)
	first, sent, carried := f.delayed("", "first", time.Hour), f.delayed("", "sent", 0), f.delayed("c", "carried", time.Hour)
	f.produce(first, sent, carried)
	f.carry(carried, sent, first) // at offsets 3 to 5; the scheduler has read only the first copy
	tracker := f.tracker(1)
	tracker.ExpectCopies()
	readAll(tracker, 4, 1)
	tracker.AcceptCopy(3, 2)
	tracker.Cancel(2)
	f.commitExactly(tracker)

	require.Equal(t, map[int64]State{3: StatePending, 5: StatePending}, f.states())
	require.Equal(t, f.at(3), f.show(2).Position)
	require.Equal(t, []any{f.at(1), StateDone}, []any{f.show(1).Position, f.show(1).State})
	require.Contains(t, f.show(4).Detail, "never sent")
}

func TestOriginalStaysPendingIfCommitHasNoVerdictOnItsCopy(t *testing.T) {
	f := newCarryFixture(t, nil)
	first := f.delayed("a", "", time.Hour)
	f.produce(first)
	f.carry(first)
	tracker := f.tracker(1)
	readAll(tracker, 1)
	tracker.Advance(2)
	f.commitExactly(tracker)

	require.Equal(t, map[int64]State{0: StatePending}, f.states())
}

func TestSentRecordIsNotListedAsHeld(t *testing.T) {
	f := newFixture(t, testkafka.Fake(t), nil)
	f.produce(f.delayed("", "", 0), f.delayed("", "", 0), f.delayed("", "", 0))
	tracker := f.tracker(1)
	tracker.SetHold(&offset.Hold{Below: 3, Due: time.Now().Add(time.Minute).UnixMilli()})
	tracker.Advance(1)
	tracker.Keep(1)
	tracker.Advance(3) // Under another configuration, the last record had another due time and was sent.
	f.commitExactly(tracker)

	require.Equal(t, map[int64]State{1: StateHeld}, f.states())
	require.Equal(t, []State{StateDone, StateDone}, []State{f.show(0).State, f.show(2).State})
}

func TestListWarnsIfSchedulerHasOtherConfig(t *testing.T) {
	f := newFixture(t, testkafka.Fake(t), nil)
	f.produce(f.delayed("", "", time.Hour), f.delayed("", "", 0, delay.HeaderDeliverAt, strconv.FormatInt(modelBase, 10)))
	for wrong, commit := range map[string]func(*offset.Tracker){
		"due times and states may be wrong": func(*offset.Tracker) { f.store(connection.Committed{Metadata: predictedCommits(t)["1 timer, 1 sent"]}) },
		"due times may be wrong":            func(tracker *offset.Tracker) { f.commitExactly(tracker) },
	} {
		tracker := offset.New(offset.Options{TopicID: f.id(), Fingerprint: 42})
		readAll(tracker, 2, 1)
		commit(tracker)

		l, err := f.List(t.Context(), Query{}, nil)

		require.NoError(t, err)
		require.Len(t, l.Records, 1)
		require.Contains(t, l.Basis.Notes[0], ": "+wrong)
		require.NotZero(t, l.Basis.CompleteUpTo)
	}
}

func TestRecordStateIsUnknownIfProgressTopicIsUnreadable(t *testing.T) {
	for fix, cause := range map[string]error{"writes its progress again": offset.ErrProgressGone, connection.ErrForbidden.Error(): connection.ErrForbidden} {
		f := newFixture(t, testkafka.Fake(t), nil)
		other := f.delayed("other", "", time.Hour)
		other.Partition = 0
		f.produce(f.delayed("held", "", 0), f.delayed("sent", "", 0), f.delayed("a", "", time.Hour), f.delayed("late", "", 0), f.delayed("b", "", time.Hour),
			f.cancelOf("late"), f.cancelOf("b"), other)
		tracker := f.tracker(1)
		tracker.SetHold(&offset.Hold{Below: 1, Due: time.Now().UnixMilli()})
		tracker.Keep(0)
		readAll(tracker, 3, 1)
		f.commitExactly(tracker).fail = func(context.Context) error { return cause }

		for at, want := range []State{StateHeld, StateUnknown, StateUnknown, StateUnknown, StateCancelled} {
			require.Equal(t, want, f.show(int64(at)).State, "offset %d", at)
		}
		require.Contains(t, f.show(1).Detail, fix)
		stats, err := f.Stats(t.Context(), StatsQuery{}, nil)
		require.NoError(t, err)
		require.Equal(t, []int64{2, 1, 2, 2}, []int64{stats.Pending, stats.Held, stats.Unknown, stats.Sources[0].Count})
		require.Contains(t, stats.Basis.Notes[len(stats.Basis.Notes)-1], fix)
		for _, c := range []Change{
			{Action: Cancel, All: true},
			{Action: Cancel, Positions: []delay.Position{f.at(1)}, DryRun: true},
			{Action: Release, Filter: byName("a")},
			{Action: Reschedule, Filter: byName("sent"), Due: time.Now().Add(time.Hour)},
		} {
			_, err := f.Plan(t.Context(), c, nil)
			require.ErrorIs(t, err, ErrUnknownState)
			require.ErrorContains(t, err, fix)
		}
		require.Equal(t, map[int64]Outcome{0: Cancelled}, f.outcomes(Change{Action: Cancel, Filter: byName("other")}))
		require.EqualValues(t, 1, f.plan(Change{Action: Cancel, Filter: byName("held")}).Matched)
	}
}
