package app

import (
	"context"
	"encoding/json"
	"io"
	"net/http"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
	"go.uber.org/zap"

	"delay-scheduler/config"
	"delay-scheduler/internal/testing/testkafka"
	"delay-scheduler/service/admin"
	"delay-scheduler/service/deadletter"
	"delay-scheduler/service/deadletter/dlqservice"
)

// nowhere is a PostgreSQL URL at which no server listens.
const nowhere = "postgres://me@127.0.0.1:1/incidents"

func dlqConfig(t *testing.T, brokers ...string) *config.Config {
	t.Helper()
	c := testConfig(t, brokers...)
	c.DeadLetters.DataDir = filepath.Join(t.TempDir(), "data")
	return c
}

// runDLQ starts a process as "dlq run" does.
func runDLQ(t *testing.T, c *config.Config) *running {
	t.Helper()
	a, err := NewDLQService(c, "test", zap.NewNop())
	require.NoError(t, err)
	return start(t, a)
}

// ask sends a GET request to the DLQ API, decodes the response and returns its status code.
func (r *running) ask(path string, into any) int {
	r.t.Helper()
	req, err := http.NewRequestWithContext(r.t.Context(), http.MethodGet, "http://"+r.Address()+path, nil)
	require.NoError(r.t, err)
	resp, err := http.DefaultClient.Do(req)
	require.NoError(r.t, err)
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	require.NoError(r.t, err)
	if into != nil {
		require.NoError(r.t, json.Unmarshal(body, into), string(body))
	}
	return resp.StatusCode
}

func (r *running) awaitDead(n int64) {
	r.t.Helper()
	require.Eventually(r.t, func() bool {
		var stats deadletter.Stats
		return r.ask(dlqservice.Path+"/stats", &stats) == http.StatusOK && stats.Total == n
	}, waitLimit, 20*time.Millisecond)
}

func TestDeadLetteredRecordReachesDLQService(t *testing.T) {
	b := testkafka.Fake(t)
	for _, topic := range []string{"a-delay", "a", "a-dlq"} {
		b.CreateTopic(topic, 1, nil)
	}
	c := dlqConfig(t, b.Addrs()...)
	c.DeadLetters.Enabled = true
	r := run(t, c)
	r.awaitReady()
	testkafka.Produce(t, b, &kgo.Record{Topic: "a-delay", Headers: []kgo.RecordHeader{{Key: "target-topic", Value: []byte("a")}, {Key: "delay-ms", Value: []byte("soon")}}})
	r.awaitDead(1)
	var listing deadletter.Listing
	require.Equal(t, http.StatusOK, r.ask(dlqservice.Path+"/incidents", &listing))
	require.Equal(t, "a-dlq/0/0", listing.Incidents[0].Position.String())
	require.Eventually(t, func() bool { // A dead letter is counted only after it is stored.
		return strings.Contains(metricsOf(t, r), `delay_scheduler_incidents_total{class="",reason="MALFORMED_HEADER",topic="a-dlq"} 1`)
	}, waitLimit, 20*time.Millisecond)
	r.stop()
	require.NoError(t, r.ended())
	require.EqualValues(t, 1, testkafka.Committed(t, b, c.Group.ID+".dead-letters", "a-dlq")[0].Offset, "so its lag can be seen")

	// A command that opens the store sees the same incident.
	ops, err := admin.OpenDLQ(t.Context(), c, admin.DLQOptions{}, zap.NewNop())
	require.NoError(t, err)
	defer ops.Close()
	n, err := ops.Count(t.Context(), deadletter.Filter{})
	require.NoError(t, err)
	require.EqualValues(t, 1, n)
}

func TestDLQStoreOutageOnlyDegradesHealth(t *testing.T) {
	b := testkafka.Fake(t)
	b.CreateTopic("a-delay", 1, nil)
	c := dlqConfig(t, b.Addrs()...)
	c.DeadLetters.Enabled, c.DeadLetters.Store = true, nowhere
	r := run(t, c)
	r.awaitReady()
	require.Eventually(t, func() bool {
		_, h := r.get("/readyz")
		return len(h.Degraded) == 1 && h.Degraded[0].Reason == deadletter.DegradedStore
	}, waitLimit, 20*time.Millisecond)
	var refusal struct{ Code string }
	require.Equal(t, http.StatusServiceUnavailable, r.ask(dlqservice.Path+"/groups", &refusal))
	require.Equal(t, "unavailable", refusal.Code)
	r.stop()
	require.NoError(t, r.ended())
}

func TestDLQOnlyProcessIsNotReadyWithoutStore(t *testing.T) {
	b := testkafka.Fake(t)
	c := dlqConfig(t, b.Addrs()...)
	c.DeadLetters.Store = nowhere
	r := runDLQ(t, c)
	require.Eventually(t, func() bool {
		code, h := r.get("/readyz")
		return code == http.StatusServiceUnavailable && strings.Contains(h.Why, "127.0.0.1")
	}, waitLimit, 20*time.Millisecond)
	r.stop()
	require.NoError(t, r.ended())
}

func TestDLQOnlyProcessRunsNoScheduler(t *testing.T) {
	b := testkafka.Fake(t)
	b.CreateTopic("a-delay", 1, nil)
	c := dlqConfig(t, b.Addrs()...)
	r := runDLQ(t, c)
	r.awaitReady() // ready although no dead-letter topic exists yet
	_, h := r.get("/readyz")
	require.Empty(t, h.Degraded)
	b.CreateTopic("a-dlq", 3, nil)
	testkafka.Produce(t, b, &kgo.Record{Topic: "a-dlq"}, &kgo.Record{Topic: "a-dlq"})
	r.awaitDead(2)
	r.stop()
	require.NoError(t, r.ended())
	require.Empty(t, testkafka.Committed(t, b, c.Group.ID, "a-delay"))
}

func TestDLQOnlyProcessExportsNoMemoryBudgetMetric(t *testing.T) {
	const metric = "delay_scheduler_budget_limit_bytes"
	b := testkafka.Fake(t)
	scheduler, dlq := run(t, testConfig(t, b.Addrs()...)), runDLQ(t, dlqConfig(t, b.Addrs()...))
	require.Eventually(t, func() bool { return strings.Contains(metricsOf(t, scheduler), metric) }, waitLimit, 20*time.Millisecond, "even without a source")
	dlq.awaitReady()
	require.NotContains(t, metricsOf(t, dlq), metric)
	for _, r := range []*running{scheduler, dlq} {
		r.stop()
		require.NoError(t, r.ended())
	}
}

func TestDisabledDLQAPIAnswers404WithHint(t *testing.T) {
	r := run(t, testConfig(t, testkafka.Fake(t).Addrs()...))
	var refusal struct{ Message string }
	require.Equal(t, http.StatusNotFound, r.ask(dlqservice.Path+"/groups", &refusal))
	require.Contains(t, refusal.Message, "dead_letters.enabled")
	r.stop()
	require.NoError(t, r.ended())
}

func TestMissingDLQStoreErrorHasHint(t *testing.T) {
	_, err := admin.OpenDLQ(context.Background(), dlqConfig(t, "127.0.0.1:1"), admin.DLQOptions{}, zap.NewNop())
	require.ErrorContains(t, err, "create it with scheduler dlq run")
}
