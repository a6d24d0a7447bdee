package pendingapi

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.uber.org/zap"

	"delay-scheduler/config"
	"delay-scheduler/internal/cron/spec"
	"delay-scheduler/internal/testing/testkafka"
	"delay-scheduler/service/deadletter/api"
	"delay-scheduler/service/http/httpapi"
	"delay-scheduler/service/http/httpapi/apitest"
	"delay-scheduler/service/pendingapi/pendingservice"
)

func TestScheduleEndpointsAnswerAsOpenAPISpecDescribes(t *testing.T) {
	b := testkafka.Fake(t)
	b.CreateTopic("orders-schedule", 1, spec.TopicSettings())
	b.CreateTopic("orders-delay", 1, nil)
	c := config.Default()
	c.Kafka.Brokers, c.Schedules.Topics = b.Addrs(), []string{"*-schedule"}
	server := apitest.Described(t, apitest.Load(t, api.OpenAPI(), base),
		New(pendingservice.New(c, zap.NewNop()), Options{Admits: func(*http.Request) bool { return true }}, zap.NewNop()))
	const topic, one, by = "/orders-schedule", "/orders-schedule/a%2Fb", `{"by":"ann"}`
	daily := func(start time.Time, more string) string {
		return `{"by":"ann","file":"jobs",` + more + `"schedules":[{"name":"day","target":"other","every":"24h","start":"` + start.Format(time.RFC3339) + `"}]}`
	}
	soon := time.Now().Add(time.Hour)
	for _, step := range []struct {
		role       httpapi.Role
		path, body string
		status     int
		want       string
	}{
		{httpapi.Operator, topic, `{"by":"ann","schedules":[{"name":"a/b","target":"orders","every":"1h"}]}`, 200, `"written": true`},
		{httpapi.Operator, topic, `{"by":"ann","schedules":[],"prune":true}`, 400, "allow_empty"},
		{httpapi.Operator, topic, daily(time.Now(), ""), 200, `"file": "jobs"`},
		{httpapi.Operator, topic, daily(soon, `"dry_run":true,`), 200, `"needs_force"`},
		{httpapi.Operator, topic, daily(soon, ""), 409, "last run was due"},
		{httpapi.Operator, topic, daily(soon, `"force":true,"prune":true,`), 200, `"left"`},
		{httpapi.Operator, topic, `{"by":"ann","file":"jobs","schedules":[],"prune":true,"allow_empty":true}`, 200, `"action": "delete"`},
		{httpapi.Viewer, one + "/delete", by, 403, "read_only"},
		{httpapi.Operator, one + "/delete", `{"by":"ann","dry_run":true}`, 200, `"written": false`},
		{httpapi.Operator, one + "/pause", by, 200, `"paused"`},
		{httpapi.Viewer, "?states=paused", "", 200, `"a/b"`},
		{httpapi.Viewer, "?states=off", "", 400, "is unknown"},
		{httpapi.Operator, one + "/trigger", by, 200, `"written": true`},
		{httpapi.Viewer, one, "", 200, `"position": "orders-delay/0/0"`},
		{httpapi.Operator, one + "/trigger", `{"by":"ann","for":""}`, 400, "for: is empty"},
		{httpapi.Operator, one + "/trigger", `{"by":"ann","for":"2026-01-01 09:00","force":true}`, 400, "no scheduler has committed"},
		{httpapi.Operator, one + "/trigger", `{"by":"ann","digest":"old"}`, 409, "nothing was written"},
		{httpapi.Operator, one + "/delete", `{"by":"ann","digest":"old"}`, 409, "nothing was written"},
		{httpapi.Operator, one + "/delete", `{"by":"ann","for":"2026-01-01"}`, 400, "for"},
		{httpapi.Operator, one + "/resume", by, 200, `"next_runs"`},
		{httpapi.Viewer, one, "", 200, `"by": "ann"`},
		{httpapi.Viewer, "?targets=ord*&key=a/b", "", 200, `"matched": 1`},
		{httpapi.Viewer, "?headers=tenant%3Da", "", 200, `"matched": 0`},
		{httpapi.Viewer, "?fields=tenant", "", 400, "PATH=VALUE"},
		{httpapi.Viewer, "/delete", `{"by":"ann","filter":{"targets":["orders"]}}`, 403, "read_only"},
		{httpapi.Operator, "/delete", `{"by":"ann","filter":{}}`, 400, "the filter is empty"},
		{httpapi.Operator, "/delete", `{"by":"ann","filter":{"targets":["orders"],"headers":[]}}`, 400, "0 values"},
		{httpapi.Operator, "/delete", `{"by":"ann","filter":{"targets":["orders"]},"digest":""}`, 400, "digest: is empty"},
		{httpapi.Operator, "/delete", `{"by":"ann","filter":{"targets":["orders"]},"digest":"old"}`, 409, "nothing was written"},
		{httpapi.Operator, "/delete", `{"by":"ann","filter":{"targets":["orders"]},"dry_run":true}`, 200, `"digest"`},
		{httpapi.Operator, "/pause", `{"by":"ann","filter":{"targets":["orders"]}}`, 200, `"pause": {`},
		{httpapi.Operator, "/resume", `{"by":"ann","topic":"orders-schedule","filter":{"key":"a/b"}}`, 200, `"written": true`},
		{httpapi.Operator, one + "/delete", by, 200, `"written": true`},
		{httpapi.Viewer, one, "", 404, "has no schedule"},
	} {
		method := http.MethodPost
		if step.body == "" {
			method = http.MethodGet
		}
		r, w := httptest.NewRequest(method, "/v1/schedules"+step.path, strings.NewReader(step.body)), httptest.NewRecorder()
		r.Header.Set("Content-Type", "application/json")
		server.ServeHTTP(w, httpapi.WithIdentity(r, httpapi.Identity{Role: step.role}))
		require.Equal(t, step.status, w.Code, "%s: %s", step.path, w.Body)
		require.Contains(t, w.Body.String(), step.want, step.path)
	}
}
