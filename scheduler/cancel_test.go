package scheduler

import (
	"errors"
	"math/rand/v2"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/delay"
	"delay-scheduler/internal/offset"
)

func delayHeaders(target string, wait time.Duration) []delay.Header {
	return []delay.Header{header("target-topic", target), header("delay-ms", strconv.FormatInt(wait.Milliseconds(), 10))}
}

func (f *fakeTopic) addNamed(name, target string, wait time.Duration) int64 {
	return f.put(append(delayHeaders(target, wait), header("delay-name", name))...)
}

func (f *fakeTopic) cancel(name string) int64 { return f.put(header("delay-cancel", name)) }

// control appends a control record as the pending command does.
func (w *harness) control(offsets ...int64) int64 {
	return w.putControl(delay.Control{Topic: "a-delay", TopicID: w.group.topicID.String(), Offsets: offsets})
}

func (w *harness) putControl(c delay.Control) int64 {
	out := c.Record()
	return w.topic.putEdited(time.Now().UnixMilli(), func(r *delay.Record) { r.Key, r.Value, r.Headers = nil, out.Value, out.Headers })
}

// receipt returns the first n outcomes of a control record, or nil if the commit has none.
func (w *harness) receipt(control int64, n int) (outcomes []offset.Outcome) {
	at, metadata, _ := w.group.committed()
	set, err := offset.Decode(metadata, w.group.topicID, at)
	if err != nil {
		return nil
	}
	if r, ok := set.Receipt(control); ok {
		for i := range n {
			outcomes = append(outcomes, r.Outcome(i))
		}
	}
	return outcomes
}

func (w *harness) commitVersion() int {
	_, metadata, _ := w.group.committed()
	return offset.Version(metadata)
}

func (w *harness) degradedDetail(reason string) string {
	for _, t := range w.s.Troubles() {
		if t.Reason == reason {
			return t.Detail
		}
	}
	return ""
}

func TestRecordCancelledOrReplacedByDelayNameIsNotSent(t *testing.T) {
	withHarness(t, func(t *testing.T, w *harness) {
		w.start()
		w.topic.cancel("unpaid") // It precedes its record, so it matches nothing.
		w.topic.addNamed("paid", "a", time.Hour)
		unpaid := w.topic.addNamed("unpaid", "a", time.Minute)
		w.topic.addNamed("moved", "a", time.Second)
		moved := w.topic.addNamed("moved", "b", 2*time.Minute)
		w.topic.cancel("paid")
		w.topic.cancel("paid")
		w.after(3 * time.Minute)

		require.Equal(t, []int64{unpaid, moved}, w.offsets())
		require.Equal(t, map[int64]int64{unpaid: 0, moved: 0}, w.lateness())
		require.Equal(t, map[string]float64{"name": 1, "replacement": 1, "position": 0}, w.metric("cancelled_records_total", "by"))
		require.EqualValues(t, 2, w.counted("delay_scheduler_unmatched_cancels_total"))
		require.EqualValues(t, 7, w.status().Committed, "a cancelled record does not pin the watermark")
		require.Zero(t, w.s.parts.Budget.Used())
		require.Equal(t, 1, w.commitVersion())
	})
}

func TestUnnamedRecordsDoNotWaitForHighWatermark(t *testing.T) {
	withHarness(t, func(t *testing.T, w *harness) {
		w.topic.addNamed("later", "a", time.Hour)
		w.scatter(100, time.Second, time.Minute)
		w.start()
		w.after(2 * time.Minute)
		require.Len(t, w.offsets(), 100)
		w.topic.change(func() { require.Zero(t, w.topic.watermarks) })
	})
}

