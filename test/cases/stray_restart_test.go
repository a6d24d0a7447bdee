package cases

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"delay-scheduler/delay"
	"delay-scheduler/internal/testing/testkafka"
)

// twoPartitionShop sets timers in partition 0, whose cancels stray into partition 1.
type twoPartitionShop struct {
	*strayShop

	orders int // the next order's number
}

func newTwoPartitionShop(t *testing.T) *twoPartitionShop {
	s := &twoPartitionShop{strayShop: &strayShop{testEnv: newTestEnv(t, testkafka.Need(t))}}
	s.createWith("delay", 2, testkafka.LogAppendTime())
	s.create("a", "dlq")
	return s
}

func (s *twoPartitionShop) run(members int) {
	s.members = nil
	for range members {
		s.members = append(s.members, s.startUnready())
	}
}

// next returns records for n new orders whose keys belong in a partition.
func (s *twoPartitionShop) next(partition int32, n int, record func(name string) *kgo.Record) (records []*kgo.Record) {
	for ; len(records) < n; s.orders++ {
		if r := s.place(delay.Murmur2, 2, s.orders, s.orders+1, record)[0]; r.Partition == partition {
			records = append(records, r)
		}
	}
	return records
}

func (s *twoPartitionShop) send(records ...*kgo.Record) time.Time {
	testkafka.ProduceTo(s.t, s.broker, records...)
	return time.Now()
}

// strays returns a cancel for each timer, in the other partition.
func (s *twoPartitionShop) strays(timers ...*kgo.Record) (cancels []*kgo.Record) {
	for _, timer := range timers {
		r := s.cancelOf("close")
		r.Key, r.Partition = timer.Key, 1-timer.Partition
		cancels = append(cancels, r)
	}
	return cancels
}

// cancelUnsampled writes stray cancels into partition 1, and so many others behind them that no sample has them.
func (s *twoPartitionShop) cancelUnsampled(timers []*kgo.Record) {
	s.send(append(s.strays(timers...), s.next(1, 300, s.cancelOf)...)...)
}

func TestStrayCancelIsRepairedAfterItsReaderIsRestarted(t *testing.T) {
	t.Parallel()
	s := newTwoPartitionShop(t)
	s.run(1)
	awaitGroup(t, s.members, 2, 0)
	paid := s.next(0, 1, s.timer("paid", 20*time.Second))
	s.awaitAge(s.send(append(s.next(0, 1, s.timer("unpaid", time.Hour)), paid...)...), time.Second)
	s.cancelUnsampled(paid)
	require.Eventually(t, func() bool {
		return slices.ContainsFunc(s.members[0].status().Partitions, func(p partitionStatus) bool { return p.Position > 300 })
	}, waitTimeout, 10*time.Millisecond)
	s.stopMembers()
	s.run(1)
	awaitGroup(t, s.members, 2, 1)
	require.Empty(t, s.values("a"))
}

func TestStrayCancelsOfAShortOutageAreRepairedBeforeSending(t *testing.T) {
	t.Parallel()
	const paid, outage = 30, 12 * time.Second
	s := newTwoPartitionShop(t)
	s.run(2)
	awaitGroup(t, s.members, 2, 0)
	timers := s.next(0, paid, s.timer("paid", outage))
	set := s.send(append(s.next(0, 1, s.timer("unpaid", outage)), timers...)...)
	awaitGroup(t, s.members, 2, paid+1)
	s.stopMembers()
	stopped := time.Now()
	s.awaitAge(set, time.Second)
	s.cancelUnsampled(timers)
	s.awaitAge(stopped, outage)
	s.run(2)
	awaitGroup(t, s.members, 2, 0)
	require.Equal(t, []string{"unpaid"}, s.values("a"))
}

func TestSecondRoundOfStrayCancelsIsRepaired(t *testing.T) {
	t.Parallel()
	s := newTwoPartitionShop(t)
	s.run(2)
	s.send(s.next(1, 1, s.timer("unpaid", time.Hour))...) // So that the owner of the strays' partition looks at them.
	awaitGroup(t, s.members, 2, 1)
	for round := range 2 {
		s.awaitAge(time.Now(), time.Duration(round)*3*time.Second) // The timers' owner has none left, and ends its search.
		timers := s.next(0, 3, s.timer("paid", 30*time.Second))
		s.awaitAge(s.send(timers...), time.Second)
		awaitGroup(t, s.members, 2, 4)
		s.cancelUnsampled(timers)
		awaitGroup(t, s.members, 2, 1)
		require.Empty(t, s.values("a"), "round %d", round)
	}
}
