package pendingapi

import (
	"context"
	"encoding/json"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"delay-scheduler/config"
	"delay-scheduler/internal/testing/testkafka"
	"delay-scheduler/internal/testing/testleak"
	"delay-scheduler/service/cluster/monitor"
	"delay-scheduler/service/cluster/status"
	"delay-scheduler/service/deadletter/api"
	"delay-scheduler/service/http/httpapi"
	"delay-scheduler/service/http/httpapi/apitest"
	"delay-scheduler/service/pendingapi/pendingservice"
)

func TestMain(m *testing.M) { testleak.Main(testkafka.Suite(m)) }

const token = "s3cret-token"

func admits(r *http.Request) bool { return r.Header.Get("Authorization") == "Bearer "+token }

// fixture is a server on the embedded broker, without a scheduler. Every exchange is checked against
// the OpenAPI file. Requests use no socket, so their addresses are only labels.
type fixture struct {
	proxied bool
	*Server

	t       *testing.T
	broker  *testkafka.FakeCluster
	checked http.Handler
	logs    *observer.ObservedLogs
	view    *status.View

	local, host, token string // the next request's local address, Host header and bearer token
}

func serve(t *testing.T, admits func(*http.Request) bool) *fixture {
	t.Helper()
	b, c := testkafka.Fake(t), config.Default()
	c.Kafka.Brokers, c.DeadLetters.Mask = b.Addrs(), []string{"card"}
	c.Targets.TenantHeader = "tenant"
	b.CreateTopic("orders", 1, nil)
	b.CreateTopic("orders-delay", 1, nil)
	core, logs := observer.New(zap.InfoLevel)
	service := pendingservice.New(c, zap.New(core))
	view := &status.View{Group: c.Group.ID}
	group := func(context.Context) (*status.View, monitor.Contact) { return view, monitor.Contact{} }
	s := New(service, Options{Admits: admits, OpenAPI: api.OpenAPI(), Group: group}, zap.New(core))
	t.Cleanup(func() { require.NoError(t, service.Close(context.Background())) })
	checked := apitest.Described(t, apitest.Load(t, api.OpenAPI(), base), s)
	return &fixture{Server: s, t: t, broker: b, checked: checked, logs: logs, view: view, local: "127.0.0.1", host: "localhost", token: token}
}

// order returns a record that is due in an hour. An empty name omits the delay-name header.
func order(key, name string) *kgo.Record {
	r := &kgo.Record{Topic: "orders-delay", Key: []byte(key), Value: []byte(`{"card": "4111", "item": "tea"}`), Headers: []kgo.RecordHeader{
		{Key: "target-topic", Value: []byte("orders")}, {Key: "delay-ms", Value: []byte("3600000")},
	}}
	if name != "" {
		r.Headers = append(r.Headers, kgo.RecordHeader{Key: "delay-name", Value: []byte(name)})
	}
	return r
}

func (f *fixture) produce(records ...*kgo.Record) { testkafka.Produce(f.t, f.broker, records...) }

// written returns the number of records in the source.
func (f *fixture) written() int {
	ends, err := testkafka.Admin(f.t, f.broker).ListEndOffsets(f.t.Context(), "orders-delay")
	require.NoError(f.t, err)
	return int(ends["orders-delay"][0].Offset)
}

// send makes a request that is written as "METHOD /path" or "METHOD /path BODY".
func (f *fixture) send(ctx context.Context, request string) *httptest.ResponseRecorder {
	parts := append(strings.SplitN(request, " ", 3), "")
	ctx = context.WithValue(ctx, http.LocalAddrContextKey, &net.TCPAddr{IP: net.ParseIP(f.local)})
	w, r := httptest.NewRecorder(), httptest.NewRequestWithContext(ctx, parts[0], base+parts[1], strings.NewReader(parts[2]))
	r.Host, r.RemoteAddr = f.host, "192.0.2.7:4711"
	if parts[2] != "" {
		r.Header.Set("Content-Type", "application/json")
	}
	if f.proxied {
		r.Header.Set("X-Forwarded-For", "192.0.2.7")
	}
	if f.token != "" {
		r.Header.Set("Authorization", "Bearer "+f.token)
	}
	f.checked.ServeHTTP(w, r)
	return w
}

func decode[T any](t *testing.T, w *httptest.ResponseRecorder, status int) (v T) {
	t.Helper()
	require.Equal(t, status, w.Code, w.Body.String())
	require.NoError(t, json.Unmarshal(w.Body.Bytes(), &v))
	return v
}

func ok[T any](f *fixture, request string) T {
	f.t.Helper()
	return decode[T](f.t, f.send(f.t.Context(), request), http.StatusOK)
}

func (f *fixture) refused(request string, status int, code, says string) http.Header {
	f.t.Helper()
	w := f.send(f.t.Context(), request)
	require.Equal(f.t, status, w.Code, "%.200s: %s", request, w.Body)
	p := decode[httpapi.Problem](f.t, w, status)
	require.Equal(f.t, code, p.Code, "%.200s", request)
	require.Contains(f.t, p.Message, says, "%.200s", request)
	return w.Header()
}

// logged returns the fields of the last log line with the given message.
func (f *fixture) logged(message string) map[string]any {
	f.t.Helper()
	lines := f.logs.FilterMessage(message).All()
	require.NotEmpty(f.t, lines, "%v", f.logs.All())
	return lines[len(lines)-1].ContextMap()
}
