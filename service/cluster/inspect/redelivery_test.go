package inspect

import (
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kfake"

	"delay-scheduler/config"
	"delay-scheduler/internal/testing/testkafka"
	"delay-scheduler/service/cluster/preflight"
)

func TestCheckVerifiesRedeliveryTopicsThatPatternAllows(t *testing.T) {
	own := []string{"orders-billing-redelivery", "orders-named-redelivery", "orders-retry-worker-redelivery"}
	others := []string{"orders", "orders-retry", "orders-dlq", "orders-denied-redelivery", "orders-eu", "orders-eu-billing-redelivery", "mail-a-redelivery"}
	fake := testkafka.Fake(t, kfake.SeedTopics(1, own...), kfake.SeedTopics(1, others...))
	c := settings(t, fake.Addrs()...)
	retries, _ := c.SourceFor("orders-retry")
	retries.Topics = []string{"orders-retry"}
	c.Sources = []config.Source{*retries}
	c.Targets.Allow = []string{"orders-named-redelivery", "orders-*-redelivery", "pay-*-redelivery"}
	c.Targets.Deny = []string{"orders-denied-*"}

	facts, err := Gather(t.Context(), c)

	require.NoError(t, err)
	var targets []string
	for _, target := range facts.Targets {
		targets = append(targets, target.Name)
	}
	require.ElementsMatch(t, own, targets)
	findings := preflight.Judge(facts)
	require.Contains(t, about(findings, preflight.IDTarget, "orders-*-redelivery").Found, "orders-billing-redelivery")
	require.Contains(t, about(findings, preflight.IDTarget, "pay-*-redelivery").Do, "--consumer-group")
}
