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

	"delay-scheduler/internal/testkafka"
)

const api = "/v1/dead-letters"

// exercised is a server that has seen every kind of work, so that it shows every metric.
type exercised struct {
	*server
	name, replay string
}

func exercise(t *testing.T, v version) exercised {
	webhook := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	t.Cleanup(webhook.Close)
	d := deploy(t, 1, "enabled: true\n  alerts: {webhook: "+webhook.URL+"}")
	testkafka.Need(t).CreateTopic(d.name+"-billing-redelivery", 1, nil)
	d.produce(
		d.delayed(0, "pending", time.Hour), d.delayed(0, "due", 0),
		d.record("-retry", 0, "retried", "original-topic", d.name, "retry-count", "1"),
		d.record("-retry", 0, "replayed", "original-topic", d.name, "retry-count", "99"),
		d.record("-retry", 0, "exhausted", "original-topic", d.name, "retry-count", "99"),
	)
	s := d.start(v, "run")
	s.awaitIncidents(2)
	r := decode[replay](t, d.cli(v, "dlq", "replay", d.name+"-dlq", "--key", "replayed", "--yes", "--server", "http://"+s.addr, "-o", "json"))
	d.requireDelivered(d.name, []string{"due", "retried", "replayed"})
	await(t, "pending records", 1, s.pending)
	return exercised{s, d.name, r.ID}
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
	path = strings.NewReplacer("{topic}", e.name+"-dlq", "{partition}", "0", "{offset}", "0", "{id}", e.replay).Replace(path)
	body := ""
	if method == http.MethodPost {
		body = "{" // It reaches the handler and changes nothing.
	} else if strings.HasPrefix(path, "/debug/") {
		path += "?seconds=1"
	}
	status, text := e.request(method, path, body)
	require.NotContains(e.t, []int{http.StatusNotFound, http.StatusMethodNotAllowed, http.StatusUnauthorized}, status, route)
	var doc any
	_ = json.Unmarshal([]byte(text), &doc) // Not every route answers in JSON.
	return fields(fmt.Sprint(route, " ", status, " "), doc)
}

func TestEveryRouteAndMetricExists(t *testing.T) {
	t.Parallel()
	was, is := exercise(t, release), exercise(t, current)

	documented := submatches(`(delay_scheduler_\w+[a-z])\b`, release.file(t, "docs/operations.md")+release.file(t, "deploy/grafana/dashboard.json"), "")
	require.NotEmpty(t, documented)
	await(t, "documented metrics that the release does not show", "", func() string { return missing(documented, was.metrics()) })
	metrics := was.metrics()
	await(t, "metrics changed or removed since the release", "", func() string { return missing(metrics, is.metrics()) })

	description := decodeYAML(t, was.get(api+"/openapi.yaml"))
	requireKept(t, fields("", description), fields("", decodeYAML(t, is.get(api+"/openapi.yaml"))))

	routes := submatches(`"(GET /\S+)"`, release.file(t, "app/http.go"), "")
	for path, item := range description["paths"].(map[string]any) {
		for method := range item.(map[string]any) {
			if method != "parameters" {
				routes = append(routes, strings.ToUpper(method)+" "+api+path)
			}
		}
	}
	require.Subset(t, routes, []string{"GET /v1/status", "POST " + api + "/replays/{id}"})
	for _, route := range routes {
		// A busy machine can degrade one server and not the other.
		want := slices.DeleteFunc(was.answer(route), func(fact string) bool { return strings.Contains(fact, ".degraded[]") })
		await(t, "changed or removed since the release", "", func() string { return missing(want, is.answer(route)) })
	}
}
