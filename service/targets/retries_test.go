package targets

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/config"
)

func TestRetriesAndNewRecordsTakeTurnsUnderOneLimit(t *testing.T) {
	s := newSimulation(t, 1, "100/s", true)
	s.config.Targets.Limits[0].Topics = []string{"slow"}
	a := s.start("a", flood)
	a.addLane("slow-billing-redelivery", flood)
	b := s.start("b")
	b.addLane("slow-audit-v2-redelivery", flood)
	s.run(warmUp)
	require.InDelta(t, 950, s.measure(10*time.Second), 50)
	require.InEpsilon(t, a.lanes[0].sent, a.lanes[1].sent, 0.1)
	require.Greater(t, b.lanes[0].sent, 400)
}

func TestRedeliveryTopicCanHaveItsOwnLimit(t *testing.T) {
	s := newSimulation(t, 1, "100/s", true)
	s.config.Targets.Limits = append(s.config.Targets.Limits, config.TargetLimit{Topics: []string{"slow-*-redelivery"}, Rate: 20})
	p := s.start("a", flood)
	p.addLane("slow-billing-redelivery", flood)
	s.run(warmUp)
	s.measure(10 * time.Second)
	require.InDelta(t, 950, p.lanes[0].sent, 50)
	require.InDelta(t, 190, p.lanes[1].sent, 10)
}

// Release 1.1.0 limits a redelivery topic by itself under any pattern that matches it.
func TestRedeliveryTopicKeepsItsLimitInMixedGroup(t *testing.T) {
	s := newSimulation(t, 1, "100/s", true)
	old := s.start("old")
	old.reporter.Limiter.business = func(target string) string { return target }
	old.addLane("slow-billing-redelivery", flood)
	upgraded := s.start("new", flood)
	s.run(warmUp)
	upgraded.addLane("slow-billing-redelivery", flood)
	s.measure(10 * time.Second)
	require.Greater(t, old.lanes[0].sent, 400)
	require.Greater(t, upgraded.lanes[1].sent, 200)
}

func TestPartitionsShareRateByWeight(t *testing.T) {
	for _, weights := range [][]float64{{1, 3}, {0.01, 0.02, 0.07}, {10000, 5000, 1, 0.01}, {10000, 10000}} {
		s := newSimulation(t, 1, "500/s", true)
		p := s.start("a", slices.Repeat([]float64{flood}, len(weights))...)
		var sum float64
		for i, l := range p.lanes {
			l.pace.Weigh(1e-6) // What a lane has sent under an earlier weight must not hold it back.
			sum += weights[i]
		}
		s.run(warmUp)
		for i, l := range p.lanes {
			l.pace.Weigh(weights[i])
		}
		total := float64(s.measure(10 * time.Second))
		require.Greater(t, total, 4700.0, weights)
		for i, l := range p.lanes {
			require.InDelta(t, weights[i]/sum, float64(l.sent)/total, 0.02, weights)
			require.Positive(t, l.sent, weights)
		}
	}
}
