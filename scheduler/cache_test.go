package scheduler

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/internal/testing/testdisk"
)

const cachedRecords = 8000

// withCachedBacklog runs a test when most of a backlog is only on disk. Its records are due in 10 to 70 s.
func withCachedBacklog(t *testing.T, test func(t *testing.T, w *harness, limits *fakeLimiter)) {
	t.Helper()
	withHarness(t, func(t *testing.T, w *harness) {
		w.limit = small
		w.useCache(8<<20, 256<<10)
		limits := w.limits()
		w.topic.recall.wait = 5 * time.Millisecond
		w.start()
		w.scatter(cachedRecords, 11*time.Second, 71*time.Second)
		w.after(time.Second)
		require.Positive(t, w.s.cache.Used())
		test(t, w, limits)
	})
}

// recalled returns the number of offsets that refetches have spanned.
func (w *harness) recalled() (n int) {
	for _, r := range slices.Concat(w.topic.recalls()...) {
		n += int(r.Below - r.From)
	}
	return n
}

func (w *harness) noneLate() {
	w.t.Helper()
	for offset, ms := range w.lateness() {
		require.Zero(w.t, ms, "offset %d is late", offset)
	}
}

func TestCacheReadsTheLogOnce(t *testing.T) {
	slow(t)
	for name, limit := range map[string]Limit{"on time": {}, "after a pause": {Paused: true}, "under a rate limit": {Rate: 50}} {
		t.Run(name, func(t *testing.T) {
			withCachedBacklog(t, func(t *testing.T, w *harness, limits *fakeLimiter) {
				limits.set("a", limit)
				w.after(2 * time.Minute)
				limits.set("a", Limit{})
				w.after(time.Minute)
				w.once(cachedRecords)
				require.LessOrEqual(t, w.recalled(), cachedRecords*11/10)
				require.Zero(t, w.cache.disk.Stats().Open)
				if limit == (Limit{}) {
					w.noneLate()
				}
			})
		})
	}
}

func TestCacheIsFilledAgainAfterRestart(t *testing.T) {
	slow(t)
	for _, downtime := range []time.Duration{time.Second, 2 * time.Minute} {
		t.Run(downtime.String(), func(t *testing.T) {
			withCachedBacklog(t, func(t *testing.T, w *harness, _ *fakeLimiter) {
				w.after(15 * time.Second)
				<-w.stopping(time.Minute)
				w.crash()
				w.after(downtime)
				before := w.recalled()
				w.start()
				w.after(2 * time.Minute)
				w.once(cachedRecords)
				require.LessOrEqual(t, w.recalled()-before, cachedRecords*3/2)
			})
		})
	}
}

func TestDiskFaultMakesNoRecordLate(t *testing.T) {
	slow(t)
	for _, fault := range []testdisk.Fault{testdisk.Failing, testdisk.Damaging, testdisk.Hanging, testdisk.Slow} {
		t.Run(string(fault), func(t *testing.T) {
			withCachedBacklog(t, func(_ *testing.T, w *harness, _ *fakeLimiter) {
				w.cache.disk.Set(fault)
				w.after(2 * time.Minute)
				w.once(cachedRecords)
				w.noneLate()
			})
		})
	}
}

func TestCacheFreesSpaceOfRecordsThatAreNotSent(t *testing.T) {
	for name, end := range map[string]func(w *harness){
		"revoked":   (*harness).lose,
		"truncated": func(w *harness) { w.topic.truncate(0) },
		"cancelled": func(w *harness) {
			offsets := make([]int64, cachedRecords)
			for i := range offsets {
				offsets[i] = int64(i)
			}
			for some := range slices.Chunk(offsets, 500) {
				w.control(some...)
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			withCachedBacklog(t, func(t *testing.T, w *harness, _ *fakeLimiter) {
				end(w)
				w.after(5 * time.Second)
				require.Zero(t, w.cache.disk.Stats().Open)
			})
		})
	}
}

func TestFixedDelayWritesNoCache(t *testing.T) {
	slow(t)
	withHarness(t, func(t *testing.T, w *harness) {
		w.limit = small
		w.useCache(8<<20, 256<<10)
		w.start()
		for i := range cachedRecords {
			w.topic.add("a", time.Minute+time.Duration(i)*time.Millisecond)
		}
		w.after(2 * time.Minute)
		w.once(cachedRecords)
		require.Positive(t, w.recalled())
		require.Zero(t, w.cache.disk.Stats().Written)
	})
}

// With so little memory for each partition, some records fall due before they are prefetched.
func TestCacheAddsNoLatenessAtTheSmallestBudget(t *testing.T) {
	slow(t)
	r := countReads(t, readsWorkload{
		Partitions: 12, Records: 125_000, BatchRecords: 15, Span: 30 * time.Second, Budget: 8 << 20, CacheSize: 256 << 20,
		RoundTrip: time.Millisecond, Precision: 20 * time.Millisecond,
	})
	require.Less(t, r.amplification(), 1.2)
	require.LessOrEqual(t, r.P99, int64(20))
}

// Other runs of this model have a cache by chance, and often enough memory not to use it.
func TestFaultyCachesSurviveRandomFaults(t *testing.T) {
	slow(t)
	for _, seed := range writeSeeds(t) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			var read int64
			// A run may write to the cache and never read it. It then proves nothing, so another follows.
			for run := uint64(0); read == 0; run++ {
				require.Less(t, run, uint64(8), "the model does not read its cache")
				seed := seed + run<<32
				withHarness(t, func(_ *testing.T, w *harness) {
					w.drawSettings(seed)
					m := newWriteModel(w, seed, seed%2 == 0, drawCarry(seed, seed%4 < 2))
					m.sparse = 2
					w.limit = small / 4
					if w.cache.disk == nil {
						w.useFaultyCache(seed)
					}
					m.run()
					read += w.cache.disk.Stats().Read
				})
			}
		})
	}
}

// The cache is filled from a log that has other records at the pending offsets, as a leader's may before it is truncated.
func TestCachedRecordThatDoesNotMatchIsReadFromKafka(t *testing.T) {
	withHarness(t, func(t *testing.T, w *harness) {
		setTargets := func(target string) {
			w.topic.mu.Lock()
			defer w.topic.mu.Unlock()
			for i := range w.topic.records {
				rec := &w.topic.records[i]
				rec.Headers = slices.Clone(rec.Headers)
				rec.Headers[0] = header("target-topic", target)
			}
		}
		w.limit = small
		w.useCache(8<<20, 256<<10)
		w.cache.disk.Set(testdisk.Failing) // until the records are indexed
		w.start()
		w.scatter(cachedRecords, time.Minute, 2*time.Minute)
		w.after(time.Second)
		setTargets("other")
		w.cache.disk.Set(testdisk.Healthy)
		w.after(15 * time.Second)
		require.Positive(t, w.s.cache.Used())
		setTargets("a")

		w.after(105 * time.Second)
		require.Positive(t, w.cache.disk.Stats().Read)
		w.once(cachedRecords)
		w.noneLate()
	})
}
