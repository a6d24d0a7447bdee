package pendingapi

import (
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
	"go.uber.org/zap"

	"delay-scheduler/config"
	"delay-scheduler/internal/cron/spec"
	"delay-scheduler/internal/testing/testkafka"
	"delay-scheduler/service/deadletter/api"
	"delay-scheduler/service/http/httpapi"
	"delay-scheduler/service/http/httpapi/apitest"
	"delay-scheduler/service/pendingapi/pendingservice"
)

func TestRefusedChangeOfAScheduleIsListedAsOpenAPISpecDescribes(t *testing.T) {
	b := testkafka.Fake(t)
	b.CreateTopic("orders-schedule", 1, spec.TopicSettings())
	for _, cron := range []string{"0 23 * * *", "0 24 * * *"} {
		testkafka.Produce(t, b, &kgo.Record{Topic: "orders-schedule", Key: []byte("report"), Value: []byte{}, Headers: []kgo.RecordHeader{
			{Key: "target-topic", Value: []byte("orders")}, {Key: "schedule-cron", Value: []byte(cron)},
		}})
	}
	c := config.Default()
	c.Kafka.Brokers, c.Schedules.Topics = b.Addrs(), []string{"*-schedule"}
	server := apitest.Described(t, apitest.Load(t, api.OpenAPI(), base),
		New(pendingservice.New(c, zap.NewNop()), Options{Admits: func(*http.Request) bool { return true }}, zap.NewNop()))

	r, w := httptest.NewRequest(http.MethodGet, "/v1/schedules?states=invalid", nil), httptest.NewRecorder()
	server.ServeHTTP(w, httpapi.WithIdentity(r, httpapi.Identity{Role: httpapi.Viewer}))

	require.Equal(t, http.StatusOK, w.Code)
	require.Regexp(t, `(?s)"state": "active".*"refused_change".*0 24 \* \* \*.*"refused_changes": 1`, w.Body.String())
}