func TestCancelWrittenDuringDowntimeStopsSend(t *testing.T) {
	withHarness(t, func(t *testing.T, w *harness) {
		w.topic.fetchTime = time.Second
		w.topic.addNamed("paid", "a", time.Second)
		behind := w.topic.add("a", time.Second)
		other := w.topic.add("b", time.Second)
		for range 2000 {
			w.topic.add("b", time.Hour)
		}
		w.topic.cancel("paid")
		w.after(time.Minute)
		w.start()
		w.after(3500 * time.Millisecond)
		require.Equal(t, []int64{other}, w.offsets(), "only the named record's lane waits")
		require.Contains(t, w.degradedDetail(DegradedBarrier), "it is read up to offset 1500 of 2004")

		w.crash() // The last commit must not have marked the waiting records as complete.
		w.start()
		w.after(10 * time.Second)
		require.Equal(t, []int64{other, behind}, w.offsets())
		require.Empty(t, w.s.Troubles())
	})
}

func TestRecordIsNotSentIfOpenTransactionHidesItsCancel(t *testing.T) {
	withHarness(t, func(t *testing.T, w *harness) {
		w.topic.addNamed("paid", "a", time.Second)
		unpaid := w.topic.addNamed("unpaid", "a", time.Second)
		w.topic.skip(1)
		w.topic.openAt = 2
		w.topic.cancel("paid")
		w.start()
		w.after(time.Minute)
		require.Empty(t, w.offsets())
		require.Contains(t, w.degradedDetail(DegradedBarrier), "an open transaction")

		w.topic.change(func() { w.topic.openAt = 0 })
		w.after(time.Second)
		require.Equal(t, []int64{unpaid}, w.offsets())
	})
}

func TestReadBarrierWaitsForHighWatermark(t *testing.T) {
	withHarness(t, func(t *testing.T, w *harness) {
		w.topic.watermarkErr = errors.New("no leader")
		w.topic.addNamed("n", "a", time.Second)
		w.start()
		w.after(10 * time.Second)
		require.Empty(t, w.offsets())
		require.Contains(t, w.degradedDetail(DegradedBarrier), "no leader")
		w.topic.change(func() { w.topic.watermarkErr = nil })
		w.after(barrierBackoff)
		require.Equal(t, []int64{0}, w.offsets())
	})
}

func TestRecordWaitingAtReadBarrierIsSentAfterLogTruncation(t *testing.T) {
	withHarness(t, func(t *testing.T, w *harness) {
		w.topic.addNamed("n", "a", time.Second)
		w.topic.skip(5)
		w.topic.openAt = 1
		w.start()
		w.after(5 * time.Second)
		w.topic.truncate(1)
		w.after(2 * barrierRefresh)
		require.Equal(t, []int64{0}, w.offsets())
	})
}

func TestReadBarrierStillBlocksSendAfterClockIsSetBack(t *testing.T) {
	withHarness(t, func(t *testing.T, w *harness) {
		w.start()
		first := w.topic.addNamed("first", "a", 20*time.Second)
		w.after(20 * time.Second)
		w.clock.stepBy(-10 * time.Second)
		now := w.clock.wall().UnixMilli()
		w.topic.putAt(now, append(delayHeaders("a", 5*time.Second), header("delay-name", "paid"))...)
		w.topic.change(func() { w.topic.openAt = 2 })
		w.topic.cancel("paid")
		w.after(time.Minute)
		require.Equal(t, []int64{first}, w.offsets())
	})
}

func TestReplacedRecordStaysUnsentAfterRestart(t *testing.T) {
	withHarness(t, func(t *testing.T, w *harness) {
		pin := w.topic.add("a", time.Hour)
		w.topic.addNamed("n", "a", time.Minute)
		sooner := w.topic.addNamed("n", "a", time.Second)
		w.start()
		w.after(5 * time.Second)
		w.restart(false)
		w.after(2 * time.Hour)
		require.Equal(t, []int64{sooner, pin}, w.offsets())
	})
}

func TestCancelsApplyAfterMaxDelayIsLowered(t *testing.T) {
	withHarness(t, func(t *testing.T, w *harness) {
		w.topic.fetchTime, w.rules.MaxDelay = time.Second, time.Hour
		w.topic.addNamed("moved", "a", time.Minute)
		w.topic.addNamed("paid", "a", 2*time.Hour)
		w.scatter(1000, time.Second, 2*time.Second)
		tooLate := w.topic.addNamed("moved", "a", 2*time.Hour)
		w.topic.cancel("paid")
		w.start()
		w.after(time.Hour)
		require.Equal(t, []int64{tooLate}, w.sentTo("dlq"))
		require.Len(t, w.sentTo("a"), 1000)
	})
}

