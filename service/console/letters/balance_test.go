package letters

import (
	"context"
	"net/url"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"
	"go.uber.org/zap"

	"delay-scheduler/config"
	"delay-scheduler/internal/testing/testkafka"
	"delay-scheduler/service/console/web"
	"delay-scheduler/service/console/web/webtest"
	"delay-scheduler/service/deadletter"
	"delay-scheduler/service/deadletter/dlqservice"
)

// replica stands for a DLQ service on PostgreSQL. Two of them open the same SQLite file.
type replica struct{ *dlqservice.Service }

func (replica) SharesStore() bool { return true }

func TestUserCanStopReplayThroughLoadBalancer(t *testing.T) {
	x := newFixture(t, testkafka.Fake(t))
	group := x.fail(3, "Declined")
	c := config.Default()
	c.Kafka.Brokers, c.Group.ID, c.DeadLetters.DataDir, c.DeadLetters.Topics = x.broker.Addrs(), x.topic+"-other", x.dir, []string{x.dlq}
	other := dlqservice.New(c, nil, zap.NewNop())
	var running sync.WaitGroup
	t.Cleanup(running.Wait)
	running.Go(func() { other.Supervise(t.Context(), context.WithoutCancel(t.Context())) })
	x.eventually(func() bool { backend, _ := other.Backend(); return backend != nil })

	page := x.Submit(x.Get(web.Link(replayRoute, "group", group)), replayRoute, url.Values{"rate": {"0.01"}})
	x.Balance(webtest.Operator(t, Routes(replica{other})))
	for range 2 {
		require.NotContains(t, x.Get(page.URL).Text(), "Another process runs this replay")
	}
	x.await(x.Submit(page, stopRoute, nil), deadletter.ReplayStopped)
}
