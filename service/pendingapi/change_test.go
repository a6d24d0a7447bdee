package pendingapi

import (
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"delay-scheduler/config"
	"delay-scheduler/service/http/httpapi"
	"delay-scheduler/service/pending"
	"delay-scheduler/service/pending/pendingtest"
	"delay-scheduler/service/pendingapi/pendingservice"
	"delay-scheduler/service/targets"
)

func TestInvalidHTTPRequestsGet4xxAndWriteNoRecord(t *testing.T) {
	f := serve(t, admits)
	f.produce(order("a", "a"))
	const cancel, reschedule = `POST /pending/cancel {"by": "anna"`, `POST /pending/reschedule {"by": "anna", "all": true`
	for request, says := range map[string]string{
		"GET /pending?source=a":                 `"source": unknown parameter`,
		"GET /pending?most=1001":                "1 to 1000",
		"GET /pending?after=x":                  "cursor",
		"GET /pending?key=a&key=b":              "more than once",
		"GET /pending?key=a&key_hex=61":         "exclude each other",
		"GET /pending?key_hex=6":                "hexadecimal",
		"GET /pending?key_partition_only=1":     "true or false",
		"GET /pending?due_before=":              "duration from now",
		"GET /pending?due_from=2h&due_before=0": "is empty",
		"GET /pending?sources=misspelt":         "no source topic matches",
		"GET /pending?targets=a/b":              "topic name",
		"GET /pending/stats?step=1ms":           "1s to 365 days",
		"GET /pending/orders-delay/9/0":         "no partition 9",
		"GET /pending/orders-delay/0/x":         "such as",
		"GET /targets?all":                      "unknown parameter",

		cancel + `}`:                                                 "no record is selected",
		cancel + `, "filter": {}}`:                                   "no record is selected",
		cancel + `, "filter": {}, "all": true}`:                      "exclude each other",
		cancel + `, "positions": [], "all": true}`:                   "must not be empty",
		cancel + `, "positions": ["orders-delay"]}`:                  "such as",
		cancel + `, "positions": [""]}`:                              "such as",
		cancel + `, "filter": {"name": ""}}`:                         "0 bytes",
		cancel + `, "filter": {"name": null}}`:                       "omit the field",
		cancel + `, "filter": {"nmae": "a"}}`:                        "unknown field",
		cancel + `, "filter": {"name": "a", "targets": []}}`:         "has 0 values",
		cancel + `, "filter": {"due_from": "0001-01-01T00:00:00Z"}}`: "1970",
		cancel + `, "all": true, "dryrun": true}`:                    "unknown field",
		cancel + `, "all": true, "delay": "1h"}`:                     "unknown field",
		cancel + `, "all": true, "timeout": "1h"}`:                   "1s to 5m",
		reschedule + `}`:                                             "either due or delay",
		reschedule + `, "delay": "-1h"}`:                             "must be a duration",
		reschedule + `, "due": "2020-01-01T00:00:00Z"}`:              "in the past",

		`POST /pending/cancel?dry_run=true {"by": "anna", "all": true}`: "unknown parameter",
		`POST /pending/cancel {"all": true}`:                            "by: is missing",
		`POST /pending/cancel {"all": true, "by": " "}`:                 "must name the operator",
		`POST /targets/a*/pause {"by": "anna", "dry_run": true}`:        "not a topic name",
		`POST /targets/orders/resume {"by": "anna", "reason": "x"}`:     "unknown field",
	} {
		f.refused(request, 400, "request", says)
	}
	f.refused("GET /pending/orders-delay/0/9", 404, "unknown", "log ends")
	f.refused("GET /pending/nothing", 404, "path", "openapi.yaml")
	require.Equal(t, "POST", f.refused("GET /pending/cancel", 405, "method", "Allow").Get("Allow"))
	f.refused("POST /pending/cancel", 415, "content_type", "application/json")
	f.refused(cancel+strings.Repeat(" ", httpapi.MaxBody)+`, "all": true}`, 413, "too_large", "1 MiB")
	require.Equal(t, 1, f.written())
}

