package targets

import (
	"fmt"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/internal/testing/testseed"
	"delay-scheduler/service/cluster/state"
)

func TestCombinedSendRateOfMembersEqualsRateLimit(t *testing.T) {
	for name, arrivals := range map[string][]float64{
		"everywhere": {flood, flood, flood}, "on one": {flood, 0, 0}, "on two": {flood, 0, flood},
		"beside light traffic": {flood, 100, 7}, "uneven": {700, 300, 200}, "just above a third": {flood, 340, 0},
	} {
		t.Run(name, func(t *testing.T) {
			s := newSimulation(t, 1, "1000/s", true)
			s.group(arrivals...)
			require.InEpsilon(t, 10_000, s.measure(10*time.Second), 0.02)
			for _, p := range s.processes {
				require.GreaterOrEqual(t, float64(p.lanes[0].sent), 9.5*min(p.lanes[0].arrivals, 1000/3), "its fair share")
			}
		})
	}
}

func TestMembersTogetherObeyLowRateLimit(t *testing.T) {
	s := newSimulation(t, 1, "5/s", true)
	s.group(flood, 1, 1)
	require.InDelta(t, 50, s.measure(10*time.Second), 3)
}

func TestRateLimitIsObeyedAsMembersJoinAndLeave(t *testing.T) {
	s := newSimulation(t, 1, "1000/s", true)
	s.group(flood, flood)
	s.run(3 * time.Second)
	s.kill(s.processes[1])
	s.leave("1")
	s.run(2*time.Second + reportInterval)
	require.InEpsilon(t, 1000, s.measure(time.Second), 0.02, "the share of a dead member is taken over")
	for _, name := range []string{"2", "3"} {
		p := s.start(name, flood)
		s.measure(3 * time.Second)
		require.Positive(t, p.lanes[0].sent)
	}
}

func TestRateLimitSplitsEvenlyWithoutStateTopic(t *testing.T) {
	for want, arrivals := range map[int][]float64{9000: {flood, flood, flood}, 3000: {flood, 0, 0}} {
		s := newSimulation(t, 1, "900/s", false)
		s.group(arrivals...)
		require.InEpsilon(t, want, s.measure(10*time.Second), 0.02)
	}
}

func TestMembersTakeTurnsAtVeryLowRateLimit(t *testing.T) {
	for _, rate := range []string{"2/s", "30/m", "0.7"} {
		for topic, efficiency := range map[bool]float64{true: 0.95, false: 0.85} {
			s := newSimulation(t, 1, rate, topic)
			s.group(flood, flood, flood, flood, flood)
			want := 60 * s.config.Targets.Limits[0].PerSecond()
			n := s.measure(time.Minute)
			require.GreaterOrEqual(t, float64(n), efficiency*want, "%s, state topic %v", rate, topic)
			for _, p := range s.processes {
				require.InEpsilon(t, float64(n)/5, p.lanes[0].sent, 0.2, "%s, state topic %v", rate, topic)
			}
		}
	}
}

func TestLowRateLimitHoldsAcrossRestarts(t *testing.T) {
	s := newSimulation(t, 1, "20/h", true)
	s.step = maxRetry
	s.group(flood, 0)
	require.Equal(t, 1, s.measure(10*time.Second), "the first record does not wait")
	for _, name := range []string{"0", "1", "0"} {
		s.kill(s.processes[0])
		s.start(name, flood)
		s.run(20 * time.Second)
		s.compacted = len(s.log) - 1
	}
	s.run(warmUp + 3*time.Minute - s.now)
	require.Equal(t, 1, s.since(0))
	require.Equal(t, 1, s.measure(10*time.Second), "the restarts delay the second record by seconds at most")
}

func TestLowRateLimitSendsNothingIfStateTopicIsUnwritable(t *testing.T) {
	s := newSimulation(t, 1, "1/m", true)
	s.step = maxRetry
	p := s.start("a", flood)
	p.cannotWrite = true
	s.run(90 * time.Second)
	troubles := p.reporter.Troubles()
	s.kill(p)
	p = s.start("a", flood)
	require.Equal(t, 1, s.measure(10*time.Second))
	require.Len(t, troubles, 1)
	require.Contains(t, troubles[0].Detail, "nothing is sent to slow")
	require.Empty(t, p.reporter.Troubles())
}

