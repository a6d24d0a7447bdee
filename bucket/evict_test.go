package bucket

import (
	"math"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/delay"
)

func TestEvictRemovesLatestDuePayloadsFirst(t *testing.T) {
	t.Parallel()
	x := New()
	for i := range int64(10) {
		require.True(t, x.Add(Entry{Due: t0 + 1000*i, Offset: i, Message: payload(i)}))
	}
	freed, n := x.Evict(2*Cost(8)+1, math.MinInt64)
	require.Equal(t, 3*Cost(8), freed)
	require.Equal(t, 3, n)
	require.Equal(t, 10, x.Len())
	require.Equal(t, 3, x.Far())
	require.Equal(t, Key{Due: t0 + 7000, Offset: 7}, x.PayloadHorizon())
	require.False(t, x.Add(Entry{Due: t0 + 7000, Offset: 8, Message: payload(8)}))
	require.True(t, x.Add(Entry{Due: t0 + 7000, Offset: 6, Message: payload(6)}))

	freed, n = x.Evict(math.MaxInt64, t0+3000)
	require.Equal(t, 4, n)
	require.Equal(t, 4*Cost(8), freed)
	require.Equal(t, t0+4000, x.PayloadHorizon().Due)
	freed, n = x.Evict(1, t0+3000)
	require.Zero(t, freed)
	require.Zero(t, n)
}

func TestEvictSparesRecordsDueByGivenTime(t *testing.T) {
	t.Parallel()
	x := New()
	second := t0 - 990
	for i := range int64(1000) {
		x.Add(Entry{Due: second + i, Offset: i, Message: payload(i)})
	}
	_, n := x.Evict(math.MaxInt64, second+998)
	require.Equal(t, 1, n)
	_, n = x.Evict(math.MaxInt64, second+699)
	require.Equal(t, 299, n)
	_, n = x.Evict(math.MaxInt64, second+999)
	require.Zero(t, n)
	require.Equal(t, Key{Due: second + 700, Offset: 700}, x.PayloadHorizon())
	verify(t, x)
}

func TestEvictSparesRecordsBeingDelivered(t *testing.T) {
	t.Parallel()
	x := New()
	second := t0 - 990
	for i := range int64(100) {
		x.Add(Entry{Due: second + i, Offset: i, Message: payload(i)})
	}
	require.Len(t, x.PopDue(second, 10, nil), 1)
	_, n := x.Evict(math.MaxInt64, math.MinInt64)
	require.Zero(t, n)
	x.Add(Entry{Due: second - 1, Offset: 200}) // in the previous second
	x.Add(Entry{Due: second + 1000, Offset: 201})
	_, n = x.Evict(math.MaxInt64, math.MinInt64)
	require.Equal(t, 1, n)
}

// If many records are due at once, Evict frees only about the requested bytes, from the last of those records. Repeated
// small calls must not each scan all the records.
func TestEvictFreesOnlyPartOfBurstWithSameDueTime(t *testing.T) {
	if testing.Short() {
		t.Skip("slow: run make test-models")
	}
	t.Parallel()
	const n = 100_000
	for _, spread := range []int64{1, 1000} {
		x := New()
		for i := range int64(n) {
			x.Add(Entry{Due: t0 + 10 + i*7919%spread, Offset: i, Message: payload(i)})
		}
		calls := 0
		for left := n; left > n/10; left = n - x.Far() {
			need := int64(left) * Cost(8) / 100
			freed, moved := x.Evict(need, math.MinInt64)
			require.GreaterOrEqual(t, freed, need)
			require.LessOrEqual(t, moved, left/minCutDivisor*2+1, "spread %d", spread)
			require.GreaterOrEqual(t, moved, left/minCutDivisor)
			calls++
		}
		require.Less(t, calls, 100)
		verify(t, x)
		var keys []Key
		for _, e := range x.PopDue(math.MaxInt64, n, nil) {
			keys = append(keys, Key{Due: e.Due, Offset: e.Offset})
		}
		require.Len(t, keys, n)
		for i := range keys[1:] {
			require.True(t, keys[i].Less(keys[i+1]))
		}
	}
}

