package targets

import (
	"fmt"
	"slices"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/internal/testing/testseed"
)

// simulateStandbys returns an idle group whose first members own the partitions, and whose standbys have stopped reporting.
func simulateStandbys(t *testing.T, seed uint64, rate string, partitions, members int) *simulation {
	s := newSimulation(t, seed, rate, true)
	s.partitions = partitions
	s.group(make([]float64, members)...)
	s.run(2 * silentAfter)
	return s
}

func (s *simulation) floodAll() {
	for _, p := range s.processes {
		p.lanes[0].arrivals = flood
	}
}

// reportsIn runs for a time, and returns how many reports were written in it.
func (s *simulation) reportsIn(d time.Duration) int {
	before := len(s.log)
	s.run(d)
	return len(s.log) - before
}

func TestStandbysWriteNoReportsAndTakeNothingOfALimit(t *testing.T) {
	for _, members := range []int{30, 300} {
		if testing.Short() && members > 30 {
			continue
		}
		s := simulateStandbys(t, 1, "100/s", 12, members)
		require.Equal(t, 12*5, s.reportsIn(5*time.Second), "%d members", members)
		s.produce = 100 * time.Millisecond
		s.processes[0].lanes[0].arrivals = flood
		require.GreaterOrEqual(t, s.measure(5*time.Second), 85*5, "%d members", members)
	}
}

func TestDeadStandbyDelaysNoLimitedRecord(t *testing.T) {
	for rate, want := range map[string]int{"2/s": 20, "100/s": 1000} {
		s := simulateStandbys(t, 1, rate, 3, 5)
		s.kill(s.processes[4])
		s.floodAll()
		require.InEpsilon(t, want, s.measure(10*time.Second), 0.1, rate)
	}
}

func TestStandbyThatTakesOverSendsAtOnce(t *testing.T) {
	for _, partitions := range []int{1, 3} {
		s := simulateStandbys(t, 1, "100/s", partitions, 5)
		s.kill(s.processes[0])
		s.leave("0")
		s.processes[partitions-1].lanes[0].arrivals = flood
		require.Positive(t, s.measure(300*time.Millisecond), "%d partitions", partitions)
		s.run(2 * time.Second)
		require.InEpsilon(t, 500, s.measure(5*time.Second), 0.02)
	}
}

func TestStandbyDelaysItsReadsOnlyUntilItTakesOver(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := simulateStandbys(t, 1, "100/s", 1, 2)
		l := s.processes[1].reporter.Limiter
		waited := make(chan time.Duration)
		go func() {
			for range 3 {
				began := time.Now()
				l.delayRead(t.Context())
				waited <- time.Since(began)
			}
		}()
		require.Equal(t, quietReadGap, <-waited)
		synctest.Wait()
		s.movePartition(0, "1")
		s.run(2 * time.Second)
		require.Zero(t, <-waited)
		require.Zero(t, <-waited)
	})
}

func TestStandbyThatTakesOverKeepsASlowLimit(t *testing.T) {
	s := simulateStandbys(t, 1, "1/5m", 1, 3)
	s.step = maxRetry
	s.floodAll()
	require.Equal(t, 1, s.measure(10*time.Second))
	s.kill(s.processes[0])
	s.run(2 * time.Minute)
	s.leave("0")
	require.Equal(t, 1, s.measure(3*time.Minute))
}

func TestStandbyThatTakesOverAllowsForUnreportedRecords(t *testing.T) {
	for _, rate := range []string{"1/s", "100/s"} {
		s := simulateStandbys(t, 1, rate, 1, 2)
		s.processes[0].cannotWrite = true
		s.floodAll()
		s.run(12 * time.Second)
		for s.measure(s.step) == 0 {
			require.Less(t, s.now, time.Minute, "the owner sends without reports")
		}
		s.kill(s.processes[0])
		s.leave("0")
		require.Positive(t, s.measure(3*time.Second))
	}
}

func TestFormerOwnerCountsUntilItsWindowIsEmpty(t *testing.T) {
	for name, fault := range map[string]func(s *simulation){
		"slow target":     func(s *simulation) { s.produce = 12 * time.Second },
		"blocked reports": func(s *simulation) { s.processes[0].blockedUntil = s.now + 12*time.Second },
	} {
		s := simulateStandbys(t, 1, "100/s", 1, 3)
		s.floodAll()
		s.run(2 * time.Second)
		fault(s)
		s.run(time.Second)
		s.produce = 0
		s.movePartition(0, "1")
		s.run(20 * time.Second)
		require.InEpsilon(t, 500, s.measure(5*time.Second), 0.02, name)
		require.Equal(t, "1", s.log[len(s.log)-1].Report.Limits.Seat)
		require.True(t, s.processes[0].reporter.Limiter.quiet, name)
	}
}

