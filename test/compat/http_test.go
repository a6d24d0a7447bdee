//go:build compat

package compat

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

const api = "/v1/dead-letters"

// exercised is a server that has seen every kind of work, so that it shows every metric.
type exercised struct {
	*server
	*deployment
	replay string
}

// exercise gives a release and the current version the same work.
func exercise(t *testing.T, release version) (was, is exercised) {
	was, is = startExercise(t, release), startExercise(t, current)
	was.finish(release)
	is.finish(current)
	return was, is
}

func startExercise(t *testing.T, v version) exercised {
	webhook := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	t.Cleanup(webhook.Close)
	d := deploy(t, 1, "enabled: true\n  alerts: {webhook: "+webhook.URL+"}")
	d.broker.CreateTopic(d.name+"-billing-redelivery", 1, nil)
	d = d.with("\nhttp:", "\n  - {topics: ['"+d.name+"-none*-retry']}\nhttp:") // A source without retry, so that check has a note.
	d = d.withBothGuarantees().with("\nsources:", "\ntargets: {limits: [{topics: ["+d.name+"], rate: 1000}]}\nsources:")
	d.halfRetained(1)
	d.produce(named(d.delayed(0, "named", time.Hour), "order-1"))
	d.cli(v, "targets", "pause", d.name+"-billing-redelivery", "--reason", "migration")
	d = d.withSchedules()
	d.setReport(v)
	d = d.with("\nsources:", "\nmemory: {cache_dir: "+t.TempDir()+"}\nsources:")
	d.produce(
		d.delayed(0, "pending", time.Hour), d.delayed(0, "due", 0),
		d.record("-retry", 0, "retried", "original-topic", d.name, "retry-count", "1"),
		d.record("-retry", 0, "replayed", "original-topic", d.name, "retry-count", "99"),
		d.record("-retry", 0, "exhausted", "original-topic", d.name, "retry-count", "99"),
	)
	return exercised{server: d.start(v, "run"), deployment: d}
}

func (e *exercised) finish(v version) {
	t := e.server.t
	e.awaitIncidents(2)
	e.replay = decode[replay](t, e.cli(v, "dlq", "replay", e.name+"-dlq", "--key", "replayed", "--yes", "--server", "http://"+e.addr, "-o", "json")).ID
	e.requireDelivered(e.name, []string{"due", "retried", "replayed"})
	await(t, "offsets with the copy", 5, e.written)
	e.logIn(token)
	await(t, "pending records", 3, e.pending)
	require.Equal(t, map[string]int{"ds3": 1}, e.formats())
}

// metrics lists the product's metrics with their types and label names.
func (s *server) metrics() []string {
	text := s.get("/metrics")
	facts := submatches(`(?m)^# TYPE (delay_scheduler_.*)$`, text, "")
	facts = append(facts, submatches(`(?m)^(?:# TYPE )?(delay_scheduler_\w+)`, text, "")...)
	for _, m := range regexp.MustCompile(`(?m)^(delay_scheduler_\w+)(\{.*\})`).FindAllStringSubmatch(text, -1) {
		facts = append(facts, submatches(`[{,](\w+)="`, m[2], m[1]+" label ")...)
	}
	return facts
}

// answer lists the status and the JSON fields of a route's answer.
func (e exercised) answer(route string) []string {
	method, path, _ := strings.Cut(route, " ")
	topic := e.name + "-dlq"
	if strings.HasPrefix(path, "/v1/pending/") {
		topic = e.name + "-delay"
	}
	if strings.HasPrefix(path, "/v1/schedules/") {
		topic = e.name + "-schedule"
	}
	path = strings.NewReplacer("{name}", "report", "{topic}", topic, "{partition}", "0", "{offset}", "0", "{id}", e.replay).Replace(path)
	body := ""
	if method == http.MethodPost {
		body = "{" // Invalid JSON reaches the handler but changes nothing.
	} else if strings.HasPrefix(path, "/debug/") {
		path += "?seconds=1"
	}
	status, text := e.request(method, path, body)
	require.NotContains(e.server.t, []int{http.StatusNotFound, http.StatusMethodNotAllowed, http.StatusUnauthorized}, status, route)
	var doc any
	_ = json.Unmarshal([]byte(text), &doc) // Not every route answers in JSON.
	return fields(fmt.Sprint(route, " ", status, " "), doc)
}

