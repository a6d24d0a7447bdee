package store

import (
	"context"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"
	"go.uber.org/zap"

	"delay-scheduler/service/deadletter"
)

func TestGaugeOfReopenedGroupIsAgeOfItsOldestOpenIncident(t *testing.T) {
	each(t, func(t *testing.T, d testDB) {
		s := d.open(t)
		ago := func(age time.Duration) func(*deadletter.Incident) {
			return func(i *deadletter.Incident) { i.Died = time.Now().Add(-age) }
		}
		change := func(action deadletter.Action) {
			_, err := s.Change(t.Context(), deadletter.Change{Action: action})
			require.NoError(t, err)
		}
		add(t, s, died("orders-dlq", 0, ago(5*month)))
		change(deadletter.Resolve)
		add(t, s, died("mails-dlq", 0, ago(month)))
		change(deadletter.Ack)
		add(t, s, died("orders-dlq", 1, ago(5*time.Hour)), died("orders-dlq", 2, ago(0)))

		registry := prometheus.NewRegistry()
		options := deadletter.ReaderOptions{Gauges: s, Cluster: func(context.Context) (string, error) { return "", nil }}
		reader, err := deadletter.NewReader(options, nil, s, nil, zap.NewNop(), registry)
		require.NoError(t, err)
		defer reader.Stop()
		var seconds float64
		require.Eventually(t, func() bool {
			families, _ := registry.Gather()
			for _, f := range families {
				if f.GetName() == "delay_scheduler_oldest_open_incident_seconds" {
					seconds = f.GetMetric()[0].GetGauge().GetValue()
				}
			}
			return seconds > 0
		}, time.Minute, time.Millisecond)
		require.InDelta(t, 5, seconds/3600, 1)
	})
}
