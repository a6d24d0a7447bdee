package scheduler

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// unorderedCommits returns two predicted commits with the same position. The second has sent a part of a backlog, and lists the
// rest by offset. Only those records' due times show which commit is further. before is the number of records that precede the backlog.
func unorderedCommits(w *harness, before int) (earlier, later storedCommit) {
	limits := w.limits()
	limits.set("a", Limit{Paused: true})
	for range before {
		w.topic.add("b", time.Minute)
	}
	for range 10 {
		w.topic.add("a", 0)
	}
	w.topic.add("b", time.Second)
	w.start()
	w.after(5 * time.Second)
	w.crash()
	w.predictCommit()
	earlier = w.group.save()

	limits.set("a", Limit{Rate: 1})
	w.start()
	w.after(4 * time.Second)
	limits.set("a", Limit{Paused: true})
	w.after(3 * time.Second)
	w.crash()
	w.predictCommit()
	limits.set("a", Limit{})
	return earlier, w.group.save()
}

func withUnorderedCommits(t *testing.T, f func(t *testing.T, w *harness, earlier, later storedCommit)) {
	t.Helper()
	for name, before := range map[string]int{"read": 1, "beyond a full index": 20_000} {
		t.Run(name, func(t *testing.T) {
			if before > 1 {
				slow(t)
			}
			withHarness(t, func(t *testing.T, w *harness) {
				earlier, later := unorderedCommits(w, before)
				w.limit = small / 8
				w.topic.change(func() { w.topic.fetchTime = 10 * time.Millisecond })
				f(t, w, earlier, later)
				require.Equal(t, before > 1, w.count(w.s.metrics.stalls) > 0)
			})
		})
	}
}

func TestUnorderedGroupThatSentNothingMoreCausesNoHold(t *testing.T) {
	withUnorderedCommits(t, func(t *testing.T, w *harness, earlier, later storedCommit) {
		w.group.replace(later, earlier.ofOtherGroup())
		w.start()
		w.after(2 * time.Minute)
		require.Nil(t, w.held())
		w.once(int(w.topic.logEnd()))
	})
}

func TestUnorderedGroupThatSentPartOfBacklogCausesHold(t *testing.T) {
	withUnorderedCommits(t, func(t *testing.T, w *harness, earlier, later storedCommit) {
		backlog := w.topic.logEnd() - 11
		sent := len(w.offsets())
		w.group.replace(earlier, later.ofOtherGroup())
		w.start()
		w.after(2 * time.Minute)
		require.NotNil(t, w.held())
		require.EqualValues(t, 11, w.held().Records)
		require.Len(t, w.offsets()[sent:], int(backlog))
		require.Less(t, slices.Max(w.offsets()[sent:]), backlog)
	})
}

// The first commit's cutoff is that of a record below its watermark, which the renamed group never reads.
func TestGroupsAreOrderedIfLatestDeliveryIsBelowWatermark(t *testing.T) {
	for name, goesBack := range map[string]bool{"restart": false, "back to the old group": true} {
		t.Run(name, func(t *testing.T) {
			withHarness(t, func(t *testing.T, w *harness) {
				limits := w.limits()
				limits.set("a", Limit{Paused: true})
				w.topic.add("b", time.Second)
				w.topic.add("b", time.Minute)
				w.topic.add("b", 0)
				for range 10 {
					w.topic.add("a", 0)
				}
				w.start()
				w.after(5 * time.Second)
				w.crash()
				w.predictCommit()
				theirs := w.group.save()
				limits.set("a", Limit{})
				w.start()
				w.after(5 * time.Second)
				w.crash()
				w.predictCommit()
				ours := w.group.save()
				if goesBack {
					ours, theirs = theirs, ours
				}
				w.group.replace(ours, theirs.ofOtherGroup())
				w.start()
				w.after(5 * time.Second)
				require.Len(t, w.offsets(), 12)
				require.Equal(t, goesBack, w.held() != nil)
			})
		})
	}
}
