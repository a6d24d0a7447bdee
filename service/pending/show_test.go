package pending

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"delay-scheduler/internal/kafkaio/connection"
	"delay-scheduler/internal/kafkaio/kafkaadmin"
	"delay-scheduler/internal/offset"
	"delay-scheduler/internal/testing/testkafka"
	"delay-scheduler/service/recordview"
	"delay-scheduler/service/recordview/mask"
)

func TestLookupByOffsetTellsPendingDoneCancelledAndReplaced(t *testing.T) {
	testkafka.Each(t, func(t *testing.T, b testkafka.Broker) {
		f := newFixture(t, b, nil)
		f.mask = mask.New([]string{"card"})
		f.produce(
			f.delayed("", "sent", 0), f.delayed("late", "", 0), f.delayed("a", "", time.Hour), f.delayed("b", "", time.Hour),
			f.cancelOf("late"), f.cancelOf("a"), f.delayed("b", `{"card":"4242"}`, time.Hour, "card", "4242"), f.delayed("", "", time.Hour), f.controlOf(7),
		)
		tracker := f.tracker(1)
		tracker.Advance(6)
		f.commit(tracker)

		for o, want := range []State{StateDone, StateUnknown, StateCancelled, StateReplaced, StateCancel, StateCancel, StatePending, StateCancelled, StateControl} {
			require.Equal(t, want, f.show(int64(o)).State, "offset %d", o)
		}
		require.Equal(t, f.at(6), f.show(3).EndedBy)
		require.Contains(t, f.show(7).Detail, "no commit confirms")
		content := f.show(6).Content
		require.NotContains(t, content.Value.Text, "4242")
		require.True(t, content.Headers[0].Masked)
		require.Equal(t, recordview.Shown{Form: recordview.FormText, Size: 4, Masked: true, Withheld: "it is not JSON"}, f.show(0).Content.Value)
		_, err := f.Show(t.Context(), f.at(9), nil)
		require.ErrorIs(t, err, ErrNoRecord)
	})
}

func TestCancelIsCertainOnlyIfAppendedWellBeforeDueTime(t *testing.T) {
	s := newFixture(t, testkafka.Fake(t), nil)
	e := entry{due: modelBase, flags: named | done | ended}
	for by, want := range map[ending]State{
		{timestamp: modelBase - 60_000, appendTime: true}: StateCancelled,
		{timestamp: modelBase - 1, appendTime: true}:      StateUnknown,
		{timestamp: modelBase - 60_000}:                   StateUnknown,
	} {
		require.Equal(t, want, s.statusOfEnded(&Partition{}, e, by, time.Now()).state, "%+v", by)
	}
}

func TestLookupByOffsetReportsDeletedAndOmitsAbortedRecords(t *testing.T) {
	testkafka.Each(t, func(t *testing.T, b testkafka.Broker) {
		f := newFixture(t, b, nil)
		records := []*kgo.Record{f.delayed("", "gone", time.Hour), f.delayed("a", "kept", time.Hour), f.cancelOf("a")}
		for _, r := range records {
			r.Partition = 0
		}
		f.produce(records[:2]...)
		w := testkafka.NewTxnWriter(t, b, f.topic)
		w.Begin()
		require.NoError(t, w.Client.ProduceSync(t.Context(), records[2]).FirstErr())
		w.End(kgo.TryAbort)
		testkafka.DeleteRecords(t, b, f.topic, 1)

		l, err := f.List(t.Context(), Query{}, nil)
		require.NoError(t, err)
		require.Len(t, l.Records, 1)
		at := l.Records[0].Position
		at.Offset = 0
		d, err := f.Show(t.Context(), at, nil)
		require.NoError(t, err)
		require.Equal(t, StateDeleted, d.State)
		at.Offset = 2
		_, err = f.Show(t.Context(), at, nil)
		require.ErrorIs(t, err, ErrNoRecord)
	})
}

func TestHeldRecordsBelowCommittedOffsetAreListed(t *testing.T) {
	f := newFixture(t, testkafka.Fake(t), nil)
	f.produce(f.delayed("a", "", time.Hour), f.delayed("", "", 0))
	tracker := f.tracker(1)
	tracker.Advance(2)
	tracker.SetHold(&offset.Hold{Below: 1, Due: offset.Everything})
	f.commit(tracker)

	require.Len(t, f.pending(), 1)
	require.Equal(t, StateHeld, f.show(0).State)
	require.Equal(t, map[int64]Outcome{0: Refused}, f.outcomes(Change{Action: Release, All: true, DryRun: true}))
	require.Equal(t, map[int64]Outcome{0: NotConfirmed}, f.outcomes(Change{Action: Cancel, All: true}))
}

func TestDueRecordsAwaitOperatorIfCommitHasAnotherTopicID(t *testing.T) {
	f := newFixture(t, testkafka.Fake(t), nil)
	f.produce(f.delayed("", "", 0), f.delayed("", "", time.Hour))
	f.commit(offset.New(offset.Options{TopicID: modelID, Start: 2}))

	require.Equal(t, StateHeld, f.show(0).State)
	require.Equal(t, StatePending, f.show(1).State)
}

func TestWildcardTopicWithoutDelayHeadersCountsNoRecordAsPending(t *testing.T) {
	source := modelSource
	source.Candidate = true
	for ours, want := range map[bool]int64{false: 0, true: 20} {
		_, log := uniform(20, false)
		for i := range 20 - one(ours) {
			log[0][i].Headers = nil
		}
		p := NewPartition(source, kafkaadmin.TopicInfo{Name: modelTopic}, 0, kafkaadmin.Bounds{End: 20, Stable: 20}, connection.Committed{Metadata: offset.Candidate}, time.Now())
		c := &Count{}

		CountAll(t.Context(), log, map[*Partition]*Count{p: c}, 100, nil)

		require.Equal(t, want, c.Pending)
		require.True(t, c.All)
	}
}
