package targets

import (
	"fmt"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/config"
	"delay-scheduler/delay"
	"delay-scheduler/service/cluster/state"
)

const manyTargets = 1100

func (p *process) floodMany() *process {
	for i := range manyTargets {
		p.addLane("slow"+strconv.Itoa(i), flood)
	}
	return p
}

func simulateMany(t *testing.T, rate string) *simulation {
	if testing.Short() {
		t.Skip("simulates over a thousand targets")
	}
	s := newSimulation(t, 1, rate, true)
	s.step = maxRetry
	return s
}

func TestEachOfManyTargetsGetsItsRate(t *testing.T) {
	s := simulateMany(t, "6/m")
	busy := s.start("a").floodMany()
	s.start("b")
	s.measure(35 * time.Second)
	for _, l := range busy.lanes {
		require.Equal(t, 4, l.sent, l.target)
	}
	require.Empty(t, busy.reporter.Troubles())
	for _, e := range s.log[len(s.log)-10:] {
		record := e.Record()
		_, err := state.Parse(&delay.Record{Key: record.Key, Value: record.Value})
		require.NoError(t, err, "release 0.3.0 has the same limits on a report")
	}
}

func TestLimitsOfManyTargetsHoldAcrossRestart(t *testing.T) {
	s := simulateMany(t, "1/m")
	p := s.start("a").floodMany()
	require.Equal(t, manyTargets, s.measure(5*time.Second))
	s.kill(p)
	s.start("a").floodMany()
	require.Zero(t, s.measure(10*time.Second))
}

// The others still hear the member, while some of its claims expire.
func TestLimitsOfManyTargetsHoldIfReportsAreStoredInPart(t *testing.T) {
	s := simulateMany(t, "6/s")
	first := s.start("a").floodMany()
	s.start("b").floodMany()
	s.run(warmUp)
	first.writesOneRecord = true
	require.Positive(t, s.measure(10*time.Second))
}

func TestTargetsThatShareOneLimitAreReported(t *testing.T) {
	s := newSimulation(t, 1, "6/m", true)
	p := s.start("a")
	for i := range maxBuckets + 1 {
		require.Empty(t, p.reporter.Troubles())
		p.reporter.Limiter.Take("slow"+strconv.Itoa(i), 1, s.now)
	}
	troubles := p.reporter.Troubles()
	require.Len(t, troubles, 1)
	require.Contains(t, troubles[0].Detail, fmt.Sprintf("more than %d", maxBuckets))
	s.run(2 * idleAfter)
	require.Empty(t, p.reporter.Troubles())
}

// Only the newest reports are read after a start, and those are the other service's.
func TestLowRateLimitHoldsWhileOnlyAnotherServiceRuns(t *testing.T) {
	s := newSimulation(t, 1, "1/h", true)
	s.step = maxRetry
	own, others := s.config, newSimulation(t, 1, "5/s", true).config
	others.Targets.Limits[0].Topics = []string{"mail"}
	s.config = others
	s.start("")
	s.config = own
	p := s.start("a", flood)
	require.Equal(t, 1, s.measure(10*time.Second))
	s.kill(p)
	s.run(5 * time.Minute)
	s.compacted = len(s.log) - 1
	s.start("a", flood)
	require.Zero(t, s.measure(10*time.Second))
}

func TestTargetsBeyondTheLimitSlowNoOthers(t *testing.T) {
	s := simulateMany(t, "1/s")
	busy := s.start("a")
	s.start("b")
	for i := range maxBuckets + 10 {
		busy.addLane("slow"+strconv.Itoa(i), flood)
	}
	s.run(warmUp)
	require.GreaterOrEqual(t, s.measure(4*time.Second), 3*maxBuckets)
}

func TestPatternCanMatchAsManyTargetsAsAProcessLimits(t *testing.T) {
	most := func(topics ...string) int {
		return MostLimited(&config.Targets{Limits: []config.TargetLimit{{Topics: topics}}})
	}
	require.Equal(t, []int{0, 2, maxBuckets}, []int{most(), most("a", "b"), most("a", "b-*")})
}
