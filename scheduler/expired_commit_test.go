package scheduler

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/internal/kafkaio"
	"delay-scheduler/internal/offset/evidence"
)

// withCheckpoints runs a test in both delivery modes, with the progress topic.
func withCheckpoints(t *testing.T, f func(t *testing.T, w *verifier)) {
	t.Helper()
	withBothModes(t, func(t *testing.T, w *harness) { f(t, newVerifier(w)) })
}

// expireCommit removes a stopped group's commit, as Kafka does after a week. No fake time passes.
func (w *harness) expireCommit(traces *evidence.Traces) {
	traces.CheckpointAge = week + time.Hour
	w.group.replace(noCommit, traces)
}

// startAfterExpiry starts the scheduler a week after its stop.
func (w *harness) startAfterExpiry(traces *evidence.Traces) {
	w.expireCommit(traces)
	w.after(traces.CheckpointAge)
	w.start()
	w.after(5 * time.Second)
}

func (w *harness) latestCheckpoint() *evidence.Traces {
	return &evidence.Traces{Checkpoint: &w.s.Checkpoints()[0]}
}

func (w *harness) sendHeld(want int) {
	w.t.Helper()
	require.NotNil(w.t, w.held())
	require.EqualValues(w.t, want, w.held().Records)
	require.True(w.t, w.decide(0))
}

// runWithPause delivers 2,000 records. 100 more wait for a pause, and 100 for the next day.
func runWithPause(w *verifier) (resume func()) {
	limits := w.limits()
	limits.set("b", Limit{Paused: true})
	for range 100 {
		w.put(delayHeaders("b", 0)...)
		w.add("", 24*time.Hour)
		w.addNamed(20, time.Second)
	}
	w.start()
	w.after(5 * time.Second)
	require.Len(w.t, w.out.all(), 2000)
	return func() { limits.set("b", Limit{}) }
}

func TestExpiredCommitIsRestoredAfterCleanStop(t *testing.T) {
	withCheckpoints(t, func(t *testing.T, w *verifier) {
		w.candidate = true
		resume := runWithPause(w)
		w.startAfterExpiry(w.stopWithCheckpoint())
		if w.exactlyOnce {
			require.Contains(t, w.trouble(DegradedHeld), "--overdue send")
			w.crashAndRestart(5 * time.Second)
			w.sendHeld(200)
		}
		resume()
		w.finish(time.Minute)
		require.Empty(t, w.s.Troubles())
	})
}

func TestExpiredCommitAfterCrashHoldsOnlyWhatTheCheckpointLacks(t *testing.T) {
	withCheckpoints(t, func(t *testing.T, w *verifier) {
		resume := runWithPause(w)
		traces := w.latestCheckpoint()
		w.add("", 0)
		w.after(2 * time.Second)
		w.crash()
		resume()
		w.startAfterExpiry(traces)
		require.Len(t, w.out.all(), 2001)
		w.sendHeld(201)
		w.after(time.Minute)
		require.Len(t, w.out.all(), 2202)
	})
}

func TestOnlyCompletedDrainIsCleanStop(t *testing.T) {
	for name, fault := range map[string]func(*harness){
		"unanswered send": func(w *harness) { w.out.set(func() { w.out.ack = time.Hour }) },
		"failed commit":   func(w *harness) { w.group.refuse(kafkaio.ErrUnavailable) },
		"another owner":   func(w *harness) { w.group.next() },
	} {
		t.Run(name, func(t *testing.T) {
			withHarness(t, func(t *testing.T, w *harness) {
				w.topic.add("a", 3*time.Second)
				w.start()
				w.after(2 * time.Second)
				fault(w)
				w.after(2 * time.Second)
				require.False(t, w.stopWithCheckpoint().Checkpoint.Drained)
			})
		})
	}
}

func TestDeliveredTimersDoNotFillIndexAfterExpiry(t *testing.T) {
	withCheckpoints(t, func(t *testing.T, w *verifier) {
		w.add("", 80*24*time.Hour)
		w.addNamed(4000, 0)
		w.start()
		w.after(10 * time.Second)
		w.limit = small / 4
		w.startAfterExpiry(w.stopWithCheckpoint())
		w.add("new", time.Second)
		w.after(1500 * time.Millisecond)
		require.Equal(t, 4001, len(w.out.all()))
		require.Empty(t, w.s.Troubles())
	})
}