func TestRefetchedPayloadIsRejectedIfRecordHasOneOrLeftIndex(t *testing.T) {
	t.Parallel()
	x := farIndex()
	x.Add(Entry{Due: t0, Offset: 1, Lane: 5})
	x.Add(Entry{Due: t0, Offset: 2, Lane: 6})
	x.Promote(1, t0, nil) // removes the record that farIndex added
	require.Len(t, x.PopDue(t0, 1, nil), 1)

	wanted := x.Promote(5, t0, nil)
	require.Len(t, wanted, 2)
	require.True(t, x.Fill(wanted[0], payload(1)))
	require.False(t, x.Fill(wanted[0], payload(7)), "it has one")
	require.Equal(t, []Entry{{Due: t0, Offset: 1, Lane: 5, Message: payload(1)}}, x.PopDue(t0, 1, nil))
	require.False(t, x.Fill(wanted[0], payload(1)), "it has left")
	x.Add(Entry{Due: t0, Offset: 1})
	require.False(t, x.Fill(wanted[0], payload(1)), "it came back to another place")
	require.True(t, x.Fill(wanted[1], payload(2)))
	require.Equal(t, []delay.Message{nil, payload(2)}, messages(x.PopDue(t0, 5, nil)))
	require.False(t, x.Fill(wanted[1], payload(2)), "the second is gone")

	x.Add(Entry{Due: t0 + 1, Offset: 2}) // a new record at the position that offset 1 had in the index
	require.False(t, x.Fill(wanted[0], payload(1)))
}

func messages(entries []Entry) []delay.Message {
	var all []delay.Message
	for _, e := range entries {
		all = append(all, e.Message)
	}
	return all
}

func TestPopDueReturnsEvictedRecordsWithoutPayloads(t *testing.T) {
	t.Parallel()
	x := farIndex()
	for i := range int64(5000) {
		x.Add(Entry{Due: t0 + i%50, Offset: i, Lane: uint32(i % 3), Message: payload(i)})
	}
	require.Empty(t, x.PopDue(t0-1, 10, nil))
	got := x.PopDue(t0+9, 10_000, nil)
	require.Len(t, got, 1001)
	for i, e := range got[1:] {
		require.Nil(t, e.Message)
		require.Equal(t, uint32(e.Offset%3), e.Lane)
		if i > 0 {
			require.True(t, (Key{got[i].Due, got[i].Offset}).Less(Key{e.Due, e.Offset}))
		}
	}
	require.Equal(t, Key{Due: t0 + 10, Offset: 10}, x.PayloadHorizon())
	require.Empty(t, x.PopDue(t0+9, 10, nil))
	x.Clear()
	require.Equal(t, Endless, x.PayloadHorizon())
}

// A burst of a million records at one instant is promoted in offset order. Each call's time depends on the
// records that it promotes, not on the size of the burst.
func TestMillionRecordsDueAtOnceAreRefetchedInOffsetOrder(t *testing.T) {
	const n, piece = 1_000_000, 10_000
	x := farIndex()
	for i := range int64(n) {
		x.Add(Entry{Due: t0 + 600_000, Offset: i})
	}
	x.PopDue(t0, 1, nil)
	full := x.Bytes()
	var wanted []Wanted
	start := time.Now()
	next := int64(0)
	for x.Far() > 0 {
		wanted = x.Promote(piece, math.MaxInt64, wanted[:0])
		require.Len(t, wanted, piece)
		for _, w := range wanted {
			if w.Offset != next {
				t.Fatalf("offset %d instead of %d", w.Offset, next)
			}
			next++
		}
		x.PopDue(math.MaxInt64, piece, nil)
		require.LessOrEqual(t, x.Bytes(), full+full/4)
	}
	t.Logf("%v a record", time.Since(start)/n)
	require.Equal(t, int64(n), next)
	require.Less(t, x.Bytes(), full/20)
}

func TestEvictFreesAllPayloadsIfAskedForUpToMaxInt64Bytes(t *testing.T) {
	for _, need := range []int64{math.MaxInt64, math.MaxInt64/2 + 1<<20} {
		x := New()
		for offset := range int64(2 * cutFrom) {
			x.Add(Entry{Due: 5500 + offset, Offset: offset, Message: payload(offset)})
		}
		_, n := x.Evict(need, 0)
		require.Equal(t, 2*cutFrom, n)
	}
}

// Regression test: these records were refetched a second time when they fell due, and were late.
func TestFillFindsRecordsThatAnEvictionMoved(t *testing.T) {
	x := New()
	const start = 1_000_000
	for i := range int64(1000) {
		require.True(t, x.Defer(Entry{Due: start + i*7%1000, Offset: i}))
	}
	wanted := x.Promote(1000, start+999, nil)
	_, evicted := x.Evict(1<<20, start+499)
	require.Equal(t, 500, evicted)
	for _, w := range wanted {
		require.Equal(t, w.Due < start+500, x.Fill(w, payload(w.Offset)), "offset %d", w.Offset)
	}
	for _, e := range x.PopDue(start+499, 1000, nil) {
		require.Equal(t, payload(e.Offset), e.Message)
	}
}
