package scheduler

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"go.uber.org/zap"

	"delay-scheduler/bucket"
	"delay-scheduler/delay"
	"delay-scheduler/internal/kafkaio"
	"delay-scheduler/internal/offset"
)

const idlePartitions = 50

// idleHarness is a scheduler whose partitions have a log each. It counts their loop turns and commits.
type idleHarness struct {
	*harness

	logs      [idlePartitions]*fakeTopic
	budget    *bucket.Budget
	turns     atomic.Int64
	retention atomic.Int64

	mu      sync.Mutex // guards what follows
	commits [idlePartitions]int
	fails   map[int32]error // commit errors by partition; -1: all
}

// whenIdle runs a test with one record in each partition, due in an hour.
func whenIdle(t *testing.T, f func(t *testing.T, b *idleHarness)) {
	t.Helper()
	withHarness(t, func(t *testing.T, w *harness) {
		b := &idleHarness{harness: w, budget: bucket.NewBudget(w.limit), fails: map[int32]error{}}
		var claims []kafkaio.Claim
		for i := range b.logs {
			b.logs[i] = newFakeTopic()
			b.logs[i].add("a", time.Hour)
			claims = append(claims, kafkaio.Claim{Topic: "a-delay", Partition: int32(i), Committed: -1})
		}
		var err error
		w.s, err = New(Options{
			CommitInterval: time.Second, MetadataLimit: 4096, SessionTimeout: 10 * time.Second, RebalanceTimeout: time.Minute,
			Source:    func(string) Source { return Source{Rules: w.rules} },
			Retention: func(string) time.Duration { return time.Duration(b.retention.Load()) },
		}, Parts{
			Log: b, Recaller: b, Outlet: countingOutlet{b}, Budget: b.budget, Clock: NewClock(w.clock.wall, w.clock.boot, time.Minute, JumpSend),
		}, zap.NewNop(), nil)
		require.NoError(t, err)
		w.s.Assign(b, claims)
		w.after(20 * time.Second)
		f(t, b)
	})
}

func (b *idleHarness) Resume(_ string, partition int32, _ offset.TopicID, from int64, _ offset.Position) kafkaio.Stream {
	return b.logs[partition].open(from, offset.Position{}, nil)
}

func (b *idleHarness) ResumeSparse(topic string, partition int32, id offset.TopicID, from int64, reached offset.Position, _ func(int64) int64) kafkaio.Stream {
	return b.Resume(topic, partition, id, from, reached)
}

func (b *idleHarness) HighWatermark(ctx context.Context, topic string, partition int32, id offset.TopicID) (int64, error) {
	return fakeLogs{topic: b.logs[partition]}.HighWatermark(ctx, topic, partition, id)
}

func (b *idleHarness) Recall(topic string, partition int32, id offset.TopicID, ranges []kafkaio.Range) kafkaio.Stream {
	return b.logs[partition].Recall(topic, partition, id, ranges)
}

func (b *idleHarness) ID() string { return "1" }

func (b *idleHarness) Commit(commits []kafkaio.Commit) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, c := range commits {
		err := b.fails[c.Partition]
		if err == nil {
			err = b.fails[-1]
		}
		b.commits[c.Partition]++
		c.Done(err)
	}
}

func (b *idleHarness) fail(partition int32, err error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.fails[partition] = err
}

// takeCommits returns the commits of each partition since the last call.
func (b *idleHarness) takeCommits() []int {
	b.mu.Lock()
	defer b.mu.Unlock()
	defer clear(b.commits[:])
	return slices.Clone(b.commits[:])
}

func (b *idleHarness) count(reason string) int {
	return len(slices.DeleteFunc(b.s.Troubles(), func(t kafkaio.Trouble) bool { return t.Reason != reason }))
}

type countingOutlet struct{ b *idleHarness }

func (o countingOutlet) Open(topic string, partition int32, rules *delay.Rules) Port {
	return turnCounter{o.b.out.Open(topic, partition, rules), &o.b.turns}
}

// turnCounter counts turns: each drains the port once.
type turnCounter struct {
	Port

	turns *atomic.Int64
}

func (p turnCounter) Drain(f func(bucket.Entry, delay.Outcome)) {
	p.turns.Add(1)
	p.Port.Drain(f)
}

func TestIdlePartitionsShareTimerAndLease(t *testing.T) {
	whenIdle(t, func(t *testing.T, b *idleHarness) {
		const minutes = 10
		b.takeCommits()
		b.turns.Store(0)
		for range minutes * 60 {
			b.after(time.Second)
			require.Empty(t, b.s.Troubles())
			for _, st := range b.s.Partitions() {
				require.LessOrEqual(t, st.CommitAge, 10*time.Second/3)
			}
		}
		commits, total := b.takeCommits(), 0
		for _, n := range commits {
			total += n
		}
		require.GreaterOrEqual(t, slices.Min(commits), minutes-1, "each partition repeats its commit")
		require.LessOrEqual(t, total, minutes*(idlePartitions+18), "and one renews the lease, 18 times a minute")
		require.LessOrEqual(t, int(b.turns.Load()), 4*total, "a loop wakes only to commit")
	})
}

func TestIdlePartitionSendsWithoutCommittingFirst(t *testing.T) {
	whenIdle(t, func(t *testing.T, b *idleHarness) {
		for i, log := range b.logs {
			b.after(11 * time.Second)
			b.fail(int32(i), kafkaio.ErrUnavailable)
			log.add("a", 0)
			synctest.Wait()
			require.Len(t, b.out.all(), i+1)
			b.fail(int32(i), nil)
		}
		b.after(time.Hour)
		require.Len(t, b.out.all(), 2*idlePartitions)
		for _, s := range b.out.all() {
			require.Equal(t, s.due, s.at.UnixMilli())
		}
	})
}

