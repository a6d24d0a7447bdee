package connection

import (
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	dto "github.com/prometheus/client_model/go"
	"github.com/stretchr/testify/require"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"delay-scheduler/internal/kafkaio"
)

func TestLongQuotaThrottlingIsReportedAsHealthProblem(t *testing.T) {
	core, logs := observer.New(zap.WarnLevel)
	seconds := prometheus.NewCounter(prometheus.CounterOpts{Name: "seconds_total"})
	th := NewThrottling("app-produce", "producer_byte_rate", seconds, zap.New(core))
	at := func(s int64) time.Time { return time.Unix(1_800_000_000+s, 0) }

	th.Observe("a:1", 500*time.Millisecond, at(0))
	require.Empty(t, th.Troubles(at(0)), "too short")

	th.Observe("a:1", 20*time.Second, at(1))
	th.Observe("a:1", 5*time.Second, at(2)) // as reported on another connection to the same broker
	th.Observe("a:1", 20*time.Second, at(3))
	require.Equal(t, []kafkaio.Trouble{{
		Reason: "quota", Subject: "app-produce at a:1",
		Detail: "throttled by a broker quota: raise producer_byte_rate (or request_percentage) for the Kafka user or the client id app-produce; " +
			"records may be late (throttle time so far: 23s)",
	}}, th.Troubles(at(32)))
	require.False(t, th.Reported("b:1", at(32)))
	require.Equal(t, 1, logs.Len())

	require.Empty(t, th.Troubles(at(33)))
	th.Observe("a:1", 500*time.Millisecond, at(40))
	require.Empty(t, th.Troubles(at(40)), "it counts from zero again")

	var m dto.Metric
	require.NoError(t, seconds.Write(&m))
	require.InDelta(t, 23, m.GetCounter().GetValue(), 0.001)
}
