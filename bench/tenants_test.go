package main

import (
	"io"
	"os"
	"testing"

	"github.com/stretchr/testify/require"
	"go.yaml.in/yaml/v3"
)

func TestFaultsShowInPartOfTenantsBacklog(t *testing.T) {
	got := tenantDeliveries{
		{key: "in order"},
		{key: "swapped", rank: 1},
		{key: "in order", rank: 1},
		{key: "swapped"},
		{key: "first lost", rank: 1},
		{key: "twice"},
		{key: "twice"},
		{key: "early", due: 1},
	}

	require.Equal(t, tenantFaults{early: 1, duplicated: 1, overtaking: 2}, got.faults())
}

func TestBusiestSecondSlides(t *testing.T) {
	got := per([]int64{1500, 0, 900, 1899, 1900}, func(ms int64) tenantDelivery { return tenantDelivery{appended: ms} })

	require.Equal(t, 3, tenantDeliveries(got).mostInASecond())
}

func TestOnlyFlagSelectsTenantsBySizeOfGroup(t *testing.T) {
	o, err := parse([]string{"-only", "tenants-3"}, io.Discard)

	require.NoError(t, err)
	require.Equal(t, []string{"tenants-campaign-3", "tenants-newcomer-3", "tenants-rates-3", "tenants-many-3", "tenants-pending-3", "tenants-burst-3"}, o.only)
}

func TestPageShowsEachMeasuredGroupOfTenants(t *testing.T) {
	r := reportOf("Monday")
	for size, late := range map[int]float64{1: 0.5, 3: 1.5} {
		f := valueFigure(tenantLoad{name: "campaign", members: size}.row("the resets' max lateness"), seconds, late)
		f.Measurement = "tenants-campaign"
		r.add(f)
	}

	require.Contains(t, published(t).with(r).render("benchmarks.md"), "| 0.50 s | 1.50 s | `tenants-campaign`")
}

func TestChartSettingsAreThoseOfHelmChart(t *testing.T) {
	text, err := os.ReadFile("../deploy/helm/values.yaml")
	require.NoError(t, err)
	var values struct {
		Config struct{ Memory map[string]string }
	}
	require.NoError(t, yaml.Unmarshal(text, &values))

	got := configOf(t, "a-delay", settings{budget: chartBudget, inFlight: chartInFlight}).Memory

	require.Equal(t, values.Config.Memory["budget"], got.Budget.String())
	require.Equal(t, values.Config.Memory["max_in_flight"], got.MaxInFlight.String())
}
