package status

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/service/cluster/state"
)

func backlog(name string, waiting int) TenantBacklog {
	return TenantBacklog{Target: "hooks", Tenant: name, Waiting: waiting}
}

func tenants(largest ...TenantBacklog) *TenantReport { return &TenantReport{Largest: largest} }

// viewOf returns the view after each member has sent two reports, so that their age is known.
func (w *world) viewOf(reports ...*Report) *View {
	for range 2 {
		w.inbox.clock.live = true
		for _, r := range reports {
			w.send(r)
		}
		pass(time.Second)
	}
	return w.view()
}

func TestTenantBacklogsAreSummedOverMembers(t *testing.T) {
	twoMembers(t, func(w *world, a, b *Report) {
		const odd = ` <b>"it's" 100%/é `
		a.Tenants = tenants(backlog("acme", 70), backlog(odd, 60), backlog("", 1))
		b.Tenants = tenants(backlog(odd, 50), backlog("Acme", 5))
		v := w.viewOf(a, b)
		require.Equal(t, []TenantBacklog{backlog(odd, 110), backlog("acme", 70), backlog("Acme", 5), backlog("", 1)}, v.TenantBacklogs(true))
		require.Equal(t, b.Tenants.Largest, v.Select("b").TenantBacklogs(true))
	})
}

func TestTenantBacklogThatMayBeIncompleteIsALowerBound(t *testing.T) {
	for name, change := range map[string]func(w *world, b *Report){
		"list is cut":           func(_ *world, b *Report) { b.Tenants.More = true },
		"member runs 1.1.0":     func(_ *world, b *Report) { b.Tenants = nil },
		"target is paused":      func(_ *world, b *Report) { b.Pauses = state.Pauses{"hooks": {}} },
		"partition is rebuilt":  func(_ *world, b *Report) { b.Partitions[0].Rebuilding = true },
		"member does not write": func(w *world, _ *Report) { w.assigned["c"] = nil },
		"partition has moved": func(w *world, b *Report) {
			b.Tenants = tenants(backlog("acme", 70))
			b.Partitions = append(b.Partitions, Partition{Topic: source, Partition: 0})
		},
	} {
		t.Run(name, func(t *testing.T) {
			twoMembers(t, func(w *world, a, b *Report) {
				a.Tenants = tenants(backlog("acme", 70))
				b.Tenants = tenants()
				change(w, b)
				require.Equal(t, []TenantBacklog{{Target: "hooks", Tenant: "acme", Waiting: 70, AtLeast: true}}, w.viewOf(a, b).TenantBacklogs(true))
			})
		})
	}
}

func TestHiddenTenantsAreSummedButNotNamed(t *testing.T) {
	twoMembers(t, func(w *world, a, b *Report) {
		a.Tenants = tenants(backlog("acme", 70), backlog("globex", 9), backlog("", 1))
		b.Tenants = tenants(backlog("acme", 30))
		want := []TenantBacklog{
			{Target: "hooks", Tenant: "***", Hidden: true, Waiting: 100}, {Target: "hooks", Tenant: "***", Hidden: true, Waiting: 9}, backlog("", 1),
		}
		require.Equal(t, want, w.viewOf(a, b).TenantBacklogs(false), "an untrusted caller")

		in := w.inputs()
		in.tenantMask = true
		require.Equal(t, want, merge(in).TenantBacklogs(true), "the reader's mask")

		b.Tenants = tenants(backlog("acme", 30).Digested())
		b.Tenants.Masked = true
		require.NotContains(t, string(encode(t, b)), "acme")
		require.Equal(t, want, w.viewOf(a, b).TenantBacklogs(true), "one member's mask")

		b.Tenants.Largest = nil
		require.True(t, bool(w.viewOf(a, b).TenantMask(true)), "the mask of a member without backlogs")
	})
}

func TestReportBoundsAndChecksTenants(t *testing.T) {
	r := fullReport()
	r.Tenants = tenants()
	for i := range 1000 {
		r.Tenants.Largest = append(r.Tenants.Largest, backlog(fmt.Sprint(i, strings.Repeat(`"`, 250)), 1000-i))
	}
	value, err := Encode(r, 8<<10)
	require.NoError(t, err)
	got, err := parse(value)
	require.NoError(t, err)
	require.True(t, got.Tenants.More)
	require.Equal(t, r.Tenants.Largest[0], got.Tenants.Largest[0])

	for _, b := range []TenantBacklog{backlog("a\x1b[2J", 1), backlog("a", -1), {Target: "a/b", Tenant: "c"}} {
		r.Tenants = tenants(b)
		_, err = parse(encode(t, r))
		require.ErrorIs(t, err, errRange)
	}
}
