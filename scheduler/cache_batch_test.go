package scheduler

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/delay"
	"delay-scheduler/internal/testing/testdisk"
)

const outageRecords = 4000

// withOutageBeingCached runs a test when a third of a scattered, overdue backlog beyond memory has been read.
func withOutageBeingCached(t *testing.T, test func(t *testing.T, w *harness, writtenAt time.Time)) {
	t.Helper()
	withHarness(t, func(t *testing.T, w *harness) {
		w.limit = small
		w.useCache(8<<20, 256<<10)
		w.startInDueOrder(false)
		w.stopCleanly()
		writtenAt := time.Now()
		w.topic.fetchSize = 200
		w.addScatteredFrom(0, writtenAt, "first")
		w.after(10 * time.Minute)
		w.start()
		w.after(7 * ordersFetch)
		require.Empty(t, w.out.all())
		require.Positive(t, w.s.cache.Used())
		test(t, w, writtenAt)
	})
}

// addScatteredFrom fills the log up to outageRecords. An offset always gets the same headers, so only the value tells records apart.
func (w *harness) addScatteredFrom(first uint64, writtenAt time.Time, value string) {
	for at := first; at < outageRecords; at++ {
		wait := time.Duration(rand.New(rand.NewPCG(at, 1)).IntN(60_000)) * time.Millisecond
		w.topic.putEdited(writtenAt.UnixMilli(), func(r *delay.Record) {
			r.Headers = delayHeaders("a", wait)
			r.Value = fmt.Appendf(nil, "%s %150d", value, at)
		})
	}
}

func (w *harness) requireLogSentInDueOrder(n int) {
	w.t.Helper()
	w.after(time.Minute)
	w.requireSentInDueOrder(n)
	for _, s := range w.out.all() {
		require.Equal(w.t, w.topic.record(s.offset).Value, s.message.Record().Value)
	}
	require.Zero(w.t, w.s.parts.Budget.Used())
	require.Zero(w.t, w.cache.disk.Stats().Open)
}

func TestOutageIsCachedFromTheReadersOwnRead(t *testing.T) {
	withOutageBeingCached(t, func(t *testing.T, w *harness, _ time.Time) {
		require.True(t, w.topic.last.bulk.Load())
		w.requireLogSentInDueOrder(outageRecords)
		require.Less(t, w.recalled(), outageRecords/4, "only what was read before the memory was full is read again")
		require.False(t, w.topic.last.bulk.Load(), "the reader would outrun the sender")
	})
}

func TestOutageKeepsDueOrderIfDiskFailsWhileItIsRead(t *testing.T) {
	slow(t)
	for _, fault := range []testdisk.Fault{testdisk.Failing, testdisk.Full, testdisk.Damaging, testdisk.Dropping, testdisk.Hanging, testdisk.Slow} {
		t.Run(string(fault), func(t *testing.T) {
			withOutageBeingCached(t, func(t *testing.T, w *harness, _ time.Time) {
				w.cache.disk.Set(fault)
				w.after(15 * ordersFetch)
				require.EqualValues(t, outageRecords, w.topic.streamed.Load(), "the reader does not wait for the disk")
				w.after(time.Minute)
				require.Len(t, w.out.all(), outageRecords)
				w.cache.disk.Set(testdisk.Healthy)
				w.requireLogSentInDueOrder(outageRecords)
			})
		})
	}
}

func TestTruncatedRecordsAreNotSentFromTheCache(t *testing.T) {
	withOutageBeingCached(t, func(_ *testing.T, w *harness, writtenAt time.Time) {
		w.topic.truncate(500)
		w.addScatteredFrom(500, writtenAt, "second")
		w.requireLogSentInDueOrder(outageRecords)
	})
}

func TestCancelledRecordsAreNotSentFromTheCache(t *testing.T) {
	withOutageBeingCached(t, func(t *testing.T, w *harness, _ time.Time) {
		var cancelled []int64
		for at := int64(0); at < outageRecords; at += 10 {
			cancelled = append(cancelled, at)
		}
		w.control(cancelled...)
		w.crash() // The next owner's read ends behind the cancels.
		w.start()
		w.requireLogSentInDueOrder(outageRecords - len(cancelled))
		for _, at := range w.out.offsets() {
			require.NotZero(t, at%10)
		}
	})
}

func TestOutageThatIsBeingCachedSurvivesRebalance(t *testing.T) {
	for name, rebalance := range map[string]func(w *harness){
		"kept": func(w *harness) { w.s.Release(w.t.Context()) },
		"lost": (*harness).lose,
	} {
		t.Run(name, func(t *testing.T) {
			withOutageBeingCached(t, func(_ *testing.T, w *harness, _ time.Time) {
				w.cache.disk.Set(testdisk.Slow) // Runs are being written meanwhile.
				w.after(2 * ordersFetch)
				rebalance(w)
				w.regain()
				w.cache.disk.Set(testdisk.Healthy)
				w.requireLogSentInDueOrder(outageRecords)
			})
		})
	}
}
