package targetpages

import (
	"testing"

	"github.com/stretchr/testify/require"

	"delay-scheduler/service/cluster/status"
	"delay-scheduler/service/console/web/webtest"
)

func TestTargetListNamesTenantsAndOffersPause(t *testing.T) {
	f := newFake()
	f.report.Tenants = &status.TenantReport{Largest: []status.TenantBacklog{
		{Target: "hooks", Tenant: `<b>"a/b" & 5%`, Waiting: 2000, Limit: "10/s"},
		{Target: "hooks", Tenant: "globex", Waiting: 30, Paused: true},
		{Target: "hooks", Waiting: 7},
	}}
	page := webtest.Operator(t, f.routes()).Partial("targets")
	require.Contains(t, page.Text(), `<b>"a/b" & 5% hooks limited to 10/s ≥ 2,000 Pause globex hooks paused ≥ 30 no tenant hooks waits for the target ≥ 7`)
	require.Contains(t, page.HTML, `href="targets-pause?target=hooks%2F%3Cb%3E%22a%2Fb%22&#43;%26&#43;5%25"`)
	require.NotRegexp(t, `<b>"a|Pause hooks"`, page.HTML)
	require.NotContains(t, webtest.Reader(t, f.routes()).Get("targets").HTML, "targets-pause?")

	stranger := webtest.Stranger(t, f.routes()).Get("targets")
	require.Contains(t, stranger.Text(), "hidden hooks paused ≥ 30")
	require.NotContains(t, stranger.HTML, "globex")
}
