package scheduler

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/bucket"
	"delay-scheduler/delay"
	"delay-scheduler/internal/kafkaio"
	"delay-scheduler/internal/offset"
	"delay-scheduler/scheduler/internal/pendingstore"
)

type recordingRecaller struct {
	ranges   []kafkaio.Range // without their deadline
	deadline time.Time
}

func (r *recordingRecaller) Recall(_ string, _ int32, _ offset.TopicID, ranges []kafkaio.Range) kafkaio.Stream {
	r.ranges = ranges
	r.deadline = ranges[0].Deadline
	for i := range ranges {
		ranges[i].Deadline = time.Time{}
	}
	return &fakeRecall{quit: make(chan struct{})}
}

func TestRecordCountsAsLostOnlyAfterSecondRefetchMissesIt(t *testing.T) {
	sc, log, records := newScope(), new(recordingRecaller), recordsDueAt2s(3)
	store := newStore(sc, func(*pendingstore.Lane) {})
	store.KeepPayloadsUntil(0)
	addAll(sc, store, records)
	store.Pop(2000)
	r := refetcher{scope: sc, from: log, limits: newPassLimits(0, new(atomic.Int64))}
	r.expect(20 * time.Second)

	r.plan(store, nil, 0)
	require.Equal(t, []kafkaio.Range{{From: 0, Below: 3}}, log.ranges)
	require.NotZero(t, log.deadline)
	r.accept(store, kafkaio.Batch{Records: records[:2], Next: 3}, true)
	require.Nil(t, r.apply(store))
	r.accept(store, kafkaio.Batch{}, false)
	require.Equal(t, 3, store.Offsets().Pending())
	require.Equal(t, 20*time.Second, r.passTime, "a short pass for overdue records must not shorten the lead")

	r.plan(store, nil, r.wakeAt(store, 0))
	require.Equal(t, []kafkaio.Range{{From: 2, Below: 3, Exact: true}}, log.ranges)
	r.accept(store, kafkaio.Batch{From: 2, Next: 3}, true)
	require.Nil(t, r.apply(store))
	require.Equal(t, 2, store.Offsets().Pending())
}

// A cancelled record is not compared with the index, so its offset may hold a new record too. Trusting it would lose that record.
func TestRefetchTrustsTruncatedLogOnlyUpToLastComparedRecord(t *testing.T) {
	var boot time.Duration
	sc := newScope()
	sc.clock = NewClock(func() time.Time { return time.Unix(1, 0).Add(boot) }, func() time.Duration { return boot }, time.Minute, JumpHold)
	records := recordsDueAt2s(4)
	store := newStore(sc, func(*pendingstore.Lane) {})
	store.KeepPayloadsUntil(0)
	addAll(sc, store, records)
	store.Pop(2000)
	r := refetcher{scope: sc, from: new(recordingRecaller), limits: newPassLimits(0, new(atomic.Int64))}
	r.plan(store, nil, boot)

	const truncatedAt = 1
	store.Cancel(truncatedAt)
	for i := truncatedAt; i < len(records); i++ {
		records[i].Timestamp++ // A new record, with another due time.
	}
	r.accept(store, kafkaio.Batch{Records: records[:3], Next: 3}, true)
	require.Nil(t, r.apply(store), "the main reader gets time to report the truncation")

	boot += drainTimeout
	r.accept(store, kafkaio.Batch{From: 3, Records: records[3:], Next: 4}, true)
	m := r.apply(store)
	require.NotNil(t, m)
	require.EqualValues(t, truncatedAt, m.trustedBelow)
}

func TestRefetchMergesNearbyOffsetsIntoOneRange(t *testing.T) {
	var wanted []bucket.Wanted
	for _, o := range []int64{10, 11, 12, 100, 150, 900_000, 900_003} {
		wanted = append(wanted, bucket.Wanted{Offset: o})
	}
	require.Equal(t, []kafkaio.Range{
		{From: 10, Below: 151, Only: []int64{10, 11, 12, 100, 150}},
		{From: 900_000, Below: 900_001},
		{From: 900_003, Below: 900_004, Exact: true},
	}, ranges(offsetsOf(wanted), map[int64]bool{900_003: true}, 512))
}

func TestRefetchBuffersAreLimitedAcrossPartitions(t *testing.T) {
	slow(t)
	sc, log, records := newScope(), new(recordingRecaller), recordsDueAt2s(4)
	for i := range records {
		records[i].Value = make([]byte, 40<<20) // One fits in the budget, and one more may exceed it.
	}
	store := newStore(sc, func(*pendingstore.Lane) {})
	store.KeepPayloadsUntil(0)
	addAll(sc, store, records)
	store.Pop(2000)
	limits := newPassLimits(0, new(atomic.Int64))
	r := refetcher{scope: sc, from: log, limits: limits}
	block := func(records []delay.Record) {
		r.plan(store, nil, time.Second)
		r.accept(store, kafkaio.Batch{Records: records, Next: 4}, true)
		require.Nil(t, r.apply(store))
	}

	block(records)
	require.True(t, r.blocked, "the only blocked pass keeps its batch")
	r.endPass(store)
	require.Zero(t, limits.kept.Load())

	limits.keep(1)
	block(records[2:])
	require.Nil(t, r.stream)
	require.EqualValues(t, 1, limits.kept.Load())
	r.plan(store, nil, time.Second)
	require.Equal(t, []kafkaio.Range{{From: 2, Below: 4}}, log.ranges)
	require.Equal(t, 4, store.Offsets().Pending())
}

func TestConcurrentRefetchesAreLimited(t *testing.T) {
	sc, limits := newScope(), &passLimits{maxRunning: 1, large: new(atomic.Int64)}
	partition := func() (*refetcher, *pendingstore.Store) {
		store := newStore(sc, func(*pendingstore.Lane) {})
		store.KeepPayloadsUntil(0)
		addAll(sc, store, recordsDueAt2s(3))
		store.Pop(2000)
		return &refetcher{scope: sc, from: new(recordingRecaller), limits: limits}, store
	}
	hung, hungStore := partition()
	next, nextStore := partition()

	hung.plan(hungStore, nil, 0)
	next.plan(nextStore, nil, 0)
	require.Nil(t, next.stream)
	require.Equal(t, passInterval, next.wakeAt(nextStore, 0))

	hung.age(hung.wakeAt(hungStore, 0))
	next.plan(nextStore, nil, passCountsFor)
	require.NotNil(t, next.stream, "a pass that hangs must not stop other partitions")
	hung.endPass(hungStore)
	next.endPass(nextStore)
	require.Zero(t, limits.running.Load())
}