func TestExpiredCommitReportsOnlyPendingRecordsAsLost(t *testing.T) {
	for _, pending := range []int{0, 7} {
		withCheckpoints(t, func(t *testing.T, w *verifier) {
			w.addNamed(1000, 0)
			w.addNamed(pending, time.Hour)
			w.start()
			w.after(5 * time.Second)
			traces := w.stopWithCheckpoint()
			if pending > 0 {
				w.topic.cut(w.topic.logEnd())
			}
			w.startAfterExpiry(traces)
			require.Equal(t, pending, w.valueOf(w.s.metrics.lost))
			require.Nil(t, w.held())
			w.topic.cut(w.topic.logEnd())
			w.crashAndRestart(5 * time.Second)
			require.Empty(t, w.s.Troubles())
		})
	}
}

func TestExpiredCommitNeedsItsProgressRecords(t *testing.T) {
	slow(t)
	t.Run("gone", func(t *testing.T) {
		withChain(t, func(t *testing.T, w *harness) {
			traces := w.stopWithCheckpoint()
			w.loseProgress()
			w.startAfterExpiry(traces)
			require.EqualValues(t, scattered, w.held().Records)
		})
	})
	t.Run("unavailable", func(t *testing.T) {
		withChain(t, func(t *testing.T, w *harness) {
			w.expireCommit(w.stopWithCheckpoint())
			w.progress.fail(errNoLeader, nil)
			w.start()
			w.after(20 * time.Second)
			require.Equal(t, noCommit, w.group.save())
			require.True(t, w.degraded(degradedProgress))
			w.progress.fail(nil, nil)
			w.after(chainDelay + time.Minute)
			w.once(scattered)
		})
	})
}

func TestTruncationIsDetectedAfterExpiry(t *testing.T) {
	withHarness(t, func(t *testing.T, w *harness) {
		w.topic.add("a", 80*24*time.Hour)
		w.topic.add("a", 0)
		w.start()
		w.after(2 * time.Second)
		traces := w.stopWithCheckpoint()
		w.topic.truncate(1)
		w.topic.add("b", 0)
		w.startAfterExpiry(traces)
		require.Equal(t, []int64{1}, w.sentTo("b"))
		require.Equal(t, 1, w.valueOf(w.s.metrics.truncated))
	})
}

func TestRescheduleAfterLastCheckpointSurvivesExpiry(t *testing.T) {
	withCheckpoints(t, func(t *testing.T, w *verifier) {
		postponed := w.add("", time.Minute)
		w.start()
		w.ask()
		w.after(2 * time.Second)
		traces := w.latestCheckpoint()
		require.True(t, w.reschedule(postponed, week+2*time.Hour))
		w.crash()
		w.topic.cut(postponed + 1)
		w.startAfterExpiry(traces)
		w.finish(time.Hour)
	})
}

func TestFirstRejectedRescheduleStaysRejectedAfterLostCommit(t *testing.T) {
	for name, logStart := range map[string]int64{"whole log": 0, "a pending record was deleted": 2} {
		t.Run(name, func(t *testing.T) {
			withCheckpoints(t, func(t *testing.T, w *verifier) {
				w.add("", 0)
				w.add("", 10*time.Second)
				delivered := w.add("", 20*time.Second)
				w.start()
				w.ask()
				w.after(3 * time.Second)
				w.crash()
				w.topic.cut(logStart)
				w.start()
				w.after(30 * time.Second)
				require.False(t, w.reschedule(delivered, time.Minute))
				w.after(3 * time.Second)
				sent := w.firstOffsets("a")

				traces := w.latestCheckpoint()
				w.crash()
				w.group.replace(noCommit, traces)
				w.start()
				w.after(2 * time.Minute)
				require.Equal(t, sent, w.firstOffsets("a"))
			})
		})
	}
}
