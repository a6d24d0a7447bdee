package diskcache

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"reflect"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"delay-scheduler/bucket"
	"delay-scheduler/delay"
	"delay-scheduler/internal/testing/testdisk"
	"delay-scheduler/internal/testing/testseed"
)

// fixture is a cache with runs of 64 KiB and pages of 4 KiB, on a fake disk.
type fixture struct {
	*Cache

	t        *testing.T
	r        *rand.Rand
	disk     *testdisk.Disk
	warnings *observer.ObservedLogs
}

func withCache(t *testing.T, size int64, test func(t *testing.T, f *fixture)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		core, warnings := observer.New(zap.WarnLevel)
		disk := testdisk.New()
		c, err := New(Config{Size: size, Memory: 256 << 10, Open: func(string) (File, error) { return disk.Open() }}, zap.New(core), nil)
		require.NoError(t, err)
		defer c.Close()
		defer disk.Set(testdisk.Healthy)
		synctest.Wait()
		test(t, &fixture{Cache: c, t: t, r: rand.New(rand.NewPCG(1, 2)), disk: disk, warnings: warnings})
	})
}

func after(d time.Duration) {
	time.Sleep(d) //nolint:forbidigo // synctest time passes at once
	synctest.Wait()
}

// fakeLog is a partition and its log. A record's timestamp is its due time.
type fakeLog struct {
	*Partition

	f       *fixture
	pending []bucket.Wanted // in due order
	next    int64
	records sync.Map // by offset
	fetched atomic.Int64
	down    atomic.Bool
}

func (f *fixture) open() *fakeLog {
	l := &fakeLog{f: f}
	l.Partition = f.Open(func(_ context.Context, offsets []int64, _ int64, each func(*delay.Record, int64) bool) error {
		if l.down.Load() {
			return errors.New("no leader")
		}
		for _, at := range offsets {
			l.fetched.Add(1)
			if rec := l.record(at); rec != nil && !each(rec, rec.Timestamp) {
				break
			}
		}
		return nil
	})
	return l
}

func (l *fakeLog) record(at int64) *delay.Record {
	value, _ := l.records.Load(at)
	rec, _ := value.(*delay.Record)
	return rec
}

const secret = "card"

func (l *fakeLog) produce(n, size int, due func(i int) int64) {
	l.NoteBatch(n)
	for i := range n {
		rec := &delay.Record{Offset: l.next, Timestamp: due(i), Key: fmt.Append(nil, secret, l.f.r.Uint64()), Value: make([]byte, size)}
		l.next++
		l.records.Store(rec.Offset, rec)
		l.pending = append(l.pending, bucket.Wanted{Due: rec.Timestamp, Offset: rec.Offset})
		l.Add(rec, rec.Timestamp)
	}
	slices.SortFunc(l.pending, func(a, b bucket.Wanted) int { return compareKeys(keyOf(a), keyOf(b)) })
}

func (l *fakeLog) scatter(n int, from int64) {
	l.produce(n, 200, func(int) int64 { return from + l.f.r.Int64N(1000) })
	l.FillFrom(0)
	synctest.Wait()
}

// deliver looks up and ends the n records that are due first, and returns how many the cache had.
func (l *fakeLog) deliver(n int) (hits int) {
	n = min(n, len(l.pending))
	wanted := slices.SortedFunc(slices.Values(l.pending[:n]), func(a, b bucket.Wanted) int { return int(a.Offset - b.Offset) })
	l.pending = l.pending[n:]
	next := map[int64]int64{} // by due time
	if lookup := l.Find(wanted); lookup != nil {
		lookup.Read(l.f.t.Context(), time.Second, func(records []delay.Record, release func()) {
			defer release()
			for _, rec := range records {
				_, asked := search(wanted, rec.Offset)
				require.True(l.f.t, asked && reflect.DeepEqual(l.record(rec.Offset), &rec), "offset %d is wrong", rec.Offset)
				require.GreaterOrEqual(l.f.t, rec.Offset, next[rec.Timestamp], "out of order, or twice")
				next[rec.Timestamp] = rec.Offset + 1
				hits++
			}
		})
	}
	for _, w := range wanted {
		l.Remove(keyOf(w))
	}
	return hits
}

func (l *fakeLog) deliverAll(each int) (hits int) {
	for len(l.pending) > 0 {
		hits += l.deliver(each)
		after(time.Second)
	}
	return hits
}

