package records

import (
	"context"
	"html"
	"regexp"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"delay-scheduler/config"
	"delay-scheduler/internal/testing/testkafka"
	"delay-scheduler/internal/testing/testleak"
	"delay-scheduler/service/console/scope/scopetest"
	"delay-scheduler/service/console/web"
	"delay-scheduler/service/console/web/webtest"
	"delay-scheduler/service/pendingapi/pendingservice"
)

func TestMain(m *testing.M) { testleak.Main(testkafka.Suite(m)) }

// noMember is a group without a scheduler.
var noMember = scopetest.New(noon)

// fixture is an operator's browser and the embedded broker, without a scheduler.
type fixture struct {
	*webtest.Client

	t       *testing.T
	broker  *testkafka.FakeCluster
	service *pendingservice.Service
	routes  []web.Route
	logs    *observer.ObservedLogs
}

func serve(t *testing.T, records ...*kgo.Record) *fixture {
	t.Helper()
	return serveWith(t, config.Default(), records...)
}

func serveWith(t *testing.T, c *config.Config, records ...*kgo.Record) *fixture {
	t.Helper()
	b := testkafka.Fake(t)
	c.Kafka.Brokers = b.Addrs()
	c.DeadLetters.Mask = append(c.DeadLetters.Mask, "card")
	b.CreateTopic("orders-delay", 1, nil)
	testkafka.Produce(t, b, records...)
	core, logs := observer.New(zap.InfoLevel)
	service := pendingservice.New(c, zap.New(core))
	t.Cleanup(func() { require.NoError(t, service.Close(context.Background())) })
	routes := Routes(service, noMember)
	return &fixture{Client: webtest.Operator(t, routes), t: t, broker: b, service: service, routes: routes, logs: logs}
}

// order returns a record that is due in an hour. An empty name omits the delay-name header.
func order(key, name string) *kgo.Record {
	r := &kgo.Record{Topic: "orders-delay", Key: []byte(key), Value: []byte(`{"card": "4111-1111", "item": "tea"}`), Headers: []kgo.RecordHeader{
		{Key: "target-topic", Value: []byte("orders")}, {Key: "delay-ms", Value: []byte("3600000")},
	}}
	if name != "" {
		r.Headers = append(r.Headers, kgo.RecordHeader{Key: "delay-name", Value: []byte(name)})
	}
	return r
}

func href(t *testing.T, page webtest.Response, text string) string {
	t.Helper()
	m := regexp.MustCompile(`<a [^>]*href="([^"]*)"[^>]*>` + regexp.QuoteMeta(text) + `</a>`).FindStringSubmatch(page.HTML)
	require.NotNil(t, m, "no link %q in: %s", text, page.Text())
	return html.UnescapeString(m[1])
}

var noon = time.Date(2026, 1, 2, 12, 0, 0, 0, time.UTC)