func TestRateLimitedMemberSendsSoonAfterItWasSuspended(t *testing.T) {
	s := newSimulation(t, 1, "1/h", true)
	s.group(0, 0)
	p := s.processes[0]
	for p.lanes[0].waiting = 1; p.writing == nil || p.writing[0].Report.Limits.Claims["slow"].Count == 0; {
		s.run(s.step)
	}
	p.stalledUntil = s.now + 10*time.Second
	require.Equal(t, 1, s.measure(15*time.Second))
}

// The others still hear the member, and go back to claims when the one that kept all in time slots leaves.
func TestRateLimitIsNotExceededIfMemberCannotWriteClaims(t *testing.T) {
	for offset := range 4 {
		s := newSimulation(t, 1, "1/s", true)
		s.seats = []string{"dead"}
		s.group(flood, flood)
		s.run(time.Duration(offset) * time.Second)
		s.processes[1].cannotWrite = true
		s.leave("dead")
		s.measure(10 * time.Second)
	}
}

// The stalled member cannot tell how old the last report of the dead one is, which the others still hear.
func TestRateLimitIsNotExceededIfMembersStallAndCrash(t *testing.T) {
	for offset := range 4 {
		s := newSimulation(t, 1, "1/s", true)
		s.group(0, flood, 0)
		s.run(time.Duration(offset) * 700 * time.Millisecond)
		s.processes[0].stalledUntil = s.now + 6*time.Second
		s.run(6*time.Second - 2*s.step)
		s.kill(s.processes[2])
		s.processes[0].lanes[0].arrivals = flood
		s.measure(10 * time.Second)
	}
}

func TestProcessOutsideGroupSharesGroupsRateLimit(t *testing.T) {
	s := newSimulation(t, 1, "100/s", true)
	s.group(flood, 0)
	guest := s.start("", flood)
	s.run(warmUp)
	require.InEpsilon(t, 500, s.measure(5*time.Second), 0.02)
	require.InEpsilon(t, 250, guest.lanes[0].sent, 0.02)

	s = newSimulation(t, 1, "100/s", false)
	s.start("", flood)
	require.Zero(t, s.measure(5*time.Second), "without the state topic it cannot know what the group sends")

	s = newSimulation(t, 1, "100/s", true)
	s.group(flood)
	guest = s.start("", flood)
	guest.cannotWrite = true
	s.measure(5 * time.Second)
	guest.cannotWrite = false
	s.measure(10 * time.Second)
	require.Positive(t, guest.lanes[0].sent)
}

func TestRateLimitShareIsReservedForMemberThatRequestsNone(t *testing.T) {
	s := newSimulation(t, 1, "900/s", true)
	s.seats = []string{"silent"}
	s.group(flood, 0)
	require.InEpsilon(t, 3000, s.measure(5*time.Second), 0.03)

	s.log = append(s.log, state.Entry{Report: &state.Report{Member: "silent"}})
	s.run(time.Second)
	require.InEpsilon(t, 3000, s.measure(5*time.Second), 0.03)
}

func TestRateAllowanceUnusedByBlockedLaneGoesToOthers(t *testing.T) {
	s := newSimulation(t, 1, "1000/s", true)
	s.start("a", flood, flood).lanes[0].refuses = true
	s.start("b", flood).lanes[0].refuses = true
	s.run(warmUp + 2*time.Second)
	require.InEpsilon(t, 5000, s.measure(5*time.Second), 0.02)
}

func TestPartitionsShareRateLimitFairly(t *testing.T) {
	seed := testseed.Get(t)
	for i, rate := range []string{"1/s", "30/m", "7/s", "100/s", "5000/s", "200000/s"} {
		s := newSimulation(t, seed+uint64(i), rate, i%2 == 0)
		p := s.start("a", make([]float64, 2+s.r.IntN(12))...)
		s.run(warmUp)
		perSecond := s.config.Targets.Limits[0].PerSecond()
		for j, l := range p.lanes {
			l.waiting = 30 * perSecond * float64(1+j*j*j)
		}
		n := float64(s.measure(30 * time.Second))
		require.GreaterOrEqual(t, n, 0.97*30*perSecond, rate)
		for _, l := range p.lanes {
			// The first lane has two turns before those that queue behind it, and the last round is incomplete.
			require.InDelta(t, n/float64(len(p.lanes)), l.sent, 3+perSecond/5, rate)
		}
	}
}

