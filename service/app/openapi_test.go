package app

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"delay-scheduler/config"
	"delay-scheduler/forward"
	"delay-scheduler/internal/kafkaio"
	"delay-scheduler/internal/testing/testkafka"
	"delay-scheduler/scheduler"
	"delay-scheduler/service/admin"
	"delay-scheduler/service/cluster/stage"
	"delay-scheduler/service/deadletter/api"
	"delay-scheduler/service/http/httpapi"
	"delay-scheduler/service/http/httpapi/apitest"
)

// statusServer is the server of /v1/status in the OpenAPI file.
const statusServer = "/"

func TestOpenAPIDescribesStatus(t *testing.T) {
	doc := apitest.Load(t, api.OpenAPI(), statusServer)
	apitest.RequireRoutes(t, doc, []httpapi.Route{{Method: http.MethodGet, Path: "/v1/status"}})
	apitest.RequireSchemas(t, doc, map[string]any{
		"ProcessStatus": Status{}, "Health": admin.Health{}, "Degradation": kafkaio.Trouble{}, "Budget": BudgetStatus{}, "Outage": Outage{},
		"PartitionStatus": scheduler.PartitionStatus{}, "HeldRecords": scheduler.Held{}, "Lane": forward.LaneStatus{},
		"Stage": stage.Stage{}, "GroupLag": stage.GroupLag{},
	})
}

func TestStatusConformsToOpenAPI(t *testing.T) {
	doc := apitest.Load(t, api.OpenAPI(), statusServer)
	status := func(r *running) (s Status) {
		w := httptest.NewRecorder()
		apitest.Described(t, doc, http.HandlerFunc(r.status)).ServeHTTP(w, httptest.NewRequest(http.MethodGet, "/v1/status", nil))
		require.NoError(t, json.Unmarshal(w.Body.Bytes(), &s))
		return s
	}
	require.NotEmpty(t, status(withoutBroker(t, func(*config.Config) {})).Health.Degraded)

	b := testkafka.Fake(t)
	base, c := planned(t, b, time.Hour)
	testkafka.Produce(t, b, &kgo.Record{Topic: base + "-delay", Headers: []kgo.RecordHeader{
		{Key: "target-topic", Value: []byte(base)}, {Key: "delay-ms", Value: []byte("1")},
	}})
	r := run(t, c)
	r.awaitReady()
	require.Eventually(t, func() bool {
		s := status(r)
		return len(s.Partitions) > 0 && len(s.Lanes) > 0 && len(s.Stages) > 0
	}, waitLimit, 50*time.Millisecond)
}