func TestInFlightRecordIsCancelledOnlyIfSendFails(t *testing.T) {
	withHarness(t, func(t *testing.T, w *harness) {
		w.out.ack, w.out.bounce["b"] = time.Second, 1
		w.start()
		sent := w.topic.addNamed("sent", "a", 0)
		w.topic.addNamed("returned", "b", 0)
		w.after(time.Millisecond)
		w.topic.cancel("sent")
		w.topic.cancel("returned")
		w.after(time.Minute)
		require.Equal(t, []int64{sent}, w.offsets())
		require.EqualValues(t, 1, w.counted("delay_scheduler_late_cancels_total"))
		require.Zero(t, w.s.parts.Budget.Used())
		w.nothingLeft()
	})
}

func TestCancelledHeldRecordIsNotSent(t *testing.T) {
	withHarness(t, func(t *testing.T, w *harness) {
		w.group.keptFor = time.Minute
		w.topic.addNamed("paid", "a", time.Second)
		unnamed := w.topic.add("a", time.Second)
		unpaid := w.topic.addNamed("unpaid", "a", time.Second)
		w.after(time.Hour)
		w.start()
		w.topic.cancel("paid")
		w.control(unnamed)
		w.after(time.Second)
		require.EqualValues(t, 1, w.held().Records)
		require.True(t, w.decide(0))
		w.after(time.Minute)
		require.Equal(t, []int64{unpaid}, w.offsets())
	})
}

func TestCancelFreesMemoryBeforeDueTime(t *testing.T) {
	for name, budget := range map[string]int64{"near": 64 << 20, "far": 4 * small} {
		t.Run(name, func(t *testing.T) {
			withHarness(t, func(t *testing.T, w *harness) {
				w.limit = budget
				w.start()
				for i := range 10_000 {
					w.topic.addNamed(strconv.Itoa(i), "a", week+time.Duration(i)*time.Second/10)
				}
				w.after(time.Second)
				full := w.status()
				require.Equal(t, name == "far", full.Far > 0)
				for i := range 9_990 {
					w.topic.cancel(strconv.Itoa(i + 10))
				}
				w.after(5 * time.Second)
				require.Equal(t, 10, w.status().Pending)
				require.Less(t, w.status().Bytes, full.Bytes/10)
			})
		})
	}
}

func TestUnmatchedCancelsUseNoMemory(t *testing.T) {
	withHarness(t, func(t *testing.T, w *harness) {
		w.limit = small
		w.topic.addNamed("kept", "a", time.Hour)
		w.start()
		w.after(time.Second)
		before := w.status()
		for i := range 100_000 {
			w.topic.cancel(strconv.Itoa(i))
		}
		w.after(2 * time.Second)
		require.EqualValues(t, 100_000, w.counted("delay_scheduler_unmatched_cancels_total"))
		require.Less(t, w.status().Bytes, before.Bytes+64, "one range")
		require.Less(t, w.status().CommitBytes, before.CommitBytes+64, "one range")
	})
}

func TestCancelsApplyWhenIndexIsFull(t *testing.T) {
	slow(t)
	withHarness(t, func(t *testing.T, w *harness) {
		const n = 30_000
		w.limit = small
		r := rand.New(rand.NewPCG(1, 2))
		for i := range n {
			w.topic.addNamed(strconv.Itoa(i), "a", time.Duration(10_000+r.IntN(20_000))*time.Millisecond)
		}
		var want []int64
		for _, i := range r.Perm(n) {
			if i%10 == 0 {
				w.topic.cancel(strconv.Itoa(i))
			} else {
				want = append(want, int64(i))
			}
		}
		w.start()
		w.after(5 * time.Second)
		require.True(t, w.degraded(degradedBudget))
		w.after(30 * time.Minute)
		require.Equal(t, sorted(want), sorted(w.offsets()))
		require.Zero(t, w.counted("delay_scheduler_unmatched_cancels_total"))
		require.Zero(t, w.s.parts.Budget.Used())
	})
}

