package scheduler

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.uber.org/zap"
)

type countingPort struct{ withdrawn, inFlight, held int }

func (p *countingPort) Withdraw()     { p.withdrawn++ }
func (p *countingPort) InFlight() int { return p.inFlight }
func (p *countingPort) Held() int     { return p.held }

func TestDrainWaitsForQueuedDeadLettersOnlyOnStopOrRebalance(t *testing.T) {
	for r, ignores := range map[drainReason]bool{forRebalance: false, forStop: false, forTruncation: true, forDecision: true} {
		port := &countingPort{inFlight: 2, held: 1}
		ds := drains{port: port, log: zap.NewNop()}
		require.False(t, ds.drained(r, 0))
		ds.begin(r, time.Second, nil)
		require.Equal(t, 1, port.withdrawn)
		require.False(t, ds.drained(r, 0))
		port.inFlight = 1
		require.Equal(t, ignores, ds.drained(r, 0))
		require.True(t, ds.drained(r, time.Second))
		require.Equal(t, !ignores, ds.awaitsCommit())
	}
}

func TestRebalanceTimeoutDoesNotEndShutdownsWaitForAcks(t *testing.T) {
	ds := drains{port: &countingPort{inFlight: 1}, log: zap.NewNop()}
	var ended []string
	ds.begin(forStop, never, func() { ended = append(ended, "stop") })
	ds.begin(forRebalance, never, func() { ended = append(ended, "first") })
	ds.begin(forRebalance, never, func() { ended = append(ended, "second") })
	require.Equal(t, never, ds.wakeAt())

	ds.expire(forRebalance, time.Second)
	ds.expire(forRebalance, time.Minute)
	require.Equal(t, time.Second+drainTimeout, ds.wakeAt())
	require.True(t, ds.drained(forRebalance, time.Second))
	ds.end(forRebalance)
	ds.end(forRebalance)
	require.False(t, ds.drained(forStop, time.Hour))
	require.Equal(t, []string{"first", "second"}, ended)
}
