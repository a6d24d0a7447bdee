package targets

import (
	"fmt"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/internal/testing/testseed"
)

func TestRateLimitedThroughputFallsInProportionToProduceLatency(t *testing.T) {
	for _, mean := range []time.Duration{10 * time.Millisecond, 50 * time.Millisecond} {
		for _, arrivals := range [][]float64{{flood, 0, 0}, {flood, flood, flood}} {
			s := newSimulation(t, 1, "1000/s", true)
			s.produce = 2 * mean
			s.group(arrivals...)
			s.run(2 * time.Second)
			require.InEpsilon(t, 10_000/(1+mean.Seconds()), s.measure(10*time.Second), 0.03, "%v, %v", mean, arrivals)
		}
	}
}

// The other member takes over the claim of one that it no longer hears, whose records are still on their way.
func TestRateLimitHoldsWhileWritesAreBlocked(t *testing.T) {
	s := newSimulation(t, 1, "100/s", true)
	s.group(flood, 0)
	s.run(2 * time.Second)
	s.processes[0].blockedUntil, s.processes[1].lanes[0].arrivals = s.now+15*time.Second, flood
	s.measure(20 * time.Second)
	require.InEpsilon(t, 500, s.measure(5*time.Second), 0.02)
}

// Whatever the target's latency, the limit holds in its log while shares pass between members and replays.
func TestRateLimitHoldsWithSlowBroker(t *testing.T) {
	for seed := range testseed.Range(t, 12) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			s := newSimulation(t, seed, []string{"1/s", "30/m", "5/s", "20/s", "100/s", "1000/s"}[seed%6], true)
			s.step = 4 * minRetry
			limit := s.config.Targets.Limits[0]
			for i := range 3 {
				s.start(strconv.Itoa(i), flood)
			}
			members := s.processes
			s.start("", flood)
			for range 25 {
				switch s.r.IntN(4) {
				case 0:
					s.produce = []time.Duration{0, 100 * time.Millisecond, 2 * time.Second, 10 * time.Second}[s.r.IntN(4)]
				case 1:
					if windowOf(limit).n >= len(members) { // Otherwise a silent member puts all in time slots.
						members[s.r.IntN(len(members))].blockedUntil = s.now + s.upTo(15*time.Second)
					}
				default:
					l := s.processes[s.r.IntN(len(s.processes))].lanes[0]
					l.arrivals, l.waiting = []float64{0, limit.PerSecond() / 3, flood}[s.r.IntN(3)], 0
				}
				s.run(s.upTo(4 * time.Second))
			}
			s.produce, members[0].lanes[0].waiting = 0, flood
			s.run(20 * time.Second)
			require.GreaterOrEqual(t, float64(s.measure(10*time.Second)), 8*limit.PerSecond(), "nothing stays counted")
		})
	}
}