func TestRandomCancelsDoNotFillCommit(t *testing.T) {
	slow(t)
	withHarness(t, func(t *testing.T, w *harness) {
		r := rand.New(rand.NewPCG(3, 4))
		w.out.ack = 5 * time.Millisecond
		w.start()
		for i := range 20_000 {
			w.topic.addNamed(strconv.Itoa(i), "a", time.Duration(5000+r.IntN(20_000))*time.Millisecond)
		}
		for _, i := range r.Perm(20_000)[:18_000] {
			w.topic.cancel(strconv.Itoa(i))
		}
		for second := range 30 {
			if w.after(time.Second); second == 15 {
				w.restart(false)
				w.after(time.Second)
			}
			require.Empty(t, w.s.Troubles())
		}
		w.once(2000)
	})
}

func TestMalformedDelayNameOrCancelIsDeadLettered(t *testing.T) {
	withHarness(t, func(t *testing.T, w *harness) {
		good := w.topic.addNamed("n", "a", time.Minute)
		unnamed := w.topic.add("a", time.Minute)
		bad := []int64{
			w.topic.addNamed("", "a", time.Hour),
			w.topic.addNamed(strings.Repeat("n", delay.MaxName+1), "a", time.Hour),
			w.topic.put(append(delayHeaders("a", time.Hour), header("delay-name", "n"), header("delay-cancel", "n"))...),
			w.topic.putEdited(time.Now().UnixMilli(), func(r *delay.Record) { r.Key, r.Headers = nil, []delay.Header{header("delay-cancel", "n")} }),
			w.topic.put(header("delay-control", "cancel1")),
			w.putControl(delay.Control{Topic: "a-delay", TopicID: offset.TopicID{9}.String(), Offsets: []int64{unnamed}}),
			w.putControl(delay.Control{Topic: "a-delay", TopicID: w.group.topicID.String(), Partition: 1, Offsets: []int64{unnamed}}),
			w.control(unnamed, 100),
		}
		w.start()
		w.after(5 * time.Second)
		require.Equal(t, bad, w.sentTo("dlq"))
		w.restart(false)
		w.after(time.Hour)
		require.Equal(t, append(bad, good, unnamed), w.offsets())
	})
}

func TestUpgradeDeadLettersPendingRecordWithEmptyDelayName(t *testing.T) {
	withHarness(t, func(t *testing.T, w *harness) {
		// Simulate a commit whose writer ignored the delay-name header: add the invalid header only after the commit.
		w.topic.add("a", time.Hour)
		w.topic.add("a", time.Second)
		w.start()
		w.after(5 * time.Second)
		w.crash()
		w.topic.change(func() { w.topic.records[0].Headers = append(w.topic.records[0].Headers, header("delay-name", "")) })
		w.start()
		w.after(5 * time.Second)
		require.Equal(t, []int64{1, 0}, w.offsets())
		require.Equal(t, []int64{0}, w.sentTo("dlq"))
	})
}

func TestCancelByOffsetStillAppliesAfterCrash(t *testing.T) {
	withHarness(t, func(t *testing.T, w *harness) {
		w.topic.fetchTime, w.out.slow["slow"] = 100*time.Millisecond, 10*time.Second
		pin := w.topic.add("a", time.Hour)
		victim, done, inFlight := w.topic.add("a", time.Minute), w.topic.add("a", 0), w.topic.add("slow", 0)
		for range 1000 {
			w.topic.cancel("nothing")
		}
		w.start()
		w.after(1500 * time.Millisecond)
		control := w.control(victim, done, inFlight)
		w.after(101 * time.Millisecond)
		want := []offset.Outcome{offset.Cancelled, offset.NotPending, offset.InFlight}
		require.Equal(t, want, w.receipt(control, 3))

		w.after(20 * time.Second)
		for range 2 { // The second crash is in the middle of the rebuild.
			w.crash()
			w.after(5 * time.Minute)
			w.start()
			w.after(150 * time.Millisecond)
		}
		w.after(5 * time.Second)
		require.Equal(t, want, w.receipt(control, 3), "reading it again changes no outcome")
		w.after(time.Hour)
		require.Equal(t, []int64{done, inFlight, pin}, w.offsets())
		require.Equal(t, 1, w.commitVersion(), "the watermark has passed the floor")
	})
}

