package scheduler

import (
	"testing"

	"github.com/stretchr/testify/require"

	"delay-scheduler/bucket"
	"delay-scheduler/scheduler/internal/pending"
)

func TestLargeFetchIsProcessedInChunks(t *testing.T) {
	const n = readChunk + 1
	sc, released := newScope(), 0
	store := newStore(sc, func(*pending.Lane) {})
	r := &reader{scope: sc, cursor: cursor{stream: &fakeStream{batches: make(chan Batch)}}}
	in := newIntake(sc, start{from: -1}, r, newCanceller(sc, nil, nil), &rebuildLoad{budget: bucket.NewBudget(64 << 20)}, func() {})
	require.False(t, in.accept(store, &Batch{Records: recordsDueAt2s(n), Next: n, LogEnd: n, Release: func() { released++ }}))
	require.False(t, in.hasProgress(store))

	require.False(t, in.advance(store, readChunk, sc.clock.Now(), 0))
	require.Equal(t, readChunk, store.Offsets().Pending())
	require.Nil(t, r.batches())
	require.Zero(t, released)
	require.True(t, in.hasProgress(store))

	require.True(t, in.advance(store, readChunk, sc.clock.Now(), 0))
	require.Equal(t, n, store.Offsets().Pending())
	require.NotNil(t, r.batches())
	require.Equal(t, 1, released)
}

func TestPausedReaderGivesUpTheFetchResponse(t *testing.T) {
	sc, records, released := newScope(), recordsDueAt2s(3), 0
	store := newStore(sc, func(*pending.Lane) {})
	r := &reader{scope: sc, cursor: cursor{stream: &fakeStream{batches: make(chan Batch)}}}
	in := newIntake(sc, start{from: -1}, r, newCanceller(sc, nil, nil), &rebuildLoad{budget: bucket.NewBudget(64 << 20)}, func() {})
	in.accept(store, &Batch{Records: records, Next: 3, LogEnd: 3, Release: func() { released++; clear(records) }})
	in.advance(store, 1, sc.clock.Now(), 0)

	require.False(t, in.advance(store, 0, sc.clock.Now(), 0))
	require.Equal(t, 1, released)
	require.Equal(t, recordsDueAt2s(3)[1:], r.unread)

	require.True(t, in.advance(store, readChunk, sc.clock.Now(), 0))
	require.Equal(t, 3, store.Offsets().Pending())
	require.Equal(t, 1, released)
}
