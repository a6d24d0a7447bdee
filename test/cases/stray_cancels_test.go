package cases

import (
	"fmt"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"delay-scheduler/delay"
	"delay-scheduler/internal/testing/testkafka"
)

// strayShop sets a timer for each order, and runs three members.
type strayShop struct {
	*testEnv

	names, delivery string
	members         []*process
}

// eachStrayShop runs a test in each delivery mode, with one scope of names each.
func eachStrayShop(t *testing.T, partitions int, test func(t *testing.T, s *strayShop)) {
	t.Helper()
	for delivery, names := range map[string]string{atLeastOnce: "key", exactlyOnce: "partition"} {
		t.Run(delivery, func(t *testing.T) {
			s := &strayShop{testEnv: newTestEnv(t, testkafka.Need(t)), names: names, delivery: delivery}
			s.createWith("delay", partitions, testkafka.LogAppendTime())
			s.create("a", "dlq")
			test(t, s)
		})
	}
}

func (s *strayShop) startMembers() {
	s.members = nil
	for range 3 {
		sources := fmt.Sprintf("sources:\n  - {topics: [%s], carry: true, names: %s}", s.topic("delay"), s.names)
		s.members = append(s.members, s.startUnready(sources, "delivery: "+s.delivery))
	}
}

func (s *strayShop) stopMembers() {
	for _, p := range s.members {
		p.stop()
	}
}

func orderKey(i int) string { return "order-" + strconv.Itoa(i) }

// place returns a record for each of the orders [from, below), in the partition that a partitioner chooses.
func (s *strayShop) place(by delay.Partitioner, partitions int32, from, below int, record func(name string) *kgo.Record) (records []*kgo.Record) {
	for i := from; i < below; i++ {
		name := "close"
		if s.names == "partition" {
			name += "-" + strconv.Itoa(i)
		}
		r := record(name)
		r.Key, r.Partition = []byte(orderKey(i)), partitionBy(by, orderKey(i), partitions)
		records = append(records, r)
	}
	return records
}

// write writes what place returns, and returns a time after that. The broker of these tests has this machine's clock.
func (s *strayShop) write(by delay.Partitioner, partitions int32, from, below int, record func(name string) *kgo.Record) time.Time {
	testkafka.ProduceTo(s.t, s.broker, s.place(by, partitions, from, below, record)...)
	return time.Now()
}

func (s *strayShop) timer(value string, wait time.Duration) func(string) *kgo.Record {
	return func(name string) *kgo.Record { return s.order(value, wait.Milliseconds(), text("delay-name", name)) }
}

func (s *strayShop) awaitAge(written time.Time, age time.Duration) {
	require.Eventually(s.t, func() bool { return time.Since(written) > age+time.Millisecond }, waitTimeout, 50*time.Millisecond)
}

// requireDelivered checks that the target gets exactly the orders [from, below), with a value, and that nothing is reported.
func (s *strayShop) requireDelivered(partitions, from, below int, value string) {
	s.t.Helper()
	awaitGroup(s.t, s.members, partitions, 0)
	var want, got []string
	for i := from; i < below; i++ {
		want = append(want, orderKey(i)+" "+value)
	}
	for _, r := range testkafka.ReadOn(s.t, s.broker, s.topic("a"), len(want), waitTimeout, time.Second) {
		got = append(got, string(r.Key)+" "+string(r.Value))
	}
	require.Len(s.t, got, len(want))
	require.ElementsMatch(s.t, want, got)
	require.False(s.t, slices.ContainsFunc(s.members, func(p *process) bool { return p.degraded("missed_cancel") }))
}

func TestCancelsWithAnotherPartitionerAreRepaired(t *testing.T) {
	t.Parallel()
	const partitions, paid, orders = 6, 100, 110
	eachStrayShop(t, partitions, func(t *testing.T, s *strayShop) {
		s.startMembers()
		set := s.write(delay.Murmur2, partitions, 0, orders, s.timer("close", time.Hour))
		awaitGroup(t, s.members, partitions, orders)
		s.awaitAge(set, time.Second)
		s.write(delay.CRC32, partitions, 0, paid, s.cancelOf)
		awaitGroup(t, s.members, partitions, orders-paid)
		require.NotEqual(t, "warn", s.check()["key_partitions"])

		// The old cancels end no timer that is set again, not even when new members search the log from its start.
		s.stopMembers()
		s.write(delay.Murmur2, partitions, paid/2, paid, s.timer("again", time.Hour))
		s.startMembers()
		awaitGroup(t, s.members, partitions, orders-paid/2)
		s.write(delay.CRC32, partitions, paid, orders, s.cancelOf)
		awaitGroup(t, s.members, partitions, paid/2)
		s.cli("pending", "release", "--all", "--yes")
		s.requireDelivered(partitions, paid/2, paid, "again")
	})
}

