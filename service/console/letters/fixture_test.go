package letters

import (
	"context"
	"fmt"
	"net/url"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
	"go.uber.org/zap"

	"delay-scheduler/config"
	"delay-scheduler/internal/testing/testkafka"
	"delay-scheduler/internal/testing/testleak"
	"delay-scheduler/service/console/web"
	"delay-scheduler/service/console/web/webtest"
	"delay-scheduler/service/deadletter"
	"delay-scheduler/service/deadletter/dlqservice"
)

func TestMain(m *testing.M) { testleak.Main(testkafka.Suite(m)) }

// timeout limits waits. Only a failing test reaches it.
const timeout = time.Minute

// fixture is the DLQ service on a broker, and an operator's browser.
type fixture struct {
	*webtest.Client
	t          *testing.T
	broker     testkafka.Broker
	service    *dlqservice.Service
	backend    *dlqservice.Backend
	topic, dlq string
	dir        string // of the store
	produced   int64
	configure  func(*config.Config) // changes the configuration of the next start
}

func newFixture(t *testing.T, b testkafka.Broker, mask ...string) *fixture {
	t.Helper()
	x := &fixture{t: t, broker: b, topic: testkafka.UniqueName(t)}
	x.dlq = x.topic + "-dlq"
	b.CreateTopic(x.topic, 1, nil)
	b.CreateTopic(x.dlq, 1, nil)
	x.start(mask...)
	return x
}

// start runs a DLQ service with a new store, and logs in to its console.
func (x *fixture) start(mask ...string) {
	t, c := x.t, config.Default()
	c.Kafka.Brokers, c.Group.ID = x.broker.Addrs(), x.topic
	x.dir = t.TempDir()
	c.DeadLetters.DataDir, c.DeadLetters.Topics, c.DeadLetters.Mask = x.dir, []string{x.dlq}, mask
	if x.configure != nil {
		x.configure(c)
	}
	service := dlqservice.New(c, nil, zap.NewNop())
	x.service = service
	var running sync.WaitGroup
	t.Cleanup(running.Wait)
	running.Go(func() { service.Supervise(t.Context(), context.WithoutCancel(t.Context())) })
	x.eventually(func() bool { x.backend, _ = x.service.Backend(); return x.backend != nil })
	x.Client = webtest.Operator(t, x.routes())
}

func (x *fixture) routes() []web.Route { return Routes(x.service) }

func (x *fixture) eventually(holds func() bool) {
	x.t.Helper()
	require.Eventually(x.t, holds, timeout, 5*time.Millisecond)
}

// letter builds a dead letter. headers alternates the names and values of extra headers.
func (x *fixture) letter(key, class, message string, headers ...string) *kgo.Record {
	r := &kgo.Record{Topic: x.dlq, Key: []byte(key), Value: []byte(`{"total":3}`)}
	headers = append(headers, "original-topic", x.topic, "dlq-reason", "NON_RETRYABLE", "last-error-class", class, "last-error-msg", message)
	for i := 0; i < len(headers); i += 2 {
		r.Headers = append(r.Headers, kgo.RecordHeader{Key: headers[i], Value: []byte(headers[i+1])})
	}
	return r
}

// produce writes dead letters, waits until the store has them, and returns the error group of the first.
func (x *fixture) produce(records ...*kgo.Record) string {
	x.t.Helper()
	testkafka.Produce(x.t, x.broker, records...)
	x.produced += int64(len(records))
	x.eventually(func() bool { return x.count() == x.produced })
	first, err := x.backend.Get(x.t.Context(), parametersOf(nil).position(x.at(records[0].Offset)))
	require.NoError(x.t, err)
	return string(first.Group)
}

// fail dead-letters n records with the keys order-OFFSET, and returns their error group.
func (x *fixture) fail(n int, class string) string {
	x.t.Helper()
	records := make([]*kgo.Record, n)
	for i := range records {
		key := fmt.Sprint("order-", x.produced+int64(i))
		records[i] = x.letter(key, class, fmt.Sprint("card ", 4000+x.produced+int64(i), " declined"))
	}
	return x.produce(records...)
}

func (x *fixture) at(offset int64) string { return fmt.Sprintf("%s/0/%d", x.dlq, offset) }

// count returns the number of dead letters in the states, or -1 after an error.
func (x *fixture) count(states ...deadletter.State) int64 {
	n, err := x.backend.Count(x.t.Context(), deadletter.Filter{States: states})
	if err != nil {
		return -1
	}
	return n
}

// change previews and confirms an action on dead letters. selection alternates the names and values of query parameters.
func (x *fixture) change(action, note string, selection ...string) webtest.Response {
	x.t.Helper()
	return x.Submit(x.Get(web.Link(changeRoute, append(selection, "action", action)...)), changeRoute, url.Values{"note": {note}})
}

// await waits until a replay is in the given state, and returns its page.
func (x *fixture) await(page webtest.Response, state deadletter.ReplayState) webtest.Response {
	x.t.Helper()
	x.eventually(func() bool {
		s, err := x.backend.ReplayStatus(x.t.Context(), x.idOf(page))
		return err == nil && s.State == state
	})
	return x.Get(page.URL)
}

func (x *fixture) idOf(page webtest.Response) string {
	link, _ := url.Parse(page.URL) // The console generated the URL.
	return link.Query().Get("id")
}

// replayed waits for n records in the business topic, and returns the keys of all that are there.
func (x *fixture) replayed(n int) (keys []string) {
	x.t.Helper()
	for _, r := range testkafka.ReadOn(x.t, x.broker, x.topic, n, timeout, 100*time.Millisecond) {
		keys = append(keys, string(r.Key))
	}
	return keys
}
