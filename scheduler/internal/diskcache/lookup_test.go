package diskcache

import (
	"context"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/bucket"
	"delay-scheduler/delay"
	"delay-scheduler/internal/base/wait"
	"delay-scheduler/internal/testing/testdisk"
	"delay-scheduler/internal/testing/testseed"
)

// useLargePages gives the cache the sizes of a sidecar's.
func (f *fixture) useLargePages() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.sizes = sizesOf(Config{Size: 4 << 30, Memory: 4 << 20})
}

func TestLookupReadsLittleOfALargePage(t *testing.T) {
	withCache(t, 64<<20, func(t *testing.T, f *fixture) {
		f.useLargePages()
		l := f.open()
		l.scatter(10_000, 1)
		require.Equal(t, 10_000, l.deliverAll(200))
		st := f.disk.Stats()
		require.Less(t, st.Read, st.Written*3/2)
		f.requireEmpty()
	})
}

func TestLookupFindsAnyRecordsOfAnySize(t *testing.T) {
	for seed := range testseed.Range(t, 4) {
		withCache(t, 64<<20, func(t *testing.T, f *fixture) {
			f.useLargePages()
			f.r = rand.New(rand.NewPCG(seed, 4))
			l := f.open()
			for range 100 {
				size := f.r.IntN(60_000 >> f.r.IntN(12))
				l.produce(1+f.r.IntN(60_000/(size+1000)+1), size, func(int) int64 { return f.r.Int64N(100) })
			}
			l.endSection()
			l.FillFrom(0)
			after(time.Second)
			cached := func(w bucket.Wanted) bool {
				i := l.sectionIndexLocked(w.Offset)
				return i >= 0 && l.sections[i].pending.has(w.Offset)
			}
			l.pending = slices.DeleteFunc(l.pending, func(w bucket.Wanted) bool { return !cached(w) })
			require.NotEmpty(t, l.pending)
			f.r.Shuffle(len(l.pending), func(i, j int) { l.pending[i], l.pending[j] = l.pending[j], l.pending[i] })
			for len(l.pending) > 0 {
				n := min(1+f.r.IntN(40), len(l.pending))
				require.Equal(t, n, l.deliver(n), "seed %d", seed)
			}
			require.Zero(t, f.warnings.Len())
		})
	}
}

type slowWriter struct {
	File

	takes time.Duration
}

func (w slowWriter) WriteAt(p []byte, at int64) (int, error) {
	wait.Sleep(context.Background(), w.takes)
	return w.File.WriteAt(p, at)
}

func TestLookupWaitsForAFillOnlyWhileThatProgresses(t *testing.T) {
	const records = 2000
	lookUp := func(t *testing.T, fault testdisk.Fault, writeTime time.Duration) (hits int, took time.Duration) {
		t.Helper()
		withCache(t, 8<<20, func(t *testing.T, f *fixture) {
			l := f.open()
			source := l.source
			l.source = func(ctx context.Context, offsets []int64, size int64, each func(*delay.Record, int64) bool) error {
				return source(ctx, offsets, size, func(rec *delay.Record, due int64) bool {
					return wait.Sleep(ctx, 5*time.Millisecond) && each(rec, due)
				})
			}
			f.cfg.Open = func(string) (File, error) {
				file, err := f.disk.Open()
				return slowWriter{file, writeTime}, err
			}
			f.disk.Set(fault)
			l.scatter(records, 1)
			slices.SortFunc(l.pending, func(a, b bucket.Wanted) int { return int(a.Offset - b.Offset) })
			began := time.Now()
			l.Find(l.pending).Read(t.Context(), time.Hour, func(found []delay.Record, _ func()) { hits += len(found) })
			took = time.Since(began)
		})
		return hits, took
	}
	hits, took := lookUp(t, testdisk.Healthy, time.Millisecond)
	require.Equal(t, records, hits)
	require.Greater(t, took, 2*stalledAfter)

	hits, took = lookUp(t, testdisk.Hanging, time.Millisecond)
	require.Zero(t, hits)
	require.LessOrEqual(t, took, 2*stalledAfter)

	hits, took = lookUp(t, testdisk.Healthy, 2*pageTime)
	require.Less(t, hits, records)
	require.LessOrEqual(t, took, 2*stalledAfter)
}