func (f *fixture) requireEmpty() {
	f.t.Helper()
	after(time.Minute)
	require.Zero(f.t, f.Used())
	require.Zero(f.t, f.indexBytes)
	require.Zero(f.t, f.disk.Stats().Open)
}

func TestScatteredRecordsAreFetchedOnce(t *testing.T) {
	withCache(t, 8<<20, func(t *testing.T, f *fixture) {
		l := f.open()
		l.scatter(5000, 1)
		require.False(t, bytes.Contains(f.disk.Contents(), []byte(secret)))
		require.Equal(t, 2500, l.deliver(2500))
		after(time.Minute)
		st := f.disk.Stats()
		require.InEpsilon(t, st.Written/2, st.Discarded, 0.2, "space returns as records end")
		require.Equal(t, 2500, l.deliverAll(500))
		require.EqualValues(t, 5000, l.fetched.Load())
		require.Less(t, f.disk.Stats().Read, st.Written*3/2)
		require.Zero(t, f.warnings.Len())
		f.requireEmpty()
	})
}

func TestOnlyRecordsOutOfDueOrderAreWritten(t *testing.T) {
	for name, c := range map[string]struct {
		due     func(i int) int64
		written bool
	}{
		"one delay":            {due: func(i int) int64 { return int64(i) }},
		"one instant":          {due: func(int) int64 { return 7 }},
		"concurrent producers": {due: func(i int) int64 { return int64(i + i*7919%50) }},
		"alternating delays":   {due: func(i int) int64 { return int64(i + i%2*100_000) }, written: true},
		"descending":           {due: func(i int) int64 { return int64(9000 - i) }, written: true},
	} {
		t.Run(name, func(t *testing.T) {
			withCache(t, 8<<20, func(t *testing.T, f *fixture) {
				l := f.open()
				l.produce(3000, 200, c.due)
				l.FillFrom(math.MaxInt64)
				synctest.Wait()
				require.Zero(t, l.fetched.Load(), "all payloads are in memory")
				l.FillFrom(0)
				require.Equal(t, c.written, l.deliverAll(500) > 2500)
				require.Equal(t, c.written, f.disk.Stats().Written > 0)
			})
		})
	}
}

func TestFullCacheKeepsWhatIsDueFirst(t *testing.T) {
	withCache(t, 1<<20, func(t *testing.T, f *fixture) {
		late := f.open()
		late.scatter(10_000, 5000)
		early := f.open()
		early.scatter(3000, 1)
		require.Equal(t, 3000, early.deliverAll(300))
		require.EqualValues(t, 3000, early.fetched.Load())
		require.Greater(t, late.deliverAll(200), 8500, "evicted records are cached again")
		require.Less(t, late.fetched.Load(), int64(40_000))
		require.LessOrEqual(t, f.disk.Stats().Longest, int64(1<<20))
		require.Equal(t, 1, f.warnings.Len())
		require.Contains(t, f.warnings.All()[0].Message, "raise memory.cache_size")
		f.requireEmpty()
	})
}

func TestIndexStaysWithinItsMemory(t *testing.T) {
	withCache(t, 1<<30, func(t *testing.T, f *fixture) {
		f.sizes.index = 8 << 10
		l := f.open()
		for range 20 {
			l.scatter(500, 1)
			require.LessOrEqual(t, f.indexBytes, f.sizes.index)
		}
		require.Equal(t, 1, f.warnings.FilterMessageSnippet("raise memory.budget").Len())
	})
}

func TestDiskFaultWarnsOnceAndEndsByItself(t *testing.T) {
	for _, fault := range []testdisk.Fault{testdisk.Failing, testdisk.Damaging, testdisk.Hanging, testdisk.Slow} {
		for _, before := range []testdisk.Fault{testdisk.Healthy, fault} {
			t.Run(fmt.Sprint(before, " then ", fault), func(t *testing.T) {
				withCache(t, 8<<20, func(t *testing.T, f *fixture) {
					l := f.open()
					f.disk.Set(before)
					l.scatter(3000, 1)
					f.disk.Set(fault)
					for range 10 {
						began := time.Now()
						require.Less(t, l.deliver(100), 100)
						require.Less(t, time.Since(began), 2500*time.Millisecond)
						after(5 * time.Second)
					}
					require.LessOrEqual(t, l.fetched.Load(), int64(2*3000))
					f.disk.Set(testdisk.Healthy)
					after(maxBackoff + minBackoff)
					for range 18 {
						l.deliver(100)
					}
					require.Greater(t, l.deliver(200), 190)
					require.Equal(t, 1, f.warnings.Len())
					f.requireEmpty()
				})
			})
		}
	}
}

