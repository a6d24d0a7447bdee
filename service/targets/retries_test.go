package targets

import (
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
