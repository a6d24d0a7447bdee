package diskcache

import (
	"bytes"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/delay"
	"delay-scheduler/internal/testing/testdisk"
)

// endBatch lends the records from an offset on to FillFromBatch, and spoils them afterwards.
func (l *fakeLog) endBatch(first int64) {
	var lent []delay.Record
	for at := first; at < l.next; at++ {
		rec := *l.record(at)
		rec.Key = bytes.Clone(rec.Key)
		lent = append(lent, rec)
	}
	l.FillFromBatch(lent)
	for _, rec := range lent {
		clear(rec.Key)
	}
}

// readBacklog adds scattered records in batches, like a reader for which sending waits.
func (l *fakeLog) readBacklog(batches, each int) {
	for range batches {
		first := l.next
		l.produce(each, 200, func(int) int64 { return 1 + l.f.r.Int64N(1000) })
		l.endBatch(first)
		l.FillFrom(0)
	}
	synctest.Wait()
}

func TestBatchesAreNotFetchedAgain(t *testing.T) {
	for name, each := range map[string]int{"smaller than a run": 200, "a little larger": 250, "of many runs": 2000} {
		t.Run(name, func(t *testing.T) {
			withCache(t, 8<<20, func(t *testing.T, f *fixture) {
				l := f.open()
				l.readBacklog(4000/each, each)
				require.False(t, bytes.Contains(f.disk.Contents(), []byte(secret)))
				require.Equal(t, 4000, l.deliverAll(500))
				require.Zero(t, l.fetched.Load())
				f.requireEmpty()
			})
		})
	}
}

func TestTinyBatchesWasteNoPages(t *testing.T) {
	withCache(t, 8<<20, func(t *testing.T, f *fixture) {
		l := f.open()
		l.readBacklog(1000, 2)
		require.Equal(t, 2000, l.deliverAll(500))
		require.Less(t, f.disk.Stats().Written, int64(2000*300))
	})
}

func TestBatchesInDueOrderAreNotWritten(t *testing.T) {
	withCache(t, 8<<20, func(t *testing.T, f *fixture) {
		l := f.open()
		for range 10 {
			first := l.next
			l.produce(200, 200, func(i int) int64 { return first + int64(i) })
			l.endBatch(first)
		}
		synctest.Wait()
		require.Zero(t, f.disk.Stats().Written)
	})
}

func TestFaultyDiskHardlyDelaysBatchesAndIsFilledLater(t *testing.T) {
	for _, fault := range []testdisk.Fault{testdisk.Failing, testdisk.Full, testdisk.Hanging, testdisk.Slow} {
		t.Run(string(fault), func(t *testing.T) {
			withCache(t, 8<<20, func(t *testing.T, f *fixture) {
				l := f.open()
				f.disk.Set(fault)
				began := time.Now()
				l.readBacklog(20, 200)
				require.LessOrEqual(t, time.Since(began), copyTimeout)
				f.disk.Set(testdisk.Healthy)
				after(2 * minBackoff)
				require.Equal(t, 4000, l.deliverAll(500))
				f.requireEmpty()
			})
		})
	}
}

func TestRecordsThatEndWhileTheirBatchIsWrittenLeaveNothing(t *testing.T) {
	for name, end := range map[string]func(l *fakeLog){
		"reset": func(l *fakeLog) {
			l.Reset()
			l.next = 0 // Other records get the same offsets.
		},
		"cancelled": func(l *fakeLog) {
			for _, w := range l.pending {
				l.Remove(keyOf(w))
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			withCache(t, 8<<20, func(t *testing.T, f *fixture) {
				l := f.open()
				f.disk.Set(testdisk.Hanging)
				l.readBacklog(5, 200)
				end(l)
				l.pending = nil
				l.readBacklog(5, 200)
				f.disk.Set(testdisk.Healthy)
				synctest.Wait()
				require.Equal(t, 1000, l.deliverAll(200))
				f.requireEmpty()
			})
		})
	}
}