func TestCloseDoesNotWaitForHangingDisk(t *testing.T) {
	withCache(t, 8<<20, func(t *testing.T, f *fixture) {
		f.disk.Set(testdisk.Hanging)
		l := f.open()
		l.scatter(1000, 1)
		began := time.Now()
		l.Close()
		f.Close()
		require.Equal(t, closeTimeout, time.Since(began))
	})
}

func TestUnreadablePartitionDelaysNoOther(t *testing.T) {
	withCache(t, 8<<20, func(t *testing.T, f *fixture) {
		logs := []*fakeLog{f.open(), f.open(), f.open()}
		for i, l := range logs {
			l.down.Store(i < fillers)
			l.scatter(1000, 1)
		}
		require.Equal(t, 1000, logs[2].deliver(1000))
		logs[0].down.Store(false)
		after(2 * minBackoff)
		require.Equal(t, 1000, logs[0].deliver(1000))
		require.Zero(t, f.warnings.Len())
	})
}

// Whatever happens, a lookup returns only the log's current records, and all space returns.
func TestCacheUnderRandomOperations(t *testing.T) {
	for seed := range testseed.Range(t, 12) {
		size := []int64{64 << 10, 512 << 10, 8 << 20}[seed%3]
		withCache(t, size, func(t *testing.T, f *fixture) {
			f.r = rand.New(rand.NewPCG(seed, 3))
			logs := []*fakeLog{f.open(), f.open(), f.open()}
			hits := 0
			for range 300 {
				hits += logs[f.r.IntN(len(logs))].randomOperation(seed%2 == 0)
			}
			f.disk.Set(testdisk.Healthy)
			for _, l := range logs {
				hits += l.deliverAll(300)
			}
			require.Positive(t, hits, "seed %d", seed)
			require.LessOrEqual(t, f.disk.Stats().Longest, size)
			if seed%2 != 0 {
				require.Zero(t, f.warnings.FilterMessageSnippet("has failed").Len(), "the disk was healthy")
			}
			f.requireEmpty()
		})
	}
}

func (l *fakeLog) randomOperation(faults bool) (hits int) {
	r := l.f.r
	switch op := r.IntN(40); {
	case op < 12:
		size := []int{0, 200, 200, 2500, 4030, 20_000}[r.IntN(6)]
		l.next += r.Int64N(2) * r.Int64N(2*maxSectionOffsets) * r.Int64N(2)
		first := l.next
		l.produce(r.IntN(200_000/(size+400)), size, func(int) int64 { return r.Int64N(300) })
		if r.IntN(2) == 0 {
			l.endBatch(first)
		}
		l.FillFrom(r.Int64N(400))
	case op < 26:
		return l.deliver(r.IntN(100))
	case op < 30: // Cancels.
		l.pending = slices.DeleteFunc(l.pending, func(w bucket.Wanted) bool {
			cancelled := r.IntN(8) == 0
			if cancelled {
				l.Remove(keyOf(w))
			}
			return cancelled
		})
	case op < 31: // A truncation, after which other records get the same offsets.
		l.Reset()
		l.pending = nil
		l.next = 0
	case op < 35 && faults:
		l.f.disk.SetRandom(r)
	case op < 36:
		l.f.disk.SetSpace(r.Int64N(2<<20), 2<<20)
	default:
		after(time.Duration(1+r.IntN(20_000)) * time.Millisecond)
	}
	return 0
}

func FuzzRecordRoundTrip(f *testing.F) {
	f.Add(int64(-1), []byte{}, []byte("v"), uint8(0))
	f.Add(int64(7), []byte("k"), []byte{}, uint8(7))
	f.Fuzz(func(t *testing.T, n int64, key, value []byte, flags uint8) {
		rec := delay.Record{Offset: n + 1, Timestamp: n, AppendTime: flags&1 != 0, Headers: []delay.Header{{Key: key}, {Key: key, Value: value}}}
		if flags&2 != 0 {
			rec.Key = key
		}
		if flags&4 != 0 {
			rec.Value = value
		}
		stored := appendRecord(nil, &rec)
		require.Len(t, stored, storedSize(&rec))
		decoded, _ := decodeRecord(firstRecord(append(stored, 1, 2, 3)), nil)
		require.Equal(t, rec, decoded)
	})
}
