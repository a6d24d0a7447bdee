package admin

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/internal/testing/testkafka"
	"delay-scheduler/service/cluster/preflight"
)

func TestCheckWarnsIfStoreForgetsDeadLettersBeforeTheirTopic(t *testing.T) {
	testkafka.Each(t, func(t *testing.T, b testkafka.Broker) {
		base := testkafka.UniqueName(t)
		c := testConfig(t, b.Addrs()...)
		plan, err := PlanTopics(t.Context(), c, TopicsOptions{Topic: base, Partitions: 1, Replication: 1})
		require.NoError(t, err)
		require.NoError(t, CreateTopics(t.Context(), c, plan, false, func(string) {}))
		b.CreateTopic(base+"-foreign-dlq", 1, map[string]string{"retention.ms": "-1"})
		c.Sources = c.Sources[:1]
		c.Sources[0].Topics = []string{base + "-delay"}
		finding := func(topic string) preflight.Finding {
			findings, err := Check(t.Context(), c)
			require.NoError(t, err)
			findings = slices.DeleteFunc(findings, func(f preflight.Finding) bool { return f.ID != preflight.IDStoreRetention })
			require.Len(t, findings, 1)
			require.Equal(t, topic, findings[0].Subject)
			return findings[0]
		}
		require.Equal(t, preflight.Pass, finding(base+"-dlq").Severity, "the defaults agree")

		c.DeadLetters.Retention = 30 * 24 * time.Hour
		c.DeadLetters.Topics = []string{base + "-dlq"}
		f := finding(base + "-dlq")
		require.Equal(t, preflight.Warn, f.Severity)
		require.Contains(t, f.Found, "for 194d, but the incident store for 30d")

		c.DeadLetters.Topics = []string{base + "-foreign-*"}
		require.Contains(t, finding(base+"-foreign-dlq").Found, "for ever")
	})
}
