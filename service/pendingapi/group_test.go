package pendingapi

import (
	"net/http"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/forward"
	"delay-scheduler/internal/figures"
	"delay-scheduler/service/cluster/status"
	"delay-scheduler/service/http/httpapi"
	"delay-scheduler/service/targets"
	"delay-scheduler/service/verdict"
)

// failingGroup has a member a whose target is missing, and a silent member b.
func failingGroup() status.View {
	now := time.Now()
	return status.View{
		Group: "g", Now: now, Forecast: figures.NewForecast(now), Recent: figures.Period{Forwarded: 1},
		Members: []status.Member{
			{ID: "1", Name: "a", State: status.Reporting, Report: &status.Report{Ready: true, DeadLetters: &status.DeadLetters{Open: 2}}},
			{ID: "2", Name: "b", State: status.Silent},
		},
		Uncovered: []status.Uncovered{{Topic: "orders-delay", Partition: 1, Owner: "2"}},
		Troubles:  []status.Trouble{{Member: "a", Reason: forward.DegradedLane, Subject: "ordres"}},
		Targets: []status.Target{{
			Name: "ordres", Pending: 300, Waiting: 299, Failing: &forward.LaneStatus{}, FailingOn: []string{"a"}, LastError: "no such topic", LastErrorAt: now,
		}},
	}
}

func TestGroupEndpointReturnsHealthOfAllSchedulerProcesses(t *testing.T) {
	f := serve(t, admits)
	require.Equal(t, "unknown", ok[verdict.Document](f, "GET /group").Verdict)
	*f.view = failingGroup()
	d := ok[verdict.Document](f, "GET /group")
	require.Equal(t, "critical", d.Verdict)
	require.False(t, d.Complete)
	require.Equal(t, []string{"a"}, d.Problems[0].Members)
	require.Len(t, ok[verdict.Document](f, "GET /group?member=b").Members, 1)
	for query, code := range map[string]int{
		"member=c": http.StatusNotFound, "member=": http.StatusBadRequest, "member=a&member=b": http.StatusBadRequest, "membre=a": http.StatusBadRequest,
	} {
		decode[httpapi.Problem](t, f.send(t.Context(), "GET /group?"+query), code)
	}
	f.token = ""
	decode[httpapi.Problem](t, f.send(t.Context(), "GET /group"), http.StatusUnauthorized)
}

func TestTargetListIncludesBacklogAndFailures(t *testing.T) {
	f := serve(t, nil)
	*f.view = failingGroup()
	list := ok[targets.List](f, "GET /targets")
	require.Contains(t, list.Note, "part of the group is unknown")
	require.Equal(t, targets.Target{Name: "orders", Exists: true, Status: &targets.Status{}}, list.Targets[0])
	require.False(t, list.Targets[1].Exists)
	s := list.Targets[1].Status
	require.Equal(t, &targets.Status{
		Pending: 300, Waiting: 299, Failure: targets.FailureAll, FailingOn: []string{"a"}, LastError: "no such topic", LastErrorAt: s.LastErrorAt,
	}, s)

	f.proxied = true
	for _, request := range []string{"GET /targets", "GET /group"} {
		body := f.send(t.Context(), request).Body.String()
		require.Contains(t, body, `"failure": "failing"`)
		require.NotContains(t, body, "no such topic")
	}

	f.view.Local = "create the status topic"
	list = ok[targets.List](f, "GET /targets")
	require.Equal(t, []targets.Target{{Name: "orders", Exists: true}}, list.Targets)
	require.Contains(t, list.Note, f.view.Local)
}
