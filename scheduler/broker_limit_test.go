package scheduler

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/internal/kafkaio"
	"delay-scheduler/internal/offset"
	"delay-scheduler/internal/offset/evidence"
)

// limitMetadata gives the broker an offset.metadata.max.bytes.
func (w *harness) limitMetadata(most int) {
	w.group.mu.Lock()
	defer w.group.mu.Unlock()
	w.group.fail = func(c kafkaio.Commit) error {
		if len(c.Metadata) > most {
			return kafkaio.ErrMetadataTooLarge
		}
		return nil
	}
}

func (w *harness) currentLimit() (limit int) {
	w.s.ask(w.s.all()[0], func(p *partition) bool {
		limit = p.committer.limit
		return true
	})
	return limit
}

// startWithHoldAndNames starts with one held record. Of the n later ones, a scattered half falls due in the first 20 seconds.
func (w *harness) startWithHoldAndNames(n int) {
	w.topic.add("a", 0)
	w.after(time.Second)
	w.group.replace(noCommit, &evidence.Traces{ProgressErr: "no leader"})
	w.topic.addNamed("last", "a", time.Minute)
	w.scatter(n-1, time.Second, 40*time.Second)
	w.start()
}

func TestCommitsShrinkToWhatTheBrokerAccepts(t *testing.T) {
	slow(t)
	const n = 3000
	for _, most := range []int{256, 300, 400, offset.MinProgressLimit, 600, 1000} {
		t.Run(fmt.Sprint(most), func(t *testing.T) {
			withBothModes(t, func(t *testing.T, w *harness) {
				w.limitMetadata(most)
				w.startWithHoldAndNames(n)
				w.after(20 * time.Second)
				require.GreaterOrEqual(t, w.currentLimit(), min(most, offset.MinProgressLimit))
				require.InDelta(t, n/2, len(w.offsets()), n/10)
				w.stopCleanly()
				require.NotNil(t, w.committedSet().Hold)
				require.NotZero(t, w.progressInfo().Records)

				w.start()
				w.after(time.Minute)
				require.Len(t, w.offsets(), n)
				require.True(t, w.decide(0))
				w.after(time.Minute)
				w.once(n + 1)
			})
		})
	}
}

func TestCommitThatCannotFitIsReportedWithTheFix(t *testing.T) {
	slow(t)
	for _, most := range []int{64, 120} { // With 120, the first commit fits.
		t.Run(fmt.Sprint(most), func(t *testing.T) {
			withBothModes(t, func(t *testing.T, w *harness) {
				w.limitMetadata(most)
				w.progress.latency = 100 * time.Millisecond
				w.startWithHoldAndNames(3000)
				w.after(20 * time.Second)
				for range 10 {
					w.after(time.Second)
					require.Contains(t, w.trouble(degradedCommitFull), "offset.metadata.max.bytes")
				}
				<-w.stopping(time.Minute)
				for _, c := range w.s.Checkpoints() {
					require.False(t, c.Drained && !w.exactlyOnce, "the commit lacks records that were sent")
				}
				at, metadata, _ := w.group.committed()
				require.True(t, at < 0 || metadata != "", "a commit without the hold looks like a reset")
			})
		})
	}
}

func TestStoredCommitAboveALoweredBrokerLimitIsReportedWithTheFix(t *testing.T) {
	slow(t)
	withBothModes(t, func(t *testing.T, w *harness) {
		w.startWithHoldAndNames(100)
		w.after(5 * time.Second)
		w.limitMetadata(64)
		w.after(20 * time.Second)
		require.Contains(t, w.trouble(degradedCommitFull), "offset.metadata.max.bytes")
		require.Contains(t, w.trouble(DegradedCommit), "offset.metadata.max.bytes")

		w.limitMetadata(4096)
		w.after(2 * time.Minute)
		require.Empty(t, w.trouble(degradedCommitFull))
		w.crashAndRestart(time.Minute)
		require.Len(t, w.offsets(), 100)
	})
}
