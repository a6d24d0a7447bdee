package scheduler

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/delay"
	"delay-scheduler/internal/offset"
)

const week = 7 * 24 * time.Hour

// oldLog fills the log of a group that has lost its commits: a malformed record, two that were due long ago, one that
// is due in an hour, and a fresh one.
func (w *harness) oldLog() {
	w.group.keptFor = week
	w.topic.putAt(time.Now().Add(-week-time.Hour).UnixMilli(), header("target-topic", "a"))
	w.topic.addOld("a", week+time.Hour, time.Hour)
	w.topic.addOld("b", 2*time.Hour, time.Hour)
	w.topic.addOld("a", week, week+time.Hour)
	w.topic.add("a", time.Second)
}

// offsets returns the offsets of the delivered records, in delivery order.
func (w *harness) offsets() []int64 {
	left := []int64{}
	for _, s := range w.out.all() {
		left = append(left, s.offset)
	}
	return left
}

func (w *harness) held() *Held {
	w.t.Helper()
	all := w.s.Partitions()
	require.Len(w.t, all, 1)
	return all[0].Held
}

func (w *harness) decide(since int64) bool {
	w.t.Helper()
	h := w.held()
	require.NotNil(w.t, h)
	return w.s.Decide("a-delay", 0, offset.Decision{Below: h.Below, Due: h.Due, Since: since})
}

func TestOverdueRecordsAreHeldIfCommitsAreLost(t *testing.T) {
	withHarness(t, func(t *testing.T, w *harness) {
		w.oldLog()
		w.start()
		w.after(2 * time.Second)
		require.Equal(t, []int64{4}, w.offsets())
		require.Equal(t, &Held{Records: 3, From: 0, Below: 5, Due: time.Now().Add(-2 * time.Second).UnixMilli()}, w.held())
		require.Equal(t, DegradedHeld, w.s.Troubles()[0].Reason)

		late := w.topic.addOld("a", time.Hour, time.Second)
		w.after(time.Second)
		require.Equal(t, []int64{4, late}, w.offsets(), "what is written later has nothing to do with it")
		w.after(time.Hour)
		require.Equal(t, []int64{4, late, 3}, w.offsets())
		o, _, _ := w.group.committed()
		require.Zero(t, o, "what is held is pending")
		w.noneEarly()
	})
}

func TestOverdueRecordsAreHeldIfCommitsAndOldestRecordAreGone(t *testing.T) {
	withHarness(t, func(t *testing.T, w *harness) {
		w.oldLog()
		w.topic.cut(1)
		w.start()
		w.after(2 * time.Second)
		require.Equal(t, []int64{4}, w.offsets())
		require.EqualValues(t, 2, w.held().Records)
	})
}

func TestRecordsWrittenAfterAssignmentAreNotHeld(t *testing.T) {
	withHarness(t, func(t *testing.T, w *harness) {
		w.group.keptFor = week
		w.start()
		w.after(time.Second)
		w.topic.addOld("a", 2*week, time.Hour)
		w.after(time.Second)
		require.Equal(t, []int64{0}, w.offsets())
		require.Nil(t, w.held())
	})
}

func TestHeldRecordsStayHeldAfterCrash(t *testing.T) {
	withHarness(t, func(t *testing.T, w *harness) {
		w.oldLog()
		w.start()
		w.after(2 * time.Second)
		before := w.held()
		w.crash()
		w.after(time.Hour)
		w.start()
		w.after(2 * time.Second)
		require.Equal(t, []int64{4, 3}, w.offsets())
		require.Equal(t, before, w.held())
	})
}

func TestRecordsReleasedFromHoldAreSentOnce(t *testing.T) {
	withHarness(t, func(t *testing.T, w *harness) {
		w.oldLog()
		w.start()
		w.after(2 * time.Second)
		require.False(t, w.s.Decide("a-delay", 0, offset.Decision{Below: 99}), "another hold than there is")
		due := w.held().Due
		require.True(t, w.decide(0))
		require.False(t, w.s.Decide("a-delay", 0, offset.Decision{Below: 5, Due: due}), "it was decided already")
		w.after(time.Second)
		require.Nil(t, w.held())
		require.Equal(t, []int64{4, 0, 1, 2}, w.offsets())
		require.Empty(t, w.s.Troubles())

		w.crash()
		w.start()
		w.after(2 * time.Hour)
		require.Equal(t, []int64{4, 0, 1, 2, 3}, w.offsets())
		o, _, _ := w.group.committed()
		require.EqualValues(t, 5, o)
	})
}

func TestDroppedHeldRecordsAreCommittedAsDone(t *testing.T) {
	withHarness(t, func(t *testing.T, w *harness) {
		w.oldLog()
		w.start()
		w.after(2 * time.Second)
		require.True(t, w.decide(offset.Everything))
		w.after(2 * time.Second)
		require.Nil(t, w.held())
		o, _, _ := w.group.committed()
		require.EqualValues(t, 3, o)
		w.crash()
		w.start()
		w.after(2 * time.Hour)
		require.Equal(t, []int64{4, 3}, w.offsets())
	})
}

func TestOnlyHeldRecordsDueSinceOperatorsCutoffAreSent(t *testing.T) {
	withHarness(t, func(t *testing.T, w *harness) {
		w.oldLog()
		w.start()
		w.after(2 * time.Second)
		require.True(t, w.decide(time.Now().Add(-2*time.Hour).UnixMilli()))
		w.after(2 * time.Second)
		require.Equal(t, []int64{4, 2}, w.offsets())
	})
}

