package app

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/delay"
	"delay-scheduler/internal/testing/testkafka"
	"delay-scheduler/service/admin"
	"delay-scheduler/service/cluster/preflight"
)

func TestDelayBeyondRetentionWarnsInSendCheckAndHealth(t *testing.T) {
	t.Parallel()
	testkafka.Each(t, func(t *testing.T, b testkafka.Broker) {
		topic := testkafka.UniqueName(t) + "-delay"
		b.CreateTopic(topic, 1, map[string]string{"retention.ms": "86400000"})
		c := testConfig(t, b.Addrs()...)
		c.Sources = c.Sources[:1]
		c.Sources[0].Topics = []string{topic}
		c.Sources[0].Carry = "false"
		send := func(ms string) (warning string) {
			o := admin.SendOptions{Topic: topic, Count: 1, Warn: func(text string) { warning = text }}
			o.Record.Headers = []delay.Header{{Key: []byte("target-topic"), Value: []byte("a")}, {Key: []byte("delay-ms"), Value: []byte(ms)}}
			_, err := admin.Send(t.Context(), c, o)
			require.NoError(t, err)
			return warning
		}
		require.Empty(t, send("1800000"))
		require.Equal(t, preflight.Pass, about(findingsOf(t, c), preflight.IDPending, topic).Severity)
		require.Contains(t, send("259200000"), "due in 3d, but retention.ms of "+topic+" is 1d")
		f := about(findingsOf(t, c), preflight.IDPending, topic+"/0")
		require.Equal(t, preflight.Fail, f.Severity, "with no scheduler running")
		require.Contains(t, f.Found, "1 pending record is at risk")

		r := run(t, c)
		require.Contains(t, r.awaitDegradedBy("retention"), "the longest delay is 3d and retention.ms is 1d")
		send("172800000")
		require.Eventually(t, func() bool { return r.Status().Partitions[0].AtRisk == 2 }, waitLimit, 10*time.Millisecond)
		require.Contains(t, metricsOf(t, r), `delay_scheduler_retention_at_risk_records{partition="0",topic="`+topic+`"} 2`)

		require.NoError(t, alterTopic(t.Context(), c, topic, map[string]string{"retention.ms": "345600000"}))
		r.awaitRecoveryFrom("retention")
		require.Equal(t, preflight.Pass, about(findingsOf(t, c), preflight.IDPending, topic).Severity)
		r.shutDown()
	})
}
