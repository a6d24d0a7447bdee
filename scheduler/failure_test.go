package scheduler

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"delay-scheduler/internal/kafkaio"

	"github.com/stretchr/testify/require"
)

func TestFailingTargetBlocksNoOther(t *testing.T) {
	withHarness(t, func(t *testing.T, w *harness) {
		w.out.refuse["parked"] = true
		w.out.slow["slow"] = 3 * time.Second
		for range 5000 {
			w.topic.add("parked", time.Second)
			w.topic.add("slow", time.Second)
			w.topic.add("well", time.Second)
		}
		w.start()
		w.after(1500 * time.Millisecond)
		count := map[string]int{}
		for _, s := range w.out.all() {
			count[s.target]++
		}
		require.Equal(t, 5000, count["well"])
		require.Zero(t, count["parked"])
		w.out.set(func() { w.out.refuse["parked"] = false })
		w.after(10 * time.Second)
		require.Equal(t, 15000, len(w.out.all()))
	})
}

func TestRecordsThatForwarderHandsBackUnsentAreResubmitted(t *testing.T) {
	withHarness(t, func(t *testing.T, w *harness) {
		w.out.bounce["a"] = 3
		for range 5000 {
			w.topic.add("a", time.Second)
		}
		w.start()
		w.after(10 * time.Second)
		require.Equal(t, 5000, len(w.out.all()))
	})
}

func TestBacklogBarelyDelaysOtherTarget(t *testing.T) {
	slow(t)
	withHarness(t, func(t *testing.T, w *harness) {
		w.out.refuse["parked"] = true
		at := time.Now().Add(5 * time.Second).UnixMilli()
		for range 60_000 { // far more than the limit of ready records
			w.topic.addDue("parked", at)
		}
		w.topic.addDue("well", at)
		w.start()
		w.after(6 * time.Second)
		require.Equal(t, 1, len(w.out.all()), "the other target's record waits behind the backlog")
		require.Less(t, w.out.all()[0].at.UnixMilli()-at, int64(200))
		w.out.set(func() { w.out.refuse["parked"] = false })
		w.after(10 * time.Second)
		require.Equal(t, 60_001, len(w.out.all()))
	})
}

func TestMalformedRecordIsDeadLettered(t *testing.T) {
	withHarness(t, func(t *testing.T, w *harness) {
		w.topic.put(header("target-topic", "a"), header("delay-ms", "soon"))
		w.topic.put()
		w.topic.add("a", time.Second)
		w.start()
		w.after(2 * time.Second)
		require.Equal(t, 3, len(w.out.all()))
		require.Equal(t, "dlq", w.out.all()[0].target)
		o, _, _ := w.group.committed()
		require.EqualValues(t, 3, o)
	})
}

func TestMissingDLQKeepsRecordPending(t *testing.T) {
	withHarness(t, func(t *testing.T, w *harness) {
		w.out.refuse["dlq"] = true
		w.topic.put(header("target-topic", "a"), header("delay-ms", "soon"))
		w.topic.add("a", time.Second)
		w.start()
		w.after(5 * time.Second)
		require.Equal(t, 1, len(w.out.all()))
		o, _, _ := w.group.committed()
		require.Zero(t, o)
		w.out.set(func() { w.out.refuse["dlq"] = false })
		w.after(3 * time.Second)
		require.Equal(t, 2, len(w.out.all()))
	})
}

func TestCommitAdvancesPastOffsetGaps(t *testing.T) {
	withHarness(t, func(t *testing.T, w *harness) {
		w.topic.skip(10)
		w.topic.add("a", time.Second)
		w.topic.skip(5) // markers at the end
		w.start()
		w.after(5 * time.Second)
		o, _, _ := w.group.committed()
		require.EqualValues(t, 16, o)
	})
}

func TestTruncatedLogIsReadAgain(t *testing.T) {
	withHarness(t, func(t *testing.T, w *harness) {
		for i := range 100 {
			w.topic.add("a", time.Duration(i%2)*time.Hour+time.Second) // every second record is due soon
		}
		w.start()
		w.after(5 * time.Second)
		require.Equal(t, 50, len(w.out.all()))
		w.topic.truncate(60)
		w.after(time.Second)
		for range 30 {
			w.topic.add("b", time.Second) // offsets 60 to 89, which were done or pending before the truncation
		}
		w.after(5 * time.Second)
		require.Equal(t, 80, len(w.out.all()), "a new record was taken for an old one")
		w.after(2 * time.Hour)
		require.Equal(t, 110, len(w.out.all()))
		o, _, _ := w.group.committed()
		require.EqualValues(t, 90, o)
		require.Zero(t, w.s.parts.Budget.Used())
	})
}