func TestRecordsCancelledByOffsetAreNotSentWhenIndexIsFull(t *testing.T) {
	slow(t)
	withHarness(t, func(t *testing.T, w *harness) {
		const n = 64 * delay.MaxControlOffsets
		w.limit = small
		w.scatter(n, 2*time.Minute, time.Hour)
		wanted := w.topic.add("b", 30*time.Second)
		w.start()
		w.after(time.Second)
		require.True(t, w.degraded(degradedBudget))
		for from := int64(n); from > 0; from -= delay.MaxControlOffsets { // The highest offsets are still unread.
			offsets := make([]int64, delay.MaxControlOffsets)
			for i := range offsets {
				offsets[i] = from - delay.MaxControlOffsets + int64(i)
			}
			control := w.control(offsets...)
			w.after(800 * time.Millisecond)
			for try := 0; w.receipt(control, 1) == nil && try < 2; try++ {
				w.after(100 * time.Millisecond)
			}
			require.Equal(t, make([]offset.Outcome, len(offsets)), w.receipt(control, len(offsets)))
		}
		w.after(2 * time.Hour)
		require.Equal(t, []int64{wanted}, w.offsets())
	})
}

func TestCancelledRecordStaysUnsentAfterHoldEnds(t *testing.T) {
	withHarness(t, func(t *testing.T, w *harness) {
		w.group.keptFor, w.topic.fetchTime = time.Minute, time.Second
		first := w.topic.add("b", time.Second)
		w.topic.addNamed("paid", "a", time.Second)
		for range 1000 {
			w.topic.cancel("nothing")
		}
		w.topic.cancel("paid")
		w.after(time.Hour)
		w.start()
		w.after(5 * time.Second)
		fresh := w.topic.addNamed("fresh", "a", time.Second)
		w.after(5 * time.Second)
		require.True(t, w.decide(0)) // The partition is read again, so the barrier must be passed again.
		w.after(time.Minute)
		require.Equal(t, []int64{fresh, first}, w.offsets())
	})
}

func TestOtherRecordsAreSentAfterLogTruncationRemovesCancel(t *testing.T) {
	withHarness(t, func(t *testing.T, w *harness) {
		pin := w.topic.add("a", time.Minute)
		control := w.control(w.topic.add("a", time.Hour))
		w.start()
		w.after(time.Second)
		w.crash()
		w.topic.truncate(control)
		w.start()
		w.after(2 * time.Minute)
		require.Equal(t, []int64{pin}, w.offsets())
	})
}

func TestTruncationIsDetectedWithFullIndex(t *testing.T) {
	withHarness(t, func(t *testing.T, w *harness) {
		w.limit = small
		for i := range 20_000 {
			w.topic.addNamed(strconv.Itoa(i), "a", time.Minute)
		}
		w.start()
		w.after(10 * time.Second)
		require.True(t, w.degraded(degradedBudget))
		w.topic.truncate(100)
		w.after(2 * time.Minute)
		w.once(100)
	})
}

func TestSlowHighWatermarksOnlyDelayNamedRecords(t *testing.T) {
	withHarness(t, func(t *testing.T, w *harness) {
		w.topic.watermarkTime = 5 * time.Second
		newVerifier(w).add("order", time.Second)
		w.start()
		w.after(time.Minute)
		require.Len(t, w.out.all(), 1)
		require.Empty(t, w.s.Troubles())
	})
}
