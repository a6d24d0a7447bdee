package letters

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"

	"delay-scheduler/config"
	"delay-scheduler/service/console/web"
	"delay-scheduler/service/console/web/webtest"
	"delay-scheduler/service/deadletter"
)

type serviceWith struct {
	Service
	ingest deadletter.IngestStatus
}

func (s serviceWith) CheckIngest(context.Context) deadletter.IngestStatus { return s.ingest }

func TestPagesWarnIfStoreLagsBehindKafka(t *testing.T) {
	x := editing(t, func(*config.Config) {}, []byte("{}"))
	group := x.fail(2, "Declined")
	replay, err := x.backend.StartReplay(t.Context(), deadletter.Request{Rate: 1.0 / 3600, By: "anna"})
	require.NoError(t, err)
	queries := map[string][]string{
		groupRoute: {"id", group}, recordRoute: {"at", x.at(1)}, changeRoute: {"action", "discard", "group", group},
		replayRoute: {"group", group}, progressRoute: {"id", replay.ID}, resumeRoute: {"id", replay.ID}, editRoute: {"at", x.at(1)},
	}
	for state, want := range map[deadletter.IngestState]string{
		deadletter.IngestBehind: "are missing from this page", deadletter.IngestFailing: "are not being read",
		deadletter.IngestUnknown: "may be missing from this page", deadletter.IngestCurrent: "",
	} {
		routes := Routes(serviceWith{x.service, deadletter.IngestStatus{State: state, Detail: "<why>"}})
		c := webtest.Operator(t, routes)
		for _, route := range routes {
			if route.Get == nil {
				continue
			}
			page := c.Get(web.Link(route.Name, queries[route.Name]...))
			if want == "" {
				require.NotContains(t, page.HTML, "why&gt;", route.Name)
				continue
			}
			require.Contains(t, page.Text(), want, route.Name)
			require.Contains(t, page.HTML, "&lt;why&gt;", route.Name)
		}
	}
}