func TestOwnerThatReturnsAsStandbyKeepsNoPart(t *testing.T) {
	s := simulateStandbys(t, 1, "100/s", 1, 2)
	s.kill(s.processes[0])
	s.leave("0")
	s.start("0", 0)
	s.floodAll()
	s.run(warmUp)
	require.InEpsilon(t, 1000, s.measure(10*time.Second), 0.02)
}

func TestLimitHoldsWhileTheGroupLosesAndRegainsItsOwners(t *testing.T) {
	for rate, want := range map[string]int{"3/s": 30, "100/s": 1000} {
		for _, gap := range []time.Duration{300 * time.Millisecond, 3 * time.Second, 15 * time.Second} {
			s := simulateStandbys(t, 1, rate, 2, 5)
			s.processes[0].omitsRole = true
			s.processes[3].omitsRole = true
			s.start("", 0)
			s.floodAll()
			s.run(warmUp)

			s.unassigned = true
			s.owners = nil
			s.rebalance(s.seats)
			s.run(gap)
			s.unassigned = false
			s.owners = []string{"3", "4"}
			s.rebalance(s.seats)
			s.run(2 * warmUp)
			require.InEpsilon(t, want, s.measure(10*time.Second), 0.1, "%s after %v", rate, gap)
		}
	}
}

func TestRateLimitHoldsWithStandbysUnderRandomFaults(t *testing.T) {
	rates := []string{"1/s", "2/s", "3/s", "30/m", "2.5/s", "40/s", "1000/s"}
	for seed := range testseed.Range(t, 28) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			s := newSimulation(t, seed, rates[seed%7], seed%5 > 0)
			s.step = 4 * minRetry
			s.partitions = 1 + s.r.IntN(3)
			for i := range 4 {
				s.start(strconv.Itoa(i), flood, flood)
			}
			s.run(warmUp)
			for range 25 {
				s.disturb()
				if len(s.seats) > 0 && s.r.IntN(4) == 0 {
					s.movePartition(s.r.IntN(len(s.owners)), s.seats[s.r.IntN(len(s.seats))])
				}
				s.run(s.upTo(4 * time.Second))
			}
			s.requireCeiling()

			s.topic = true
			s.latency = s.step
			for _, p := range s.processes {
				p.cannotWrite = false
				p.lanes[0].refuses = false
			}
			s.floodAll()
			s.dropDead()
			s.run(formerOwnerFor + 12*time.Second)
			require.GreaterOrEqual(t, float64(s.measure(10*time.Second)), 8*s.config.Targets.Limits[0].PerSecond()-1)
		})
	}
}

// movePartition gives the i-th owner's partition to a member, if that is a standby.
func (s *simulation) movePartition(i int, to string) {
	if !slices.Contains(s.owners, to) {
		s.owners = slices.Clone(s.owners)
		s.owners[i] = to
		s.rebalance(s.seats)
	}
}

func TestLimitHoldsIfMembersJoinWhileAnOwnersWritesAreBlocked(t *testing.T) {
	for _, c := range []struct {
		owners, joiners int
		blocked         time.Duration
	}{{1, 1, 3 * time.Second}, {1, 3, 3 * time.Second}, {1, 3, 10 * time.Second}, {2, 2, 20 * time.Second}} {
		t.Run(fmt.Sprint(c), func(t *testing.T) {
			s := simulateStandbys(t, 1, "100/s", 12, c.owners)
			s.floodAll()
			s.run(2 * time.Second)
			s.processes[0].blockedUntil = s.now + c.blocked
			s.run(time.Second)
			for i := range c.joiners {
				s.start("joiner"+strconv.Itoa(i), flood)
			}
			s.measure(c.blocked + 3*time.Second)
			require.GreaterOrEqual(t, s.measure(3*time.Second), 3*90)
		})
	}
}

func TestJoinerGetsItsPartBesideAnOwnerThatNeverReportsAgain(t *testing.T) {
	s := simulateStandbys(t, 1, "100/s", 12, 1)
	s.floodAll()
	s.run(2 * time.Second)
	s.processes[0].cannotWrite = true
	joiner := s.start("joiner", flood)
	s.run(formerOwnerFor + 2*time.Second)
	s.measure(3 * time.Second)
	require.GreaterOrEqual(t, joiner.lanes[0].sent, 3*45)
}

// The former owner may have the whole limit in flight, although each present owner's part is a third.
func TestLimitHoldsIfSeveralJoinersReplaceABlockedOwner(t *testing.T) {
	const blocked = 12 * time.Second
	s := simulateStandbys(t, 1, "100/s", 3, 1)
	s.floodAll()
	s.run(2 * time.Second)
	s.processes[0].blockedUntil = s.now + blocked
	s.run(time.Second)
	for i := range 3 {
		s.start("joiner"+strconv.Itoa(i), flood)
	}
	s.movePartition(0, "joiner2")
	s.run(blocked + 3*time.Second)
	s.requireCeiling()
	require.GreaterOrEqual(t, s.measure(3*time.Second), 3*90)
}
