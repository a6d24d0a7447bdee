package setup

import (
	"testing"

	"github.com/stretchr/testify/require"

	"delay-scheduler/config"
	"delay-scheduler/internal/offset"
)

func TestChosenTargetsAreBusinessTopicsAndAllowedNames(t *testing.T) {
	c := config.Default()
	c.Targets.Allow = []string{"*", "audit", "orders-*-redelivery", "orders-fraud-redelivery", "sm?"}
	c.Sources = []config.Source{
		{Topics: []string{"orders-delay"}},
		{Topics: []string{"timers"}, BusinessTopic: "invoices", Targets: config.TargetRules{Allow: []string{"mails", "push-*"}}},
		{Topics: []string{"*-delay"}},
	}
	chosen := NewChosenTargets(c)
	require.False(t, chosen.Has("payments"))
	chosen.AddSources(map[string]offset.TopicID{"payments-delay": {}})
	chosen.AddSources(nil) // as from a broker that is starting
	for _, target := range []string{"audit", "orders-fraud-redelivery", "orders", "invoices", "mails", "payments"} {
		require.True(t, chosen.Has(target), target)
	}
	for _, target := range []string{"ordres", "orders-billing-redelivery", "sms", "push-ios", "timers", "*"} {
		require.False(t, chosen.Has(target), target)
	}
}
