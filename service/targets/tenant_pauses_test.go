package targets

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"delay-scheduler/config"
	"delay-scheduler/delay"
	"delay-scheduler/service/cluster/state"
)

func tenantCatalog(t *testing.T) catalog {
	c := config.Default()
	c.Targets.TenantHeader = "tenant"
	c.Sources = []config.Source{{Topics: []string{"orders-delay", "orders-eu-delay"}}}
	return newEditor(t, c).catalog
}

func TestPausedTenantsAreLimited(t *testing.T) {
	c := tenantCatalog(t)
	stored := &state.TenantPauses{}
	for i := range state.MaxPausedTenants {
		stored.Apply(state.Entry{Target: fmt.Sprint("orders/", i), Pause: &state.Pause{}})
	}
	_, err := c.planTenant(Request{Target: "orders-eu/new"}, &state.Pause{}, stored)
	require.ErrorContains(t, err, "10000 paused tenants, which is the limit")
	_, err = c.planTenant(Request{Target: "orders/7"}, &state.Pause{}, stored)
	require.NoError(t, err, "a repeated pause adds none")

	stored.Apply(state.Entry{Target: "orders/7"})
	_, err = c.planTenant(Request{Target: "orders-eu/new"}, &state.Pause{}, stored)
	require.NoError(t, err)
}

func TestReplaySkipsTenantOnlyInItsOwnTopics(t *testing.T) {
	c := tenantCatalog(t)
	stored := &state.TenantPauses{}
	require.Nil(t, c.tenantFilter(stored))
	stored.Apply(state.Entry{Target: "orders/acme", Pause: &state.Pause{}})
	paused := c.tenantFilter(stored)
	of := func(name string) []delay.Header { return []delay.Header{{Key: []byte("tenant"), Value: []byte(name)}} }
	for target, want := range map[string]bool{"orders": true, "orders-billing-redelivery": true, "orders-eu": false, "orders-eu-billing-redelivery": false} {
		require.Equal(t, want, paused(target, of("acme")), target)
	}
	require.False(t, paused("orders", of("Acme")))
	require.False(t, paused("orders", nil))
}