func TestHeldRecordReleaseWaitsForSendsInFlight(t *testing.T) {
	withHarness(t, func(t *testing.T, w *harness) {
		w.oldLog()
		w.out.slow["slow"] = 2 * time.Second
		w.topic.add("slow", time.Second)
		w.start()
		w.after(1500 * time.Millisecond)
		require.True(t, w.decide(0))
		w.after(10 * time.Second)
		require.Equal(t, []int64{4, 5, 0, 1, 2}, w.offsets(), "nothing twice")
	})
}

func TestNothingIsHeldIfRecordsAreNewerThanOffsetRetention(t *testing.T) {
	withHarness(t, func(t *testing.T, w *harness) {
		w.group.keptFor = week
		w.topic.addOld("a", week-time.Minute, time.Hour)
		w.start()
		w.after(time.Second)
		require.Nil(t, w.held())
		require.Equal(t, []int64{0}, w.offsets())
	})
}

func TestOldRecordsAreNotHeldIfGroupHasCommit(t *testing.T) {
	withHarness(t, func(t *testing.T, w *harness) {
		w.oldLog()
		w.group.offset = 1 // as if an operator had set it
		w.start()
		w.after(2 * time.Second)
		require.Nil(t, w.held())
		require.Equal(t, []int64{1, 2, 4}, w.offsets())
	})
}

func TestRecordsAreHeldIfCommitIsBeyondLogEnd(t *testing.T) {
	withHarness(t, func(t *testing.T, w *harness) {
		w.group.keptFor = week
		w.group.offset = 100
		w.topic.add("a", time.Second)
		w.topic.add("b", time.Hour)
		w.start()
		w.after(time.Second)
		w.topic.add("a", time.Second)
		w.after(2 * time.Hour)
		require.Equal(t, []int64{2}, w.offsets(), "only what is new")
		require.Equal(t, &Held{From: 0, Below: 2, Due: offset.Everything}, w.held())
		o, _, _ := w.group.committed()
		require.EqualValues(t, 3, o)

		w.crash()
		w.start()
		w.after(time.Second)
		require.Equal(t, []int64{2}, w.offsets())
		require.True(t, w.decide(0))
		w.after(time.Second)
		require.ElementsMatch(t, []int64{2, 0, 1}, w.offsets())
		require.Nil(t, w.held())
	})
}

func TestDroppingAllHeldRecordsSendsNothing(t *testing.T) {
	withHarness(t, func(t *testing.T, w *harness) {
		w.group.offset = 100
		w.topic.add("a", time.Second)
		w.start()
		w.after(2 * time.Second)
		require.True(t, w.decide(offset.Everything))
		w.topic.add("a", time.Second)
		w.after(2 * time.Second)
		require.Equal(t, []int64{1}, w.offsets())
		require.Nil(t, w.held())
	})
}

func TestLogTruncationWhileReleasingHeldRecordsLosesNothing(t *testing.T) {
	for _, decideFirst := range []bool{true, false} {
		withHarness(t, func(t *testing.T, w *harness) {
			w.oldLog()
			for range 100 {
				w.topic.add("a", time.Second)
			}
			w.start()
			w.after(3 * time.Second)
			w.out.set(func() { w.out.ack = time.Second })
			w.topic.add("a", 0) // The decision and the truncation both wait for this record.
			w.after(100 * time.Millisecond)
			if decideFirst {
				require.True(t, w.decide(0))
			}
			w.topic.truncate(50)
			w.after(100 * time.Millisecond)
			w.decide(0)
			for range 100 {
				w.topic.addOld("new", time.Minute, time.Second)
			}
			w.after(time.Minute)
			if w.held() != nil { // Repeat the operator's decision, as the running service does every second.
				require.True(t, w.decide(0))
				w.after(time.Minute)
			}
			sent := map[string]int{}
			for _, s := range w.out.all() {
				sent[s.target]++
			}
			require.Equal(t, 100, sent["new"])
			require.Equal(t, 1, sent["b"], "the held record")
		})
	}
}

func TestChangingMaxDelaySettingLosesNoHeldRecord(t *testing.T) {
	// A refused record is held by its timestamp, and an accepted one by its due time.
	for name, tt := range map[string]struct {
		before, after, wait time.Duration
		decideFirst         bool
		target              string
	}{
		"tighter": {time.Hour, time.Minute, 30 * time.Minute, true, "dlq"},
		"looser":  {time.Minute, time.Hour, 3 * time.Minute, false, "a"},
	} {
		t.Run(name, func(t *testing.T) {
			withHarness(t, func(t *testing.T, w *harness) {
				w.group.keptFor, w.rules.MaxDelay = time.Second, tt.before
				w.topic.addOld("a", 2*time.Minute, time.Second)
				changed := w.topic.addOld("a", 2*time.Minute, tt.wait)
				w.start()
				w.after(2 * time.Minute)
				if tt.decideFirst {
					require.True(t, w.decide(0))
				}
				w.topic.add("a", time.Second)
				w.after(5 * time.Second)
				w.crash()
				w.rules.MaxDelay, w.source.Fingerprint = tt.after, 1<<32
				w.start()
				w.after(time.Hour)
				require.Contains(t, w.sentTo(tt.target), changed)
			})
		})
	}
}

func TestRecordsReleasedFromHoldAreSentDespiteFailingPartition(t *testing.T) {
	withHarness(t, func(t *testing.T, w *harness) {
		w.group.keptFor, w.topic.keys = time.Second, 7
		for i := range 400 {
			w.topic.addOld([]string{"a", "b"}[i%2], time.Hour, time.Second)
		}
		w.isolate(delay.Part{Index: 0, Of: 2})
		w.start()
		w.after(time.Second)
		require.True(t, w.decide(0))
		w.after(5 * time.Second)
		w.restart(false)
		w.allWell()
		w.after(time.Minute)
		w.once(400)
	})
}
