package scheduler

import (
	"context"
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/internal/kafkaio"
	"delay-scheduler/internal/testing/testseed"
)

// stopping begins a graceful stop. The channel is closed when Drain returns.
func (w *harness) stopping(within time.Duration) <-chan struct{} {
	drained := make(chan struct{})
	ctx, cancel := context.WithTimeout(w.t.Context(), within)
	go func() {
		defer close(drained)
		defer cancel()
		w.s.Drain(ctx)
	}()
	synctest.Wait()
	return drained
}

// rebalanceGroup runs a rebalance that waits up to within for records in flight. mine says whether we keep the
// partition.
func (w *harness) rebalanceGroup(within time.Duration, mine bool) {
	ctx, cancel := context.WithTimeout(w.t.Context(), within)
	defer cancel()
	w.s.Release(ctx)
	w.s.Quiesce(w.t.Context())
	var claims []kafkaio.Claim
	next := w.group.next()
	if mine {
		claims = []kafkaio.Claim{w.group.claim()}
	}
	w.s.Assign(next, claims)
}

// restarted restarts the scheduler, and returns the number of deliveries before and after.
func (w *harness) restarted() (before, after int) {
	before = len(w.out.all())
	w.crash()
	w.out.set(func() { w.out.ack = time.Millisecond })
	w.start()
	w.after(30 * time.Second)
	return before, len(w.out.all())
}

func TestRebalanceDoesNotCutShutdownShort(t *testing.T) {
	withHarness(t, func(t *testing.T, w *harness) {
		for range 100 {
			w.topic.add("a", time.Second)
		}
		w.out.ack = 8 * time.Second
		w.start()
		w.after(1500 * time.Millisecond)
		began := time.Now()
		drained := w.stopping(30 * time.Second)
		w.rebalanceGroup(time.Second, true)
		<-drained
		require.Less(t, time.Since(began), 9*time.Second, "awaited longer than was needed")
		before, after := w.restarted()
		require.Equal(t, 100, before)
		require.Equal(t, 100, after, "what the stop had to await was sent again")
	})
}

func TestStopDuringRebalanceAwaitsInFlight(t *testing.T) {
	withHarness(t, func(t *testing.T, w *harness) {
		for range 100 {
			w.topic.add("a", time.Second)
		}
		w.out.ack = 8 * time.Second
		w.start()
		w.after(1500 * time.Millisecond)
		over := make(chan struct{})
		go func() {
			defer close(over)
			w.rebalanceGroup(3*time.Second, true)
		}()
		synctest.Wait()
		drained := w.stopping(30 * time.Second)
		<-over
		<-drained
		before, after := w.restarted()
		require.Equal(t, 100, before)
		require.Equal(t, 100, after)
	})
}

func TestStopDoesNotWaitForRevokedPartition(t *testing.T) {
	withHarness(t, func(t *testing.T, w *harness) {
		w.topic.add("a", time.Second)
		w.out.silent = true
		w.start()
		w.after(1500 * time.Millisecond)
		began := time.Now()
		drained := w.stopping(time.Hour)
		w.rebalanceGroup(time.Second, false)
		<-drained
		require.Less(t, time.Since(began), 10*time.Second)
	})
}

// A stop may wait as long as the slowest target takes, and the process may be killed before it ends.
func TestCommitsContinueDuringStop(t *testing.T) {
	withHarness(t, func(t *testing.T, w *harness) {
		for range 100 {
			w.topic.add("a", time.Second)
		}
		w.topic.add("b", time.Second)
		w.out.ack, w.out.slow["b"] = 3*time.Second, time.Hour
		w.start()
		w.after(1500 * time.Millisecond)
		w.stopping(time.Minute)
		w.after(10 * time.Second)
		delete(w.out.slow, "b")
		before, after := w.restarted()
		require.Equal(t, 101, before)
		require.Equal(t, 101, after)
		require.Equal(t, 1, w.valueOf(w.s.metrics.leftOut), "only b's was not known to be done")
	})
}

func TestStopsDuringRebalancesCauseNoDuplicates(t *testing.T) {
	r := rand.New(rand.NewPCG(testseed.Get(t), 0))
	for range 40 {
		withHarness(t, func(t *testing.T, w *harness) {
			some := func(most time.Duration) time.Duration { return time.Duration(r.Int64N(int64(most))) }
			for range 300 {
				w.topic.add("a", some(10*time.Second))
			}
			w.out.ack = some(5 * time.Second)
			w.start()
			w.after(some(10 * time.Second))
			drained := (<-chan struct{})(nil)
			for n, stop := 0, r.IntN(3); n < 3; n++ {
				if n == stop {
					drained = w.stopping(time.Minute)
				}
				w.after(some(2 * time.Second))
				w.rebalanceGroup(some(10*time.Second), true)
			}
			<-drained
			_, after := w.restarted()
			require.Equal(t, 300, after, "lost or sent twice")
			w.noneEarly()
		})
	}
}
