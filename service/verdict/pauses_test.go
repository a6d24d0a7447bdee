package verdict

import (
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/service/cluster/state"
	"delay-scheduler/service/cluster/status"
)

func TestPauseIsNotInForceOnlyIfAReportShowsIt(t *testing.T) {
	since := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	later := since.Add(time.Minute)
	pauses := state.Pauses{"orders": {Since: since, Redelivery: true}}
	v := &status.View{Now: later, Stored: status.StoredPauses{Topic: "g-state", Pauses: pauses}}
	for name, r := range map[string]*status.Report{
		"ignores":        {Ready: true, At: later},
		"obeys":          {Ready: true, At: later, Pauses: pauses},
		"earlier report": {Ready: true, At: since.Add(time.Second)},
		"starting":       {NotReady: "starting", At: later},
		"truncated":      {Ready: true, At: later, Truncated: []string{"4 of 260 pauses"}},
	} {
		v.Members = append(v.Members, status.Member{ID: name, Name: name, State: status.Reporting, Report: r})
	}
	v.Members = append(v.Members, status.Member{ID: "silent", Name: "silent", State: status.Silent})
	v.Sum()

	d, err := Describe(v, "", Observer{})
	require.NoError(t, err)
	require.Equal(t, "critical", d.Verdict)
	require.Contains(t, d.Problems[0].Title, "not in force")
	require.Equal(t, []string{"ignores"}, d.Problems[0].Members)
	require.Equal(t, "pause not in force", d.Targets[0].State(d.Targets[0].Paused))
	require.Equal(t, []string{"ignores"}, v.Ignoring("orders-billing-redelivery"))
	require.Empty(t, v.Ignoring("payments"))
	require.Empty(t, ignoredPauses(v.Select("obeys")))
}

func TestUnreadablePausesAreANote(t *testing.T) {
	problems := ignoredPauses(&status.View{Stored: status.StoredPauses{Err: "not authorized"}})
	require.Len(t, problems, 1)
	require.Equal(t, Info, problems[0].Severity)
}

func TestPausedTenantsAreListedAndNeedEveryMember(t *testing.T) {
	tenants := &state.TenantPauses{}
	for i := range 2000 {
		tenants.Apply(state.Entry{Target: "hooks/t" + strconv.Itoa(i), Pause: &state.Pause{Since: time.UnixMilli(int64(i))}})
	}
	v := &status.View{Stored: status.StoredPauses{Tenants: tenants}, Members: []status.Member{
		{Name: "new", State: status.Reporting, Report: &status.Report{Ready: true, Tenants: &status.TenantReport{}}},
		{Name: "old", State: status.Reporting, Report: &status.Report{Ready: true}},
	}}
	problems := pausedTenants(v, true)
	require.Equal(t, []string{"old"}, problems[0].Members)
	require.Equal(t, "2,000 tenants are paused", problems[1].Title)
	require.Equal(t, "hooks/t1999", problems[1].Parts[0].Subject)
	require.Equal(t, 2000-maxParts, problems[1].More)
	require.Equal(t, "hooks/***", pausedTenants(v, false)[1].Parts[0].Subject)

	v.Stored.Tenants = nil
	require.Empty(t, pausedTenants(v, true))
}
