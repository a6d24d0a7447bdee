package verdict

import (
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
