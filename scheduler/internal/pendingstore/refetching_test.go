package pendingstore

import (
	"runtime"
	"testing"
	"weak"

	"github.com/stretchr/testify/require"

	"delay-scheduler/bucket"
	"delay-scheduler/delay"
)

// Regression test: while a backlog drained, the maps were never empty. They kept their largest size, and were charged by length.
func TestRefetchingRecordsTakeNoMoreMemoryThanCharged(t *testing.T) {
	liveHeap := func() int64 {
		var m runtime.MemStats
		runtime.GC()
		runtime.GC() // A sync.Pool keeps its contents through one collection.
		runtime.ReadMemStats(&m)
		return int64(m.HeapAlloc)
	}
	b := &backlog{refetching: newRefetchSet()}
	l := &Lane{}
	before := liveHeap()
	var first, next int64
	for _, waiting := range []int64{maxRefetching, 2000, 14_000, 9000, 14_000, 9000, 14_000, 9000, 14_000, 3000} {
		for ; next-first < waiting; next++ {
			b.refetching.add(l, bucket.Entry{Due: next, Offset: next}, false)
		}
		for ; next-first > waiting; first++ {
			b.resolve(l, first, nil)
		}
		b.refetching.trim()
		charged := b.bytes() + waiting*bucket.Cost(0)
		require.Less(t, liveHeap()-before, charged*5/4, "with %d records", waiting)
	}
	runtime.KeepAlive(b)
}

func TestWaitingRecordDoesNotKeepPayloadOfSentPredecessor(t *testing.T) {
	b := &backlog{refetching: newRefetchSet()}
	l := &Lane{}
	b.refetching.add(l, bucket.Entry{Due: 1, Offset: 0}, false)
	b.refetching.add(l, bucket.Entry{Due: 1, Offset: 1}, false)
	b.resolve(l, 0, make(delay.Message, 1000))
	payload := weak.Make(&b.unplaced[0].Message[0])
	b.unplaced = nil
	runtime.GC()
	require.Nil(t, payload.Value())
	runtime.KeepAlive(b)
}
