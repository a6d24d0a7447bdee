package scheduler

import (
	"math/rand/v2"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/delay"
	"delay-scheduler/internal/kafkaio"
	"delay-scheduler/internal/offset"
)

// withSlowBacklog checks that an overdue backlog is sent exactly once, although only a few of its records fit in each commit.
func withSlowBacklog(t *testing.T, n int, prepare func(*harness)) {
	t.Helper()
	slow(t)
	withHarness(t, func(t *testing.T, w *harness) {
		w.in2003()
		w.exactlyOnce, w.out.ordered, w.metadataLimit, w.out.batchSize = true, true, offset.MinProgressLimit, 500
		w.group.transact(func(int) txnOutcome { return txnOutcome{decided: 900 * time.Millisecond} })
		w.topic.appendWith(appendOutcome{lands: 20 * time.Millisecond})
		prepare(w)
		w.topic.add("b", 9*time.Minute) // Keeps the next record above the watermark, so that the backlog is out of due order.
		w.topic.add("a", time.Second)
		w.start()
		w.after(5 * time.Second)
		w.group.refuse(kafkaio.ErrUnavailable) // Let the lease expire, so that all records are read before any is sent.
		w.after(10 * time.Second)
		w.addOverdue(n)
		w.after(time.Second)
		w.group.refuse(nil)
		for range 300 {
			w.after(5 * time.Second)
			committed, _, _ := w.group.committed()
			require.GreaterOrEqual(t, committed, w.topic.logStart(), "Kafka has deleted pending records")
		}
		sent := w.firstOffsets("a")
		slices.Sort(sent)
		require.Equal(t, []int{n + 1, n + 1}, []int{len(sent), len(slices.Compact(sent))}, "sent, and distinct")
	})
}

// addOverdue appends records that were due in the last hour, in random order.
func (w *harness) addOverdue(n int) {
	r := rand.New(rand.NewPCG(1, 1))
	for range n {
		due := nowMilli() - 60_000 - r.Int64N(3_000_000)
		w.topic.putEdited(nowMilli(), func(rec *delay.Record) {
			rec.Headers = []delay.Header{header("target-topic", "a"), header("deliver-at", strconv.FormatInt(due, 10))}
		})
	}
}

func TestFullCommitDoesNotStopCarry(t *testing.T) {
	t.Run("within the budget", func(t *testing.T) {
		withSlowBacklog(t, 12_000, func(w *harness) { w.carrying(time.Minute) })
	})
	t.Run("after a failed append", func(t *testing.T) {
		appends := 0
		withSlowBacklog(t, 12_000, func(w *harness) {
			w.carrying(time.Minute)
			w.topic.appends.script = func() appendOutcome {
				if appends++; appends == 2 {
					return appendOutcome{err: errAppendTimeout}
				}
				return appendOutcome{lands: 20 * time.Millisecond}
			}
		})
		require.Greater(t, appends, 2)
	})
	t.Run("beyond the budget", func(t *testing.T) {
		withSlowBacklog(t, 6000, func(w *harness) {
			w.limit = small / 2
			w.carrying(time.Minute)
		})
	})
}

func TestFullCommitDrainsWhileCarryFails(t *testing.T) {
	withSlowBacklog(t, 3000, func(w *harness) {
		w.limit = small / 2
		w.source.Carry, w.retention = true, time.Minute // The topic deletes nothing.
		w.topic.appendWith(appendOutcome{err: kafkaio.ErrCopyRefused})
	})
}
