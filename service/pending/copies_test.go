package pending

import (
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"delay-scheduler/delay"
	"delay-scheduler/internal/offset"
	"delay-scheduler/internal/testing/testkafka"
	"delay-scheduler/service/pending/pendingtest"
)

// newCarryFixture returns a fixture whose source has carry enabled.
func newCarryFixture(t *testing.T, topicConfig map[string]string) *fixture {
	t.Helper()
	return newSourceFixture(t, testkafka.Fake(t), topicConfig, "carry: true")
}

// copyOf returns the copy that the scheduler would append for a produced record.
func (f *fixture) copyOf(r *kgo.Record) *kgo.Record { return pendingtest.CopyOf(r, f.id()) }

// carry appends the copies of records, and returns them.
func (f *fixture) carry(records ...*kgo.Record) (copies []*kgo.Record) {
	for _, r := range records {
		copies = append(copies, f.copyOf(r))
	}
	f.produce(copies...)
	return copies
}

func (f *fixture) deleteBefore(at int64) {
	before := kadm.Offsets{}
	before.Add(kadm.Offset{Topic: f.topic, Partition: 1, At: at})
	deleted, err := testkafka.Admin(f.t, f.b).DeleteRecords(f.t.Context(), before)
	require.NoError(f.t, err)
	require.NoError(f.t, deleted.Error())
}

func (f *fixture) records(filter Filter) []Record {
	f.t.Helper()
	l, err := f.List(f.t.Context(), Query{Filter: filter}, nil)
	require.NoError(f.t, err)
	return l.Records
}

func TestCopiedRecordIsFoundByOriginalPosition(t *testing.T) {
	f := newCarryFixture(t, nil)
	first := []*kgo.Record{f.delayed("a", "a", time.Hour), f.delayed("", "unnamed", 2*time.Hour)}
	f.produce(first...)
	want := f.records(Filter{})
	f.carry(f.carry(first...)...)
	for i := range want {
		want[i].Position.Offset, want[i].Carried = int64(4+i), true
	}

	for _, logStart := range []int64{0, 2, 4} {
		f.deleteBefore(logStart)
		require.Equal(t, want, f.records(Filter{}))
		require.Equal(t, want[:1], f.records(byName("a")))
		for at := range int64(6) {
			require.Equal(t, want[at%2], f.show(at).Record, "offset %d of a log from %d", at, logStart)
		}
		id, err := ParseID(want[1].DelayID)
		require.NoError(t, err)
		require.Equal(t, want[1:], f.records(Filter{ID: id}))
		d, err := f.ShowID(t.Context(), id, nil)
		require.NoError(t, err)
		require.Equal(t, want[1], d.Record)
		id.Timestamp++
		require.Empty(t, f.records(Filter{ID: id}))
		_, err = f.ShowID(t.Context(), id, nil)
		require.ErrorIs(t, err, ErrNoRecord)
	}

	results, _ := f.apply(f.plan(Change{Action: Cancel, Positions: []delay.Position{f.at(0), f.at(1), f.at(3)}}))
	require.Len(t, results, 2)
	require.Equal(t, []any{f.at(4), f.at(0), Cancelled}, []any{results[0].Position, results[0].Requested, results[0].Outcome})
	require.Empty(t, f.records(Filter{}))
	require.Equal(t, StateCancelled, f.show(0).State)
}

func TestPagingAndConfirmedCancelStillFindCarriedRecords(t *testing.T) {
	f := newCarryFixture(t, nil)
	first := []*kgo.Record{f.delayed("a", "a", time.Hour), f.delayed("b", "b", time.Hour)}
	first[0].Timestamp = time.Now()
	first[1].Timestamp = first[0].Timestamp
	f.produce(first...)
	page, err := f.List(t.Context(), Query{Limit: 1}, nil)
	require.NoError(t, err)
	preview := f.plan(Change{Action: Cancel, All: true})
	f.carry(first...)

	page, err = f.List(t.Context(), Query{Cursor: page.Next}, nil)
	require.NoError(t, err)
	require.Len(t, page.Records, 1)
	require.Equal(t, "b", page.Records[0].Name)
	require.Equal(t, map[int64]Outcome{2: Cancelled, 3: Cancelled}, f.outcomes(Change{Action: Cancel, All: true, Confirmed: preview.Extent()}))
}

func TestRecordCarriedDuringCancelIsNoLongerPending(t *testing.T) {
	for _, name := range []string{"a", ""} {
		for _, justBefore := range []bool{false, true} {
			f := newCarryFixture(t, nil)
			first := f.delayed(name, "v", time.Hour)
			f.produce(first)
			plan := f.plan(Change{Action: Cancel, Positions: []delay.Position{f.at(0)}})
			if justBefore {
				f.race(f.copyOf(first))
			} else {
				f.carry(first)
			}

			results, _ := f.apply(plan)

			require.Len(t, results, 1)
			require.Equal(t, name != "", results[0].Outcome == Cancelled, "only a scheduler confirms an unnamed one")
			require.Empty(t, f.pending())
		}
	}
}

