package cases

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"delay-scheduler/service/targets"
)

// valuesOf requires exactly n records in a topic, and returns their values.
func (p pauser) valuesOf(suffix string, n int) (values []string) {
	p.t.Helper()
	for _, r := range p.exactly(suffix, n, waitTimeout, 300*time.Millisecond) {
		values = append(values, string(r.Value))
	}
	return values
}

func TestPausedTenantAndItsRetriesWaitThroughRestart(t *testing.T) {
	t.Parallel()
	const acme, billing, foreign = "eu/Zoë 100%?", "orders-billing-redelivery", "orders-eu-billing-redelivery"
	p := newPauser(t, "targets: {tenant_header: tenant}")
	p.create("orders-delay", "orders-retry", "orders-eu-retry", "orders-dlq", "orders", "orders-eu", billing, foreign)
	write := func(r *kgo.Record, tenant, value string) {
		r.Headers = append(r.Headers, text("tenant", tenant))
		r.Value = []byte(value)
		p.produce(r)
	}
	timer := func(ms string) *kgo.Record { return p.record("orders-delay", "orders", text("delay-ms", ms)) }
	retry := func(business string) *kgo.Record {
		return p.record(business+"-retry", "", text("original-topic", p.topic(business)), text("target-group", "billing"), text("retry-count", "1"), text("delay-ms", "0"))
	}
	p.run(0)
	var paused targets.Change
	p.request("/targets/"+p.topic("orders")+"/pause", fmt.Sprintf(`{"by": "test", "wait": "2m", "tenant": %q}`, acme), &paused)
	require.True(t, paused.InEffect)
	require.Equal(t, 1, paused.Confirmed)
	require.Contains(t, p.fails(2, "targets", "pause", p.topic("orders/x"), "--set", "targets.tenant_header=customer"), "give all the same one")

	write(timer("0"), acme, "due")
	write(timer("3600000"), acme, "next hour")
	write(retry("orders"), acme, "retry")
	write(retry("orders-eu"), acme, "retry of another topic")
	write(timer("0"), "other", "before")
	p.arrived("orders", 1, waitTimeout)
	p.arrived(foreign, 1, waitTimeout)

	p.p.stop()
	p.run(3)
	write(timer("0"), "other", "after")
	write(retry("orders"), "other", "other's retry")
	require.Equal(t, []string{"before", "after"}, p.valuesOf("orders", 2))
	require.Equal(t, []string{"other's retry"}, p.valuesOf(billing, 1))
	var list targets.List
	p.request("/targets", "", &list)
	require.Equal(t, acme, list.PausedTenants[0].Tenant)

	require.True(t, p.change("resume", "orders/"+acme).InEffect)
	require.Equal(t, []string{"before", "after", "due"}, p.valuesOf("orders", 3))
	require.Equal(t, []string{"other's retry", "retry"}, p.valuesOf(billing, 2))
}

func TestReplayLeavesPausedTenantForLaterReplay(t *testing.T) {
	t.Parallel()
	for name, mode := range map[string][]string{"store": nil, "scan": {"--scan", "--again"}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			env := newDLQEnv(t)
			env.config += "targets: {tenant_header: tenant, limits: [{topics: [\"*/other\"], rate: 1/h}]}\n"
			d := newDLQCLIOf(t, env)
			const billing = "pay-eu-my-group-redelivery" // Only the existing retry topic says where the business topic's name ends.
			d.create("pay-eu", "pay-eu-retry", "pay-eu-dlq", billing)
			for _, tenant := range []string{"acme", "other", "acme", "other"} {
				r := d.record("pay-eu-dlq", "", text("original-topic", d.topic("pay-eu")), text("tenant", tenant))
				r.Value = []byte(tenant)
				d.produce(r)
			}
			d.filled(4)
			pauser := pauser{&rescheduler{testEnv: d.testEnv, file: d.settings}}
			replay := func(args ...string) (counts struct{ Paused int }, code int) {
				code = d.ask(&counts, slices.Concat([]string{"replay", d.topic("pay-eu-dlq"), "--to", "redelivery:my-group", "--yes"}, mode, args)...)
				return counts, code
			}
			pauser.change("pause", "pay-eu/acme")
			planned, _ := replay("--dry-run")
			require.Equal(t, 2, planned.Paused)
			done, code := replay()
			require.Equal(t, 2, done.Paused)
			require.Equal(t, 1, code, "it has left records out")
			require.Equal(t, []string{"other", "other"}, pauser.valuesOf(billing, 2))

			pauser.change("resume", "pay-eu/acme")
			_, code = replay("--header", "tenant=acme")
			require.Zero(t, code)
			require.Equal(t, []string{"other", "other", "acme", "acme"}, pauser.valuesOf(billing, 4))
		})
	}
}