func TestSharedLeaseEndsWithoutCommits(t *testing.T) {
	whenIdle(t, func(t *testing.T, b *idleHarness) {
		b.fail(-1, kafkaio.ErrUnavailable)
		b.after(8 * time.Second)
		require.Equal(t, idlePartitions, b.count(DegradedLease))
		require.Equal(t, idlePartitions, b.count(DegradedCommit))
		b.logs[7].add("a", 0)
		b.after(time.Minute)
		require.Empty(t, b.out.all())
		b.fail(-1, nil)
		b.after(2 * time.Second)
		require.Len(t, b.out.all(), 1)
		require.Empty(t, b.s.Troubles())
	})
}

func TestPartitionWithFailingCommitsLosesLease(t *testing.T) {
	whenIdle(t, func(t *testing.T, b *idleHarness) {
		b.fail(7, kafkaio.ErrUnavailable)
		b.after(repeatEvery + 10*time.Second)
		b.logs[7].add("refused", 0)
		b.logs[8].add("accepted", 0)
		b.after(time.Second)
		require.Len(t, b.out.all(), 1)
		require.Equal(t, "accepted", b.out.all()[0].target)
		require.Equal(t, 1, b.count(DegradedLease))
	})
}

func TestSharedLeaseNeedsCommitInSameSessionSinceClockJump(t *testing.T) {
	c, g := startCommitter()
	c.shareLease(g.next(), 20*time.Second)
	require.False(t, c.lease.holds(21*time.Second))
	c.lease.observeJumps(1, 10*time.Second)
	c.shareLease(c.session, 9*time.Second)
	require.False(t, c.lease.holds(10*time.Second))
	c.shareLease(c.session, 11*time.Second)
	require.True(t, c.lease.holds(31*time.Second))
	require.False(t, c.lease.holds(32*time.Second))
}

func TestIdlePartitionsSendRecordsMadeDueByClockJump(t *testing.T) {
	slow(t)
	for name, change := range map[string]func(*fakeClock){
		"jump":       func(c *fakeClock) { c.stepBy(time.Hour) },
		"small step": func(c *fakeClock) { c.stepBy(30 * time.Second) },
		"suspension": func(c *fakeClock) { c.suspend(30 * time.Second) },
	} {
		t.Run(name, func(t *testing.T) {
			whenIdle(t, func(t *testing.T, b *idleHarness) {
				b.after(time.Hour - 45*time.Second)
				change(b.clock)
				b.after(time.Second)
				require.Len(t, b.out.all(), idlePartitions)
				b.noneEarly()
			})
		})
	}
}

func TestFencedIdlePartitionSendsNothingAfterVMPause(t *testing.T) {
	for name, pause := range map[string]func(*fakeClock, time.Duration){"jump": (*fakeClock).stepBy, "suspension": (*fakeClock).suspend} {
		t.Run(name, func(t *testing.T) {
			whenIdle(t, func(t *testing.T, b *idleHarness) {
				b.fail(-1, kafkaio.ErrFenced)
				pause(b.clock, 2*time.Hour)
				b.logs[7].add("a", 0)
				b.after(time.Minute)
				require.Empty(t, b.out.all())
			})
		})
	}
}

func TestDeletedTopicDegradesHealthEvenIfPartitionIsIdle(t *testing.T) {
	whenIdle(t, func(t *testing.T, b *idleHarness) {
		b.fail(40, kafkaio.ErrGone)
		b.logs[40].notify(kafkaio.Batch{Err: kafkaio.ErrGone})
		b.after(4 * time.Second)
		require.Equal(t, 1, b.count(degradedGone), "soon after a fetch error")
		b.fail(41, kafkaio.ErrGone)
		b.after(repeatEvery + 2*time.Second)
		require.Equal(t, 2, b.count(degradedGone), "and without one")
	})
}

func TestShortenedRetentionMarksIdlePartitionsRecordsAtRisk(t *testing.T) {
	whenIdle(t, func(t *testing.T, b *idleHarness) {
		b.retention.Store(int64(time.Minute))
		b.after(time.Second + statusEvery)
		for _, st := range b.s.Partitions() {
			require.EqualValues(t, 1, st.AtRisk)
		}
	})
}

func TestIdlePartitionsEvictPayloadsWhenMemoryBudgetAsks(t *testing.T) {
	whenIdle(t, func(t *testing.T, b *idleHarness) {
		b.budget.Ask(time.Now().UnixMilli())
		b.after(time.Second + statusEvery)
		for _, st := range b.s.Partitions() {
			require.Equal(t, 1, st.Far)
		}
		b.after(time.Hour)
		require.Len(t, b.out.all(), idlePartitions)
		for _, s := range b.out.all() {
			require.Equal(t, s.due, s.at.UnixMilli(), "the payload was not prefetched")
		}
	})
}

func TestIdleLoopThatHangsIsReportedAsStuck(t *testing.T) {
	whenIdle(t, func(t *testing.T, b *idleHarness) {
		release := make(chan struct{})
		defer close(release)
		b.s.all()[7].do(func(*partition) { <-release })
		b.after(stuckAfter)
		require.Empty(t, b.s.Troubles())
		b.after(time.Second)
		require.Equal(t, []kafkaio.Trouble{{Reason: degradedStuck, Subject: "a-delay/7", Detail: "the partition loop has made no progress for 11s"}}, b.s.Troubles())
	})
}
