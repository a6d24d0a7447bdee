package pendingstore

import (
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"delay-scheduler/bucket"
)

// A sweep leaves the queue mostly empty, so its next change moves the records. Looking for cancelled ones is no such change.
func TestNextAfterSweepOfLargeBacklogReturnsItsRecords(t *testing.T) {
	const (
		sent = maxSpareEntries + 1
		n    = 3 * sent
	)
	m := newModel(t, 64<<20)
	for range n {
		m.add("a", 0, 10)
	}
	l := m.Lane(0)
	for range n/Chunk + 1 {
		m.popChunk(m.now, Chunk)
	}
	l.Sent(sent, 0)
	for at := int64(sent + 2); at < n; at++ {
		m.Cancel(at)
	}
	m.Sweep(false)
	m.Cancel(sent + 1)

	next := m.Next(l, 1)
	require.Len(t, next, 1)
	require.EqualValues(t, sent, next[0].Offset)
}

func TestInsertedRecordsAreSortedIntoFront(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	var q readyQueue
	var want []bucket.Entry
	for round := range int64(200) {
		var entries []bucket.Entry
		for i := range 1 + r.Int64N(5) {
			entries = append(entries, bucket.Entry{Due: round + r.Int64N(4), Offset: 10*round + i})
		}
		want = append(want, entries...)
		slices.SortFunc(want, sendOrder{}.compare)
		q.insert(entries, sendOrder{})
		require.Equal(t, want, q.front)
		sent := r.IntN(min(len(want), 6))
		q.drop(sent)
		want = want[sent:]
	}
}
