package scheduler

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.uber.org/zap"

	"delay-scheduler/bucket"
	"delay-scheduler/internal/kafkaio"
	"delay-scheduler/internal/offset"
)

// manyCarriers starts a scheduler for n topics that carry at the age of 10 minutes.
func (w *harness) manyCarriers(n int) (topics []*fakeTopic) {
	w.in2003()
	logs := fakeLogs{}
	var claims []kafkaio.Claim
	for i := range n {
		name := fmt.Sprint("t", i, "-delay")
		logs[name] = newFakeTopic()
		topics, claims = append(topics, logs[name]), append(claims, kafkaio.Claim{Topic: name, TopicID: offset.TopicID{byte(i + 1)}, Committed: -1})
	}
	var err error
	w.s, err = New(Options{
		CommitInterval: time.Second, MetadataLimit: 4096, SessionTimeout: 10 * time.Second, RebalanceTimeout: time.Minute,
		Retention: func(string) time.Duration { return 20 * time.Minute },
		Source:    func(string) Source { return Source{Rules: w.rules, Carry: true} },
	}, Parts{
		Log: logs, Recaller: logs, Appender: logs, Outlet: w.out, Budget: bucket.NewBudget(w.limit),
		Clock: NewClock(w.clock.wall, w.clock.boot, time.Minute, w.jump),
	}, zap.NewNop(), nil)
	require.NoError(w.t, err)
	w.s.Assign(w.group.next(), claims)
	w.t.Cleanup(func() { w.after(time.Minute) }) // Let the fake's slow reads finish.
	return topics
}

// addToEach adds one record to each topic, each younger than the last. Reading one again takes a second.
func (w *harness) addToEach(topics []*fakeTopic) {
	for _, topic := range topics {
		topic.add("a", time.Hour)
		w.after(31 * time.Millisecond)
	}
	w.after(500 * time.Millisecond)
	for _, topic := range topics {
		topic.set(func(f *recallFaults) { f.wait = time.Second })
	}
}

func TestOldestRecordsAreCarriedFirst(t *testing.T) {
	withHarness(t, func(t *testing.T, w *harness) {
		topics := w.manyCarriers(3 * carriers)
		first, waiting := topics[:carriers], topics[carriers:]
		w.after(500 * time.Millisecond) // Idle partitions wake at whole seconds; this makes the first group wake 1 s earlier.
		w.addToEach(first)
		w.addToEach(waiting)
		for _, topic := range first { // Slow reads keep these topics carrying until all other topics are queued to carry.
			topic.set(func(f *recallFaults) { f.wait = 1900 * time.Millisecond })
		}
		w.after(10*time.Minute - 5*time.Second)
		for range 150 {
			w.after(100 * time.Millisecond)
			for i, topic := range waiting[:carriers] {
				require.GreaterOrEqual(t, topic.appended().copies, waiting[carriers+i].appended().copies, "a younger record came first")
			}
		}
		for _, topic := range topics {
			require.Equal(t, 1, topic.appended().copies)
		}
	})
}

func TestCarryPrefersPartitionWithOldestRecords(t *testing.T) {
	slow(t)
	const n = carryPass + 1
	withHarness(t, func(t *testing.T, w *harness) {
		topics := w.manyCarriers(3 * carriers)
		for range n {
			topics[0].add("a", time.Hour)
		}
		w.after(time.Second)
		w.addToEach(topics[1:])
		for _, topic := range topics[1:] {
			topic.set(func(f *recallFaults) { f.stuck = true })
		}
		w.after(10*time.Minute - 2*time.Second)
		for i := 0; topics[0].appended().copies < carryPass; i++ {
			require.Less(t, i, 1000)
			w.after(100 * time.Millisecond)
		}
		w.after(300 * time.Millisecond)
		require.Equal(t, n, topics[0].appended().copies)
	})
}

func TestUnreadablePartitionDoesNotBlockCarry(t *testing.T) {
	withHarness(t, func(t *testing.T, w *harness) {
		topics := w.manyCarriers(3 * carriers)
		w.addToEach(topics)
		last := len(topics) - 1
		for _, topic := range topics[:last] {
			topic.set(func(f *recallFaults) { f.stuck = true })
		}
		w.after(10*time.Minute + 3*carryTimeout)
		require.Equal(t, 1, topics[last].appended().copies)
	})
}

// Old records may be on cold storage, which takes longer to answer than a turn lasts at first.
func TestSlowReadsStillCarry(t *testing.T) {
	for _, partitions := range []int{1, 3 * carriers} {
		t.Run(fmt.Sprint(partitions), func(t *testing.T) {
			withHarness(t, func(t *testing.T, w *harness) {
				topics := w.manyCarriers(partitions)
				w.addToEach(topics)
				for _, topic := range topics {
					topic.set(func(f *recallFaults) { f.wait = 5 * carryTimeout })
				}
				w.after(15 * time.Minute)
				for _, topic := range topics {
					require.Equal(t, 1, topic.appended().copies)
				}
			})
		})
	}
}