func TestAPIKeepsRoutesMetricsAndCommandOutput(t *testing.T) {
	eachRelease(t, lastRelease, func(t *testing.T, release version) {
		was, is := exercise(t, release)
		compareMetrics(t, release, was, is)
		compareRoutes(t, release, was, is)
		compareCommands(t, release, was, is)
		compareThroughOldServer(t, release, was)
	})
}

func compareMetrics(t *testing.T, release version, was, is exercised) {
	const page = "docs/reference/metrics.md"
	documented := submatches(`(delay_scheduler_\w+[a-z])\b`, release.file(t, page)+release.file(t, "deploy/grafana/dashboard.json"), "")
	require.NotEmpty(t, documented)
	// These metrics exist only during a failure, so compare their names, types and labels in the reference pages.
	// test/deploy checks that the program has them.
	for _, metric := range []string{
		"delay_scheduler_uncarried_seconds_left",
		"delay_scheduler_redelivery_unread_records",
		"delay_scheduler_source_awaiting_target",
		"delay_scheduler_target_failing",
	} {
		row := func(v version) []string { return submatches("("+metric+`. \|.*?\|.*?\|)`, v.file(t, page), "") }
		requireKept(t, row(release), row(current))
		documented = slices.DeleteFunc(documented, func(name string) bool { return name == metric })
	}
	await(t, "documented metrics that the release does not show", "", func() string { return missing(documented, was.metrics()) })
	metrics := withoutRemoved(was.metrics())
	await(t, "metrics changed or removed since the release", "", func() string { return missing(metrics, is.metrics()) })
}

func compareRoutes(t *testing.T, release version, was, is exercised) {
	description := decodeYAML(t, was.get(api+"/openapi.yaml"))
	// No reschedule is answered with the optional field "replaced" any more. Other types keep that name.
	described := slices.DeleteFunc(withoutRemoved(fields("", description)), func(fact string) bool { return strings.Contains(fact, ".Result.properties.replaced") })
	requireKept(t, described, fields("", decodeYAML(t, is.get(api+"/openapi.yaml"))))

	const listener, console = "service/app/http.go", "service/console/web/route.go"
	routes := submatches(`"(GET /\S+)"`, release.file(t, listener), "")
	for path, item := range description["paths"].(map[string]any) {
		item, base := item.(map[string]any), api
		if servers, ok := item["servers"].([]any); ok {
			base = strings.TrimSuffix(servers[0].(map[string]any)["url"].(string), "/")
		}
		for method := range item {
			if method != "parameters" && method != "servers" {
				routes = append(routes, strings.ToUpper(method)+" "+base+path)
			}
		}
	}
	require.Subset(t, routes, []string{"GET /v1/status", "POST " + api + "/replays/{id}"})
	require.Contains(t, routes, "POST /v1/targets/{topic}/pause")
	sections := submatches(`Section = "([a-z-]+)"`, release.file(t, console), "GET /ui/")
	require.Contains(t, sections, "GET /ui/dead-letters")
	routes = append(append(routes, sections...), "GET /", "GET /ui/")
	for _, route := range routes {
		// Ask both servers each time: some fields exist only for a while, such as the lateness of the last minute.
		await(t, "changed or removed since the release", "", func() string {
			return missing(withoutDegraded(was.answer(route)), is.answer(route))
		})
	}
}

// withoutDegraded removes the degraded reasons, which a busy machine can cause in one server and not in the other.
func withoutDegraded(facts []string) []string {
	return slices.DeleteFunc(facts, func(fact string) bool { return strings.Contains(fact, ".degraded[]") })
}