func TestLargestBulkCancelFindsRecordsCarriedAfterPreview(t *testing.T) {
	f := newCarryFixture(t, nil)
	first := make([]*kgo.Record, delay.MaxControlOffsets)
	for i := range first {
		first[i] = f.delayed(strconv.Itoa(i), "v", time.Hour)
	}
	f.produce(first...)
	plan, id := f.plan(Change{Action: Cancel, All: true}), f.id()
	for i, r := range first {
		first[i] = pendingtest.CopyOf(r, id)
	}
	f.produce(first...)

	_, sum := f.apply(plan)

	require.Equal(t, map[Outcome]int64{Cancelled: delay.MaxControlOffsets}, sum.Outcomes)
	require.Empty(t, f.records(Filter{}))
}

func TestCarriedRecordIsRescheduledByItsFirstPosition(t *testing.T) {
	f := newCarryFixture(t, map[string]string{"retention.ms": "7200000"})
	first := f.delayed("a", "a", time.Hour)
	f.produce(first)
	carried := f.carry(first)
	f.own().beforeCopies = func() { f.carry(carried...) } // The scheduler's copy must not be taken for a producer's replacement.
	due := tomorrow()

	results, _ := f.apply(f.plan(Change{Action: Reschedule, Positions: []delay.Position{f.at(0)}, Due: due}))

	records := f.records(Filter{})
	require.Len(t, records, 1)
	require.Equal(t, []any{results[0].Written, false, ""}, []any{records[0].Position, records[0].Carried, records[0].Refused})
	require.Equal(t, Rescheduled, results[0].Outcome)
	require.True(t, due.Equal(records[0].Due))
}

func FuzzID(f *testing.F) {
	f.Add("orders-delay/0/42/1790000000000")
	f.Add("a/0/1")
	f.Add("a/5")
	f.Fuzz(func(t *testing.T, text string) {
		if id, err := ParseID(text); err == nil {
			require.Equal(t, text, id.String())
			require.Equal(t, 3, strings.Count(text, "/"))
		}
	})
}

func TestCopyIsListedOnlyIfOriginalWasPending(t *testing.T) {
	f := newCarryFixture(t, nil)
	deleted, renamed := f.delayed("", "deleted", time.Hour), f.delayed("r", "replaced", time.Hour)
	sent, twice, cancelled := f.delayed("", "sent", 0), f.delayed("t", "twice", time.Hour), f.delayed("c", "cancelled", time.Hour)
	f.produce(deleted, renamed, twice, sent, cancelled, f.cancelOf("c"), f.delayed("r", "newer", time.Hour))
	tracker := f.tracker(1)
	tracker.ExpectCopies()
	tracker.ObserveLog(0, 4)
	due, lane := sent.Timestamp.UnixMilli(), offset.LaneOf("orders")
	for at := range int64(3) {
		tracker.Read(at, due+time.Hour.Milliseconds(), lane, false)
	}
	tracker.Read(3, due, lane, false)
	tracker.Due(3, due)
	tracker.Complete(3, due)
	f.commit(tracker)
	f.deleteBefore(2)
	f.carry(deleted, deleted, renamed, sent, twice, twice, cancelled) // at offsets 7 to 13

	for _, f.capacity = range []int{1, DefaultCapacity} {
		var offsets []int64
		for _, r := range f.records(Filter{}) {
			offsets = append(offsets, r.Position.Offset)
		}
		require.ElementsMatch(t, []int64{6, 7, 11}, offsets)
	}
	require.Equal(t, f.at(11), f.show(2).Position)
	require.Equal(t, StateCancelled, f.show(4).State)
	require.Contains(t, f.show(13).Detail, "never sent")
	require.Equal(t, map[int64]Outcome{12: NotFound}, f.outcomes(Change{Action: Cancel, Positions: []delay.Position{f.at(12)}}))
}

func TestOriginalIsListedAsPendingIfSchedulerRejectedItsCopy(t *testing.T) {
	f := newCarryFixture(t, nil)
	first := f.delayed("a", "a", time.Hour)
	f.produce(first)
	f.carry(first) // The scheduler rejects this copy below, as it would if it were sending the original.
	tracker := f.tracker(1)
	tracker.ObserveLog(0, 2)
	tracker.Read(0, first.Timestamp.Add(time.Hour).UnixMilli(), offset.LaneOf("orders"), false)
	tracker.RejectCopyAhead(1)
	tracker.Advance(2)
	f.commit(tracker)

	records := f.records(byName("a"))
	require.Len(t, records, 1)
	require.Equal(t, f.at(0), records[0].Position)
	require.Equal(t, records[0], f.show(0).Record)
}

func TestTwoCopiesFromAnotherClusterAreListedAsOneHeldRecord(t *testing.T) {
	f := newCarryFixture(t, nil)
	other := f.delayed("", "other", time.Hour)
	f.produce(other)
	mirrored := f.delayed("", "mirrored", 2*time.Hour)
	mirrored.Timestamp = time.Now() // The mirrored copy was at offset 0 of its original log.
	f.produce(pendingtest.CopyOf(mirrored, offset.TopicID{9}), pendingtest.CopyOf(mirrored, offset.TopicID{9}))

	records := f.records(Filter{})
	require.Len(t, records, 2)
	require.Equal(t, []any{f.at(0), StatePending, f.at(2), StateHeld}, []any{records[0].Position, records[0].State, records[1].Position, records[1].State})
	require.Equal(t, records[0], f.show(0).Record)
}