// After any faults the limit has held in every window, and then the backlog drains and every lane gets its turn.
func TestRateLimitHoldsUnderRandomFaults(t *testing.T) {
	seed := testseed.Get(t)
	for i := range uint64(24) {
		rate := []string{"1/s", "2/s", "5/s", "30/m", "100/m", "2.5/s", "40/s", "1000/s"}[i%8]
		t.Run(fmt.Sprint(seed+i), func(t *testing.T) {
			s := newSimulation(t, seed+i, rate, i%3 > 0)
			s.step = 4 * minRetry
			s.start("0", flood, flood)
			for range 25 {
				s.disturb()
				s.run(s.upTo(4 * time.Second))
			}
			s.requireCeiling()

			s.latency = s.step
			for _, p := range s.processes {
				p.cannotWrite = false
				for _, l := range p.lanes {
					l.waiting, l.refuses = flood, false
				}
			}
			s.dropDead()
			s.run(12 * time.Second)
			perSecond := s.config.Targets.Limits[0].PerSecond()
			d := time.Duration(max(8, 5*float64(len(s.processes))/perSecond) * float64(time.Second))
			require.GreaterOrEqual(t, float64(s.measure(d)), 0.8*perSecond*d.Seconds()-1, rate)
			for _, p := range s.processes {
				for _, l := range p.lanes {
					require.Positive(t, l.sent, rate)
				}
			}
		})
	}
}

// disturb causes one random change or fault.
func (s *simulation) disturb() {
	p := s.processes[s.r.IntN(len(s.processes))]
	perSecond := s.config.Targets.Limits[0].PerSecond()
	arrivals := func() float64 { return []float64{0, perSecond / 10, perSecond / 2, flood, flood}[s.r.IntN(5)] }
	switch s.r.IntN(12) {
	case 0, 1:
		if len(s.processes) < 5 {
			s.start(strconv.Itoa(s.r.Int()), arrivals(), arrivals()).cannotWrite = s.r.IntN(8) == 0
		}
	case 2: // a crash
		if len(s.processes) > 1 {
			s.kill(p)
		}
	case 3:
		s.dropDead()
	case 4: // a restart, with or without a rebalance
		if s.kill(p); p.name != "" && s.r.IntN(2) == 0 {
			s.leave(p.name)
		}
		s.start(p.name, arrivals(), arrivals())
	case 5:
		p.stalledUntil = s.now + s.upTo(10*time.Second)
	case 6:
		p.cannotWrite = !p.cannotWrite
	case 7:
		s.latency = []time.Duration{s.step, 100 * time.Millisecond, 700 * time.Millisecond}[s.r.IntN(3)]
	case 8:
		if s.topic && len(s.processes) < 5 {
			s.start("", arrivals())
		}
		s.topic = s.topic || s.r.IntN(3) == 0
	case 9:
		p.lanes[0].refuses = !p.lanes[0].refuses
	default:
		for _, l := range p.lanes {
			l.arrivals, l.waiting = arrivals(), 0
		}
	}
}

// dropDead removes the members whose process has ended from the group, as their session timeout does.
func (s *simulation) dropDead() {
	for _, name := range s.seats {
		if !slices.ContainsFunc(s.processes, func(p *process) bool { return p.name == name }) {
			s.leave(name)
		}
	}
}

// A window of minutes outlasts the processes. Their successors need their reports, or else must have no state topic.
func TestLowRateLimitHoldsUnderRandomFaults(t *testing.T) {
	for seed := range testseed.Range(t, 4) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			topic := seed%4 > 0
			s := newSimulation(t, seed, "1/2m", topic)
			s.step = maxRetry
			s.start("0", flood, flood)
			for range 25 {
				s.disturb()
				s.topic = topic
				s.run(s.upTo(time.Minute))
			}
			s.requireCeiling()
		})
	}
}
