package scheduler

import (
	"fmt"
	"reflect"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/internal/base/wait"
	"delay-scheduler/internal/kafkaio"
	"delay-scheduler/internal/offset"
)

// requireSameWithoutPeriods checks that release 1.2.0, whose Decode is ours, passes over a commit's periods.
func requireSameWithoutPeriods(c kafkaio.Commit) {
	if plain, periods := offset.CutPeriods(c.Metadata); len(periods) > 0 {
		with, err := offset.Decode(c.Metadata, c.TopicID, c.Offset)
		without, _ := offset.Decode(plain, c.TopicID, c.Offset)
		if err != nil || !reflect.DeepEqual(with, without) || len(c.Metadata) > len(plain)+offset.PeriodsLength {
			panic(fmt.Sprintf("%v: %+v, but %+v", err, with, without))
		}
	}
}

func (w *harness) periods() []offset.Period {
	_, metadata, _ := w.group.committed()
	_, periods := offset.CutPeriods(metadata)
	return periods
}

func (w *harness) commitCount() int {
	_, _, n := w.group.committed()
	return n
}

func TestCleanStopLeavesNoPeriod(t *testing.T) {
	withHarness(t, func(t *testing.T, w *harness) {
		w.crashAfterSending(10)
		w.start()
		w.after(100 * time.Millisecond)
		require.NotEmpty(t, w.periods())
		w.stopCleanly()
		require.Empty(t, w.periods())

		w.targets.reads = nil
		w.topic.add("a", 0)
		w.start()
		w.after(time.Second)
		w.once(11)
		require.Empty(t, w.targets.reads)
	})
}

func TestIdlePartitionCommitsAheadOfAKnownDueTime(t *testing.T) {
	for _, evictedAfter := range []time.Duration{0, 2 * time.Second} {
		for _, wait := range []time.Duration{50 * time.Millisecond, 3 * time.Second, 40 * time.Second, 100 * time.Second} {
			withHarness(t, func(t *testing.T, w *harness) {
				w.startBesideBusyPartition(evictedAfter)
				at := w.topic.add("a", wait)
				w.after(wait + time.Second)
				require.Zero(t, w.lateOf(at), "a delay of %v", wait)
			})
		}
	}
}

// startBesideBusyPartition leaves a-delay idle, with a lease from the commits of b-delay and a commit whose period is over.
func (w *harness) startBesideBusyPartition(evictedAfter time.Duration) {
	w.evictedAfter = evictedAfter
	w.group.answerAfter = 10 * time.Millisecond
	w.topic.add("a", 0)
	w.start()
	w.after(2 * time.Second)
	session, _ := w.s.lease.latest()
	s := w.s
	go func() {
		for wait.Sleep(s.ctx, 100*time.Millisecond) {
			s.lease.renew(sentCommit{session: session, at: w.clock.boot()})
		}
	}()
	w.after(20 * time.Second)
	require.Less(w.t, w.periods()[0].Until, nowMilli())
}

func TestIdlePartitionSendsOnlyAfterACommitWithItsPeriod(t *testing.T) {
	withHarness(t, func(t *testing.T, w *harness) {
		w.startBesideBusyPartition(0)
		at := w.topic.add("a", 0)
		w.after(20 * time.Millisecond)
		require.Equal(t, 10*time.Millisecond, w.lateOf(at))
		w.crash()
		w.start()
		w.after(2 * time.Second)
		w.once(2)
	})
}

func TestRecordsDoNotWaitLongForACommitThatHangsOrFails(t *testing.T) {
	for late, fault := range map[time.Duration]func(*fakeGroup){
		0:               func(g *fakeGroup) { g.answerAfter = 0; g.refuse(kafkaio.ErrUnavailable) },
		maxAnnounceWait: func(g *fakeGroup) { g.answerAfter = 3 * time.Second },
	} {
		withHarness(t, func(t *testing.T, w *harness) {
			fault(w.group)
			at := w.topic.add("a", 0)
			w.start()
			w.after(4 * time.Second)
			require.Equal(t, late, w.lateOf(at))
		})
	}
}

func TestPartitionThatSendsNothingCommitsNoMoreOftenForItsPeriods(t *testing.T) {
	for _, wait := range []time.Duration{0, time.Hour} {
		var commits [2]int
		for i := range commits {
			withHarness(t, func(_ *testing.T, w *harness) {
				w.targets.off = i == 0
				w.limits().set("a", Limit{Paused: true})
				w.topic.add("a", wait)
				w.start()
				w.after(5 * time.Second)
				before := w.commitCount()
				w.after(10 * time.Minute)
				commits[i] = w.commitCount() - before
			})
		}
		require.Equal(t, commits[0], commits[1])
	}
}

func TestCommitThatNeedsItsWholeLimitDropsItsPeriodsAndSaysSo(t *testing.T) {
	withHarness(t, func(t *testing.T, w *harness) {
		w.targets.off = true
		w.topic.add("a", time.Hour)
		w.topic.add("a", 0)
		w.start()
		w.after(2 * time.Second)
		w.metadataLimit = w.status().CommitBytes + 8
		w.stopCleanly()

		w.targets.off = false
		w.start()
		for range 20 {
			w.topic.add("a", 0)
			w.after(500 * time.Millisecond)
			require.False(t, w.degraded(degradedCommitFull))
		}
		require.Empty(t, w.periods())
		require.Equal(t, 1, w.s.RepeatRisks().FullCommits)
		w.stopCleanly()

		w.metadataLimit = 0
		w.start()
		w.after(2 * time.Second)
		require.Len(t, w.out.all(), 21, "progress was saved")
		require.Zero(t, w.s.RepeatRisks())
	})
}

func TestCleanRebalanceOfAnEmptyPartitionLeavesNoPeriod(t *testing.T) {
	withHarness(t, func(t *testing.T, w *harness) {
		w.topic.add("a", 0)
		w.start()
		w.after(2500 * time.Millisecond)
		w.rebalanceGroup(5*time.Second, false)
		require.Empty(t, w.periods())
	})
}

func TestStuckSendDoesNotLengthenTheSearchOfOtherTargets(t *testing.T) {
	withHarness(t, func(t *testing.T, w *harness) {
		w.out.slow["b"] = time.Hour
		w.start()
		w.topic.add("b", 0)
		w.after(10 * time.Minute)
		w.topic.add("a", 0)
		w.after(time.Millisecond)
		w.topic.add("a", 0)
		w.after(10 * time.Millisecond)
		w.crash()
		w.start()
		w.after(2 * time.Second)
		w.once(3)
		for _, read := range w.targets.reads {
			require.LessOrEqual(t, read.Until-read.From, int64(6*second), read.target)
		}
	})
}

// A commit that waits for the progress topic is older than the records that were left out meanwhile.
func TestInheritedPeriodStaysUntilACommitListsItsRecords(t *testing.T) {
	slow(t)
	for _, takes := range []time.Duration{700 * time.Millisecond, 2600 * time.Millisecond} {
		withHarness(t, func(_ *testing.T, w *harness) {
			w.metadataLimit = 1024
			w.progress.latency = 800 * time.Millisecond
			w.group.answerAfter = 10 * time.Millisecond
			w.targets.takes = takes
			w.scatter(60_000, 2*time.Second, 12*time.Second)
			w.start()
			w.after(4 * time.Second)
			w.crash()
			inherited := w.periods()[0].From
			w.after(time.Second)
			w.start()
			for w.periods()[0].From <= inherited {
				w.after(5 * time.Millisecond)
			}
			w.crash()
			w.start()
			w.after(time.Minute)
			w.once(60_000)
		})
	}
}
