package scheduler

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/delay"
	"delay-scheduler/internal/offset"
)

// requireSafeForRollback checks a commit that still depends on a predicted one. Release 1.1.0 ignores the segments of a commit in
// which it finds exact progress, so it must find none.
func (w *upgrade) requireSafeForRollback() {
	w.t.Helper()
	info := w.commitInfo()
	require.True(w.t, info.Progress == nil || info.Progress.Converting && info.Progress.RollbackHolds, "%+v", info.Progress)
}

func TestCommitsStayPredictedUntilConversionEnds(t *testing.T) {
	withUpgrade(t, "lanes", func(t *testing.T, w *upgrade) {
		w.limits().set("b", Limit{Paused: true})
		w.topic.fetchSize, w.topic.fetchTime = 300, time.Second
		w.start()
		w.after(4500 * time.Millisecond)
		require.Equal(t, "predicted", w.status().Progress)
		w.stopCleanly()
		require.NotEmpty(t, w.out.all())
		require.Nil(t, w.commitInfo().Progress, "release 1.1.0 would ignore the segments")
		require.Nil(t, w.commitInfo().Hold)

		w.limits()
		w.start()
		w.after(13 * time.Second)
		require.Equal(t, "exact", w.status().Progress)
		require.False(t, w.commitInfo().Progress.Converting)
		w.finish()
	})
}

// The old commit's exceptions lie beyond the index, so reading frees no room in it.
func TestFullPredictedCommitWithFullIndexSavesProgress(t *testing.T) {
	slow(t)
	for _, name := range []string{"nearly-full", "full"} {
		t.Run(name, func(t *testing.T) {
			withUpgrade(t, name, func(t *testing.T, w *upgrade) {
				w.fillIndex()
				w.start()
				w.after(2 * time.Minute)
				require.Less(t, w.commitInfo().Offset, int64(100))
				require.NotEmpty(t, w.out.all())
				require.Equal(t, "predicted", w.status().Progress)
				require.False(t, w.degraded(degradedCommitFull))
				w.requireSafeForRollback()
				w.kill()
				w.limit = 64 << 20
				w.start()
				w.finish()
			})
		})
	}
}

// startWithoutRoom runs until the commit links to the predicted one in the progress topic.
func (w *upgrade) startWithoutRoom() {
	w.fillIndex()
	w.start()
	w.after(2 * time.Minute)
	require.True(w.t, w.commitInfo().Progress.Converting)
}

func TestOwnerRewritesLostPredictedCommit(t *testing.T) {
	withUpgrade(t, "nearly-full", func(_ *testing.T, w *upgrade) {
		w.startWithoutRoom()
		w.loseProgress()
		w.stopCleanly()
		w.limit = 64 << 20
		w.start()
		w.finish()
	})
}

func TestUnreadRecordsAreHeldIfPredictedCommitIsLost(t *testing.T) {
	withUpgrade(t, "nearly-full", func(t *testing.T, w *upgrade) {
		w.startWithoutRoom()
		w.stopCleanly()
		w.loseProgress()
		w.limit = 64 << 20
		w.start()
		w.after(time.Minute)
		for _, at := range w.offsets() {
			require.Less(t, at, w.old.Sent[0])
		}
		require.Greater(t, w.held().Records, int64(len(w.old.Sent)))
	})
}

func TestConversionGoesOnWhileProgressTopicIsDown(t *testing.T) {
	withUpgrade(t, "lanes", func(t *testing.T, w *upgrade) {
		w.metadataLimit = 1024
		w.progress.fail(errNoLeader, errNoLeader)
		w.start()
		w.after(20 * time.Second)
		require.Greater(t, len(w.out.all()), 900)
		w.kill()
		w.progress.fail(nil, nil)
		w.start()
		w.finish()
	})
}

// In source-delay, the records whose due time depends on the source's delay were sent, and lie beyond a full index.
func TestExactlyOnceWaitsForPreviousSettingsAndCarriesMeanwhile(t *testing.T) {
	for name, fullIndex := range map[string]bool{"all read": false, "full index": true} {
		t.Run(name, func(t *testing.T) {
			slow(t)
			withUpgradeIn(t, "source-delay", true, func(t *testing.T, w *upgrade) {
				if fullIndex {
					w.fillIndex()
				}
				w.source.Carry, w.retention = true, time.Minute
				w.ladder(2 * time.Second)
				w.start()
				w.after(40 * time.Second)
				require.Contains(t, w.degradedDetail(degradedRulesChanged), "restore the previous settings")
				require.Equal(t, fullIndex, len(w.out.all()) > 0, "only a full index lets records leave before all are checked")
				w.requireSafeForRollback()
				const firstFromRules = 2800
				require.Len(t, w.topic.positions(firstFromRules), 1, "a record that may have been delivered has no copy")

				w.topic.cut(firstFromRules)
				w.kill()
				w.start()
				w.after(5 * time.Second)
				require.True(t, w.degraded(degradedRulesChanged))
				w.kill()
				w.restoreDelay()
				w.source.Carry, w.limit = false, 64<<20
				w.start()
				w.finish()
			})
		})
	}
}