func TestReplacementsAfterAddingPartitionsAreRepaired(t *testing.T) {
	t.Parallel()
	const before, after, orders = 3, 8, 90
	eachStrayShop(t, before, func(t *testing.T, s *strayShop) {
		s.startMembers()
		set := s.write(delay.Murmur2, before, 0, orders, s.timer("old", time.Hour))
		awaitGroup(t, s.members, before, orders)
		s.broker.AddPartitions(s.topic("delay"), after)
		s.awaitAge(set, time.Second)
		s.write(delay.Murmur2, after, 0, orders, s.timer("new", time.Second))
		s.requireDelivered(after, 0, orders, "new")
	})
}

func TestCancelsDuringAnOutageAreRepairedBeforeSending(t *testing.T) {
	t.Parallel()
	const partitions, paid, orders, wait = 6, 30, 40, 3 * time.Second
	eachStrayShop(t, partitions, func(t *testing.T, s *strayShop) {
		s.startMembers()
		s.write(delay.Murmur2, partitions, 0, orders, s.timer("first", time.Hour))
		awaitGroup(t, s.members, partitions, orders)
		s.stopMembers()
		set := s.write(delay.Murmur2, partitions, 0, orders, s.timer("close", wait))
		s.awaitAge(set, time.Second)
		s.write(delay.CRC32, partitions, 0, paid, s.cancelOf)
		s.write(delay.Murmur2, partitions, orders, orders+3000, s.cancelOf) // They push the stray cancels out of the sample...
		s.write(delay.CRC32, partitions, orders, orders+30, s.cancelOf)     // ...which sees only these.
		s.awaitAge(set, 10*time.Second)
		s.startMembers()
		s.requireDelivered(partitions, paid, orders, "close")
	})
}

func TestSingleStrayCancelInBusyTopicIsRepaired(t *testing.T) {
	t.Parallel()
	const partitions, orders = 6, 60
	eachStrayShop(t, partitions, func(t *testing.T, s *strayShop) {
		s.startMembers()
		set := s.write(delay.Murmur2, partitions, 0, orders, s.timer("close", time.Hour))
		awaitGroup(t, s.members, partitions, orders)
		s.awaitAge(set, time.Second)
		owner := func(by delay.Partitioner, order int) int {
			return slices.IndexFunc(s.members, func(p *process) bool {
				return slices.ContainsFunc(p.status().Partitions, func(st partitionStatus) bool {
					return st.Partition == partitionBy(by, orderKey(order), partitions)
				})
			})
		}
		paid := 0
		for owner(delay.Murmur2, paid) == owner(delay.CRC32, paid) {
			paid++
		}
		// In one batch, so that no sample has the stray cancel. Only its partition's owner reads it.
		records := s.place(delay.CRC32, partitions, paid, paid+1, s.cancelOf)
		for _, r := range s.place(delay.Murmur2, partitions, orders, orders+3000, s.cancelOf) {
			if r.Partition == records[0].Partition {
				records = append(records, r)
			}
		}
		testkafka.ProduceTo(t, s.broker, records...)
		awaitGroup(t, s.members, partitions, orders-1)
		require.Contains(t, s.cli("history", orderKey(paid)), "by scheduler")
	})
}

func TestCarriedTimersAreRepaired(t *testing.T) {
	t.Parallel()
	const partitions, paid, orders = 3, 50, 60
	eachStrayShop(t, partitions, func(t *testing.T, s *strayShop) {
		s.startMembers()
		s.write(delay.Murmur2, partitions, 0, orders, s.timer("close", time.Hour))
		awaitGroup(t, s.members, partitions, orders)
		s.setRetention(16 * time.Second)
		awaitCarried := func(n float64) {
			require.Eventually(t, func() bool {
				carried := 0.0
				for _, p := range s.members {
					carried += p.metric(`delay_scheduler_carried_total{topic="` + s.topic("delay") + `"}`)
				}
				return carried >= n
			}, waitTimeout, 50*time.Millisecond)
		}
		awaitCarried(orders)
		s.write(delay.CRC32, partitions, 0, paid, s.cancelOf)
		awaitGroup(t, s.members, partitions, orders-paid)
		s.setRetention(-time.Millisecond)
		s.cli("pending", "release", "--all", "--yes")
		s.requireDelivered(partitions, paid, orders, "close")
	})
}
