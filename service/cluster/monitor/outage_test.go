package monitor

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/internal/base/boottime"
	"delay-scheduler/retry"
	"delay-scheduler/scheduler"
)

func TestCircuitBreakerStatusSumsWaitingRecordsPerTarget(t *testing.T) {
	g, err := retry.NewBreaker(retry.Rules{Share: 0.5, Samples: 4, Window: time.Hour})
	require.NoError(t, err)
	boot := boottime.Now()
	g.Take("pay", 5, boot)
	g.Take("mail", 100, boot)
	for range 4 {
		g.Failed("pay", false, 0, boot)
		g.Failed("mail", false, 0, boot)
	}
	now := time.Now()
	all := Outages([]*retry.Breaker{g}, []scheduler.PartitionStatus{
		{KeptBack: map[string]int{"pay": 3, "bank": 7}}, {}, {KeptBack: map[string]int{"pay": 2}},
	}, now)
	require.Len(t, all, 2)
	require.Equal(t, Outage{Target: "bank", Waiting: 7}, all[0], "well again, and what has waited is leaving")
	require.WithinDuration(t, now, *all[1].Since, time.Minute)
	require.InDelta(t, 0.8, all[1].Share, 0.01)
	all[1].Since, all[1].Share = nil, 0
	require.Equal(t, Outage{Target: "pay", Out: true, Waiting: 5}, all[1])
}