func TestCopyOfPossiblySentRecordIsRejected(t *testing.T) {
	withUpgradeIn(t, "source-delay", true, func(t *testing.T, w *upgrade) {
		w.source.Carry = true
		w.ladder(2 * time.Second)
		w.topic.land([]delay.Record{w.copyOf(2800)})
		w.start()
		w.after(5 * time.Second)
		require.True(t, w.degraded(degradedRulesChanged))
		w.kill()
		w.restoreDelay()
		w.start()
		w.finish()
	})
}

func TestCancelOfPossiblySentRecordIsNotConfirmed(t *testing.T) {
	withUpgradeIn(t, "source-delay", true, func(t *testing.T, w *upgrade) {
		w.ladder(2 * time.Second)
		w.start()
		w.after(time.Second)
		control := w.control(2800)
		w.after(2 * time.Second)
		require.Equal(t, []offset.Outcome{offset.InFlight}, w.receipt(control, 1))
	})
}

func TestOtherRulesThatAffectNoRecordDoNotStopFullIndex(t *testing.T) {
	slow(t)
	withUpgradeIn(t, "many-lanes", true, func(_ *testing.T, w *upgrade) {
		w.fillIndex()
		w.source.Fingerprint++
		w.start()
		w.finish()
	})
}

func TestChangedDelayRepeatsNothingAfterCommitThatListsAllOffsets(t *testing.T) {
	withUpgrade(t, "listed", func(_ *testing.T, w *upgrade) {
		w.ladder(time.Minute)
		w.start()
		w.finish()
	})
}

// The commit has no Readings: its writer has dead-lettered a timer and a cancel for their null headers.
func TestUpgradeDoesNotResendRecordsWithNullHeaders(t *testing.T) {
	withUpgrade(t, "null-headers", func(t *testing.T, w *upgrade) {
		unread := w.topic.put(append(delayHeaders("a", time.Minute), null("deliver-at"))...)
		w.topic.putKeyed("k2", append(delayHeaders("a", time.Hour), header("delay-name", "other"))...)
		w.topic.putKeyed("k2", header("delay-cancel", "other"), null("delay-name"))

		w.start()
		w.after(3 * time.Second)
		w.restartWithNames(false)
		w.restartWithNames(false)
		w.after(2 * time.Hour)

		require.Equal(t, []int64{0, unread}, w.offsets())
		require.Empty(t, w.sentTo("dlq"))
	})
}

// A commit without verdicts lists its rejected copies as complete. The scan must not let one of them end its original.
func TestCompleteCopyBeyondFullIndexDoesNotEndItsOriginal(t *testing.T) {
	slow(t)
	withUpgrade(t, "rejected-copy", func(_ *testing.T, w *upgrade) {
		w.fillIndex()
		w.start()
		w.finish()
	})
}

// Without the progress topic, a hold did not cover a record that is due after its deadline, and later than the hold.
func TestHoldDoesNotTakeBackDeadLetterOfPredictedCommit(t *testing.T) {
	withUpgrade(t, "expired-beside-hold", func(t *testing.T, w *upgrade) {
		require.Equal(t, []int64{1}, w.old.Sent)
		w.start()
		w.after(5 * time.Second)
		require.True(t, w.decide(0))
		w.finish()
	})
}

// The record waited in its paused target's lane, so the commit says nothing about it among the released records.
func TestDecidedHoldOfPredictedCommitLosesNoDeadLetter(t *testing.T) {
	withUpgrade(t, "expired-in-paused-lane", func(t *testing.T, w *upgrade) {
		w.start()
		w.finish()
		require.Len(t, w.sentTo("dlq"), 1)
	})
}

func TestDecisionAfterUpgradeLosesNoDeadLetterOfPausedLane(t *testing.T) {
	withUpgrade(t, "expired-beside-hold-in-paused-lane", func(t *testing.T, w *upgrade) {
		w.start()
		w.after(5 * time.Second)
		require.True(t, w.decide(0))
		w.finish()
		require.Len(t, w.sentTo("dlq"), 1)
	})
}

// A member of release 1.1.0 has the partition between two assignments to this process, which remembers uncommitted progress.
func TestPredictedCommitMayFollowExactOnes(t *testing.T) {
	withUpgrade(t, "cancels", func(t *testing.T, w *upgrade) {
		limits := w.limits()
		limits.set("a", Limit{Paused: true})
		limits.set("b", Limit{Paused: true})
		w.start()
		w.after(3 * time.Second)
		require.NotNil(t, w.commitInfo().Progress)
		w.group.refuse(errNoLeader)
		limits.set("b", Limit{})
		w.after(2 * time.Second)
		w.lose()
		w.group.refuse(nil)
		w.restoreCommit()
		limits.set("a", Limit{})
		w.topic.change(func() { w.topic.fetchSize, w.topic.fetchTime = 300, time.Second })
		w.regain()
		w.after(4 * time.Second)
		require.Equal(t, "predicted", w.status().Progress)
		w.requireSafeForRollback()
		w.finish()
	})
}
