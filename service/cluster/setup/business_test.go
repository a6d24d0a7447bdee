package setup

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"delay-scheduler/config"
)

func TestRedeliveryTopicBelongsToLongestBusinessTopic(t *testing.T) {
	c := config.Default()
	c.Sources = append(c.Sources, config.Source{Topics: []string{"later"}, BusinessTopic: "pay-outs"})
	c.Targets.Limits = []config.TargetLimit{{Topics: []string{"orders", "web-hooks/*"}, Rate: 1}}
	s, err := NewSources(c)
	require.NoError(t, err)
	s.AddTopics(slices.Values([]string{"orders-retry", "orders-eu-retry", "orders-billing"}))
	for target, want := range map[string]string{
		"orders":                          "orders",
		"orders-eu":                       "orders-eu",
		"orders-billing-redelivery":       "orders",
		"orders-billing-v2-redelivery":    "orders",
		"orders-retry-worker-redelivery":  "orders",
		"orders-eu-redelivery":            "orders",
		"orders-eu-billing-v2-redelivery": "orders-eu",
		"pay-outs-bank-v2-redelivery":     "pay-outs",
		"web-hooks-sender-v2-redelivery":  "web-hooks",
		"un-known-group-redelivery":       "un-known",
		"parcel-redelivery":               "parcel-redelivery",
	} {
		require.Equal(t, want, s.BusinessOf(target), target)
	}
	require.Equal(t, 0, s.LimitFor("orders-billing-redelivery"))
	require.Equal(t, -1, s.LimitFor("orders-eu-billing-redelivery"))
	require.Equal(t, []string{"orders", "web-hooks"}, LimitedPatterns(c))
}
