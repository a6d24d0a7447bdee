package scheduler

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/bucket"
)

// Regression test: a prefetch took ten minutes of records however much memory was free, and read the whole log for them.
func TestImportIsRefetchedInFewPasses(t *testing.T) {
	slow(t)
	r := countReads(t, readsWorkload{Partitions: 2, Records: 8000, BatchRecords: 950, Span: 8 * time.Hour, Budget: 4 << 20})
	require.Less(t, r.amplification(), 10.0)
	require.Zero(t, r.Max)
	require.LessOrEqual(t, r.Peak, int64(4<<20))
}

// The records of ten minutes take 2 s to read, and a memory-full half a minute.
func TestLargerPrefetchesStartEarlier(t *testing.T) {
	slow(t)
	l := readsWorkload{Partitions: 1, Records: 6000, BatchRecords: 1, Span: 8 * time.Hour, Budget: 3 << 20, Bandwidth: 70e3}
	var last time.Duration
	l.due = func(int, time.Duration) time.Duration {
		last += l.Span / time.Duration(l.Records)
		return last
	}
	r := countReads(t, l)
	require.Zero(t, r.Max)
	require.Less(t, r.Passes[0], 8)
}

// Regression test: the first partition to prefetch took all free memory, and left the others many small passes.
func TestPartitionsShareMemoryForPrefetches(t *testing.T) {
	slow(t)
	r := countReads(t, readsWorkload{
		Partitions: 12, Records: 200_000, BatchRecords: 15, Span: 2 * time.Minute, Budget: 256 << 20 / 10,
		Bandwidth: 50e6, Precision: 100 * time.Millisecond,
	})
	require.Less(t, r.amplification(), 12.0)
	require.Less(t, r.P99, int64(100))
}

// Regression test: passes began ever earlier, until they took all of the bandwidth and records were late.
func TestPartitionsTakeTurnsToPrefetchFromSlowBroker(t *testing.T) {
	slow(t)
	r := countReads(t, readsWorkload{
		Partitions: 12, Records: 200_000, BatchRecords: 15, Span: 2 * time.Minute, Budget: 256 << 20 / 10,
		Bandwidth: 30e6, Precision: 100 * time.Millisecond,
	})
	require.Less(t, r.amplification(), 12.0)
	require.Less(t, r.P99, int64(1000))
}

func TestLatePayloadsNameScatteredReadsAndTheCache(t *testing.T) {
	withHarness(t, func(t *testing.T, w *harness) {
		l := readsWorkload{Partitions: 1, Records: 6000, BatchRecords: 15, Span: 30 * time.Second, Bandwidth: 1e6}
		logs := l.logs()
		l.start(w, logs, l.broker(logs), bucket.NewBudget(512<<10))
		w.after(readsLead + l.Span)
		require.Regexp(t, `payload_late.*scattered in the log, so \d+ records are read for each.*memory.cache_dir`, fmt.Sprint(w.s.Troubles()))
	})
}

func TestManyRereadsAskForACacheAlthoughNothingIsLate(t *testing.T) {
	withHarness(t, func(t *testing.T, w *harness) {
		l := readsWorkload{Partitions: 1, Records: 6000, BatchRecords: 15, Span: 30 * time.Second, Bandwidth: 1e9}
		logs := l.logs()
		l.start(w, logs, l.broker(logs), bucket.NewBudget(512<<10))
		require.Zero(t, w.s.CacheProblems())
		w.after(readsLead + l.Span + time.Second)
		require.Empty(t, w.s.Troubles())
		require.Contains(t, w.s.CacheProblems().Failure, "set memory.cache_dir")
	})
}

func TestLatePayloadsDoNotAskForCacheThatIsSet(t *testing.T) {
	withHarness(t, func(t *testing.T, w *harness) {
		l := readsWorkload{Partitions: 1, Records: 6000, BatchRecords: 15, Span: 30 * time.Second, Bandwidth: 1e6, Budget: 512 << 10, CacheSize: 64 << 10}
		logs := l.logs()
		l.start(w, logs, l.broker(logs), bucket.NewBudget(l.Budget))
		w.after(readsLead + l.Span)
		detail := w.degradedDetail(DegradedPayload)
		require.Contains(t, detail, "memory.cache_size")
		require.NotContains(t, detail, "memory.cache_dir")
	})
}