// After a truncation or an offset mismatch, records in flight must be answered before the log is read again. Otherwise
// they would be sent twice.
func TestTruncatedLogIsRereadOnlyAfterSendsAreAcknowledged(t *testing.T) {
	withHarness(t, func(t *testing.T, w *harness) {
		w.out.slow["a"] = 3 * time.Second
		for i := range 100 {
			w.topic.add("a", time.Duration(i%2)*time.Hour+time.Second)
		}
		w.start()
		w.after(2 * time.Second)
		require.Equal(t, 50, len(w.out.all()), "they are in flight")
		w.topic.truncate(60)
		w.after(2 * time.Hour)
		w.topic.add("a", time.Second)
		w.after(5 * time.Second)
		offsets := map[int64]int{}
		for _, s := range w.out.all() {
			offsets[s.offset]++
		}
		require.Equal(t, 2, offsets[60], "another record under that offset")
		for o := range int64(60) {
			require.Equal(t, 1, offsets[o], "offset %d", o)
		}
	})
}

func TestReadingPausesWhenMemoryBudgetIsFull(t *testing.T) {
	slow(t)
	withHarness(t, func(t *testing.T, w *harness) {
		w.limit = 64 << 10 // the index alone takes more
		w.scatter(20_000, 5*time.Second, 30*time.Second)
		w.start()
		w.after(2 * time.Second)
		require.LessOrEqual(t, w.s.parts.Budget.Used(), w.limit)
		require.Contains(t, fmt.Sprint(w.s.Troubles()), degradedBudget)
		w.after(40 * time.Second)
		require.Equal(t, 20000, len(w.out.all()))
		require.Empty(t, w.s.Troubles())
		require.Zero(t, w.s.parts.Budget.Used())
		w.noneEarly()
	})
}

// A topic full of records that are due in days must not keep those of another from being read.
func TestLargeBacklogLeavesMemoryForOtherTopic(t *testing.T) {
	withHarness(t, func(t *testing.T, w *harness) {
		w.limit = 512 << 10
		w.beside = newFakeTopic()
		w.scatter(60_000, 24*time.Hour, 48*time.Hour)
		w.start()
		claims := []kafkaio.Claim{{Topic: "b-delay", TopicID: [16]byte{2}, Committed: -1}}
		for n := range int32(4) {
			claims = append(claims, kafkaio.Claim{Topic: "a-delay", Partition: n, TopicID: [16]byte{1}, Committed: -1})
		}
		w.s.Assign(w.group.next(), claims)
		w.after(10 * time.Second)
		require.True(t, w.degraded(degradedBudget))
		for range 100 {
			w.beside.add("b", time.Second)
			w.after(100 * time.Millisecond)
		}
		w.after(time.Second)
		require.Len(t, w.out.all(), 100)
		for offset, ms := range w.lateness() {
			require.LessOrEqual(t, ms, int64(100), "offset %d waited for another partition's records", offset)
		}
		require.LessOrEqual(t, w.s.parts.Budget.Used(), w.limit)
	})
}

func TestDeletedSourceTopicDegradesHealthAndReportsLoss(t *testing.T) {
	withHarness(t, func(t *testing.T, w *harness) {
		w.topic.add("a", time.Hour)
		w.start()
		w.group.mu.Lock()
		w.group.fail = func(kafkaio.Commit) error { return kafkaio.ErrGone }
		w.group.mu.Unlock()
		w.after(10 * time.Second)
		require.Contains(t, fmt.Sprint(w.s.Troubles()), degradedGone)
		w.s.Quiesce(w.t.Context())
		w.s.Assign(w.group.next(), nil)
		require.False(t, w.degraded(degradedGone))
		require.True(t, w.degraded(degradedGoneRecords))
		w.after(lossReportedFor)
		require.Empty(t, w.s.Troubles())
	})
}

func TestCommitMetadataShrinksIfBrokerRejectsItsSize(t *testing.T) {
	withHarness(t, func(t *testing.T, w *harness) {
		w.out.refuse["b"] = true
		for range 2000 {
			w.topic.add("a", time.Second)
			w.topic.add("b", time.Second)
		}
		w.start()
		w.group.mu.Lock()
		w.group.fail = func(c kafkaio.Commit) error {
			if len(c.Metadata) > 100 {
				return kafkaio.ErrMetadataTooLarge
			}
			return nil
		}
		w.group.mu.Unlock()
		w.after(10 * time.Second)
		_, m, n := w.group.committed()
		require.NotZero(t, n)
		require.LessOrEqual(t, len(m), 100)
	})
}

func TestFailedCommitsAreReportedAsDegraded(t *testing.T) {
	withHarness(t, func(t *testing.T, w *harness) {
		w.start()
		w.topic.add("a", time.Second)
		w.group.mu.Lock()
		w.group.fail = func(kafkaio.Commit) error { return errors.New("no") }
		w.group.mu.Unlock()
		w.after(20 * time.Second)
		require.Contains(t, fmt.Sprint(w.s.Troubles()), DegradedCommit)
	})
}

func TestHangingTransactionOnSourceTopicDegradesHealth(t *testing.T) {
	withHarness(t, func(t *testing.T, w *harness) {
		w.start()
		w.topic.notify(kafkaio.Batch{Hanging: &kafkaio.Transaction{Offset: 7, ProducerID: 4711, Open: time.Minute}})
		w.after(time.Second)
		require.Equal(t, degradedHanging, w.s.Troubles()[0].Reason)
		require.Contains(t, w.s.Troubles()[0].Detail, "producer id 4711")
		w.topic.notify(kafkaio.Batch{})
		w.after(time.Second)
		require.Empty(t, w.s.Troubles())
	})
}