func TestCancelAndRescheduleReturnOutcomesAndAreLogged(t *testing.T) {
	f := serve(t, admits)
	f.produce(order("a", "close-a"), order("b", "close-b"), order("c", ""))
	dry := ok[changeReport](f, `POST /pending/cancel {"by": "anna", "all": true, "dry_run": true}`)
	require.Equal(t, map[pending.Outcome]int64{pending.WouldChange: 3}, dry.Outcomes)
	require.Len(t, dry.Sample, 3)
	require.Equal(t, 3, f.written())

	cancel := `POST /pending/cancel {"by": "anna", "filter": {"name": "close-a"}}`
	require.True(t, ok[changeReport](f, cancel).Complete)
	require.Equal(t, pending.StateCancelled, ok[pending.Detail](f, "GET /pending/orders-delay/0/0").State)
	require.Subset(t, f.logged("changing pending records"), map[string]any{"remote": "192.0.2.7:4711", "action": "cancel", "name": "close-a"})
	require.Subset(t, f.logged("change request finished"), map[string]any{"remote": "192.0.2.7:4711", "operator": "anna", "complete": true})
	require.Equal(t, map[pending.Outcome]int64{pending.NotFound: 1}, ok[changeReport](f, cancel).Outcomes)

	refused := ok[changeReport](f, `POST /pending/release {"by": "anna", "all": true, "timeout": "1s"}`)
	require.Equal(t, map[pending.Outcome]int64{pending.Refused: 2}, refused.Outcomes)
	require.Contains(t, refused.Results[0].Detail, "start one")
	require.Equal(t, 5, f.written(), "only the cancel and its confirmation")

	pendingtest.Own(t, f.broker, config.Default(), "orders-delay")
	due := time.Now().Add(2 * time.Hour).Truncate(time.Second).UTC()
	moved := ok[changeReport](f, fmt.Sprintf(`POST /pending/reschedule {"by": "anna", "all": true, "due": %q}`, due.Add(1).Format(time.RFC3339Nano)))
	require.Equal(t, map[pending.Outcome]int64{pending.Rescheduled: 2}, moved.Outcomes)
	require.Equal(t, due.Add(time.Millisecond), moved.Results[1].NewDue.UTC(), "never early")

	released := ok[changeReport](f, fmt.Sprintf(`POST /pending/release {"by": "anna", "positions": [%q]}`, moved.Results[0].Written))
	require.True(t, released.Complete)
	require.Len(t, ok[pending.Listing](f, "GET /pending?key=b&due_before=1m").Records, 1)
	require.NotRegexp(t, token+`|4111"|tea`, fmt.Sprint(f.logs.AllUntimed()))
}

func TestBulkCancelResponseListsUnconfirmedRecordsFirst(t *testing.T) {
	f := serve(t, admits)
	var records []*kgo.Record
	for i := range 2 * pendingservice.MaxResults {
		records = append(records, order("k", strconv.Itoa(i)))
	}
	f.produce(append(records, order("unnamed", ""))...)
	report := ok[changeReport](f, `POST /pending/cancel {"by": "anna", "filter": {"targets": ["orders"]}}`)
	require.Equal(t, map[pending.Outcome]int64{pending.Cancelled: 2 * pendingservice.MaxResults, pending.NotConfirmed: 1}, report.Outcomes)
	require.Len(t, report.Results, pendingservice.MaxResults)
	require.EqualValues(t, pendingservice.MaxResults+1, report.Omitted)
	require.Equal(t, pending.NotConfirmed, report.Results[0].Outcome, "no scheduler is running")
}

func TestPauseSupportsDryRunAndIsLogged(t *testing.T) {
	f := serve(t, admits)
	require.True(t, ok[targetPreview](f, `POST /targets/orders/pause {"by": "anna", "dry_run": true}`).WouldChange)
	require.True(t, ok[targets.Change](f, `POST /targets/orders/pause {"by": "anna", "reason": "migration", "wait": "1m"}`).Changed)
	require.Subset(t, f.logged("change request finished"), map[string]any{"remote": "192.0.2.7:4711", "path": "/v1/targets/orders/pause", "in_effect": true})
	require.True(t, ok[targetPreview](f, `POST /targets/orders/resume {"by": "anna", "dry_run": true}`).WouldChange)
	require.Equal(t, "migration", ok[targets.List](f, "GET /targets").Targets[0].Pause.Reason)
	require.True(t, ok[targets.Change](f, `POST /targets/orders/resume {"by": "anna"}`).Changed)
}

func TestPauseTakesTenantOnlyFromItsField(t *testing.T) {
	f := serve(t, admits)
	f.refused(`POST /targets/orders/pause {"by": "anna", "tenant": ""}`, 400, "request", "tenant of orders is empty")
	f.refused(`POST /targets/orders%2Facme/pause {"by": "anna"}`, 400, "request", "the field tenant")
	const body = ` {"by": "anna", "tenant": "../Zoë 100%?"}`
	require.True(t, ok[targets.Change](f, "POST /targets/orders/pause"+body).Changed)
	require.Equal(t, "orders/../Zoë 100%?", f.logged("change request finished")["target"])
	list := ok[targets.List](f, "GET /targets")
	require.False(t, list.Targets[0].Paused)
	require.Equal(t, "../Zoë 100%?", list.PausedTenants[0].Tenant)
	require.True(t, ok[targets.Change](f, "POST /targets/orders/resume"+body).Changed)
}

func TestPauseAlsoCoversRedeliveryTopicsIfRequested(t *testing.T) {
	f := serve(t, admits)
	f.broker.CreateTopic("orders-billing-redelivery", 1, nil)
	require.Contains(t, ok[targetPreview](f, `POST /targets/orders/pause {"by": "anna", "dry_run": true}`).Warnings[0], "orders-billing-redelivery")
	require.True(t, ok[targets.Change](f, `POST /targets/orders/pause {"by": "anna", "redelivery": true}`).Redelivery[0].Paused)
	require.False(t, ok[targets.Change](f, `POST /targets/orders/resume {"by": "anna", "redelivery": true}`).Redelivery[0].Paused)
	f.refused(`POST /targets/orders-dlq/pause {"by": "anna", "dry_run": true}`, 400, "request", "dead-letter topic")
}
