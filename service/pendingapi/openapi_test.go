package pendingapi

import (
	"net/http"
	"net/http/httptest"
	"reflect"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
	"go.uber.org/zap"

	"delay-scheduler/config"
	"delay-scheduler/service/cluster/state"
	"delay-scheduler/service/cluster/status"
	"delay-scheduler/service/deadletter/api"
	"delay-scheduler/service/history"
	"delay-scheduler/service/http/httpapi"
	"delay-scheduler/service/http/httpapi/apitest"
	"delay-scheduler/service/pending"
	"delay-scheduler/service/pending/pendingfilter"
	"delay-scheduler/service/pendingapi/pendingservice"
	"delay-scheduler/service/recordview"
	"delay-scheduler/service/schedules/manage"
	"delay-scheduler/service/targets"
	"delay-scheduler/service/verdict"
)

func TestOpenAPIMatchesServer(t *testing.T) {
	doc := apitest.Load(t, api.OpenAPI(), base)
	// Skip the route /openapi.yaml, which the OpenAPI file documents only under /v1/dead-letters.
	routes := slices.DeleteFunc(New(pendingservice.New(config.Default(), zap.NewNop()), Options{}, zap.NewNop()).routes(), func(r httpapi.Route) bool { return r.Path == "/openapi.yaml" })
	apitest.RequireRoutes(t, doc, routes)
	apitest.RequireSchemas(t, doc, map[string]any{
		"Problem": httpapi.Problem{}, "Shown": recordview.Shown{}, "Basis": pending.Basis{}, "PendingRecord": pending.Record{},
		"PendingListing": pending.Listing{}, "PendingDetail": pending.Detail{}, "Content": pending.Content{}, "PendingStats": pending.Stats{},
		"TopicCount": pending.TopicCount{}, "Bucket": pending.Bucket{}, "PendingFilter": pendingfilter.Form{}, "PendingChange": changeRequest{},
		"Reschedule": rescheduleRequest{}, "ChangeReport": changeReport{}, "Result": pending.Result{}, "TargetList": targets.List{},
		"TargetState": targets.Target{}, "Pause": state.Pause{}, "PauseRequest": pauseRequest{}, "ResumeRequest": resumeRequest{},
		"Schedule": manage.Schedule{}, "ScheduleListing": manage.Listing{}, "ScheduleDetail": manage.Overview{}, "ScheduleForm": manage.Form{},
		"ScheduleRequest": scheduleRequest{}, "SetSchedules": applyRequest{}, "ScheduleSelection": selectionRequest{}, "SchedulePlan": manage.Plan{}, "ScheduleChange": manage.Change{},
		"Miss": pending.Miss{}, "Seen": pending.Seen{}, "History": history.Timeline{}, "HistoryEvent": history.Event{}, "HistoryGap": history.Gap{},
		"DeleteSchedule": confirmedRequest{}, "TriggerSchedule": triggerRequest{},
		"MatchingSchedules": pending.Schedules{}, "MatchingSchedule": pending.Schedule{}, "ScheduleRuns": pending.Runs{},
		"TargetChange": targets.Change{}, "TargetPreview": targetPreview{}, "TargetStatus": targets.Status{}, "PausedTenant": status.PausedTenant{},
		"GroupStatus": verdict.Document{}, "GroupProblem": verdict.ProblemDocument{}, "GroupProblemPart": verdict.Part{}, "GroupTotals": verdict.Totals{},
		"GroupActivity": verdict.Activity{}, "Lateness": verdict.Lateness{}, "GroupDue": verdict.Due{}, "DueRange": verdict.Range{},
		"GroupTarget": verdict.Target{}, "GroupMember": verdict.MemberDocument{}, "TenantBacklog": status.TenantBacklog{},
	})
	apitest.RequireCodes(t, doc, codes, "ambiguous", "running", "no_store", "other_store", "replaced", "schema_registry")

	names, _ := apitest.Fields(reflect.TypeFor[pendingfilter.Form]())
	for _, path := range []string{"/pending", "/pending/stats", "/pending/export"} {
		for _, name := range names {
			require.NotNil(t, doc.Paths.Value(path).Get.Parameters.GetByInAndName("query", name), "%s?%s", path, name)
		}
	}
}

func TestOpenAPIFileIsServed(t *testing.T) {
	w := httptest.NewRecorder()
	New(pendingservice.New(config.Default(), zap.NewNop()), Options{OpenAPI: api.OpenAPI()}, zap.NewNop()).ServeHTTP(w, httptest.NewRequest(http.MethodGet, "/v1/openapi.yaml", nil))
	require.Equal(t, "application/yaml", w.Header().Get("Content-Type"))
	require.Equal(t, api.OpenAPI(), w.Body.Bytes())
}
