//go:build ui

package ui

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"delay-scheduler/internal/testing/port"
	"delay-scheduler/internal/testing/testkafka"
	"delay-scheduler/internal/testing/testproc"
)

const token = "the-token-of-the-browser-tests"

// world is one business topic with its delay, retry and dead-letter topics, and a scheduler
// that runs the DLQ service.
type world struct {
	t      *testing.T
	broker *testkafka.Cluster
	orders string // the business topic
	token  string
	store  string // empty for SQLite
	listen string
	more   string // further sections of the configuration

	process *testproc.Process
}

// sharedBroker returns the shared Apache Kafka. Without Java it fails, where testkafka.Need would skip.
func sharedBroker(t *testing.T) *testkafka.Cluster {
	t.Helper()
	requireKafka(t)
	return testkafka.Shared(t)
}

func requireKafka(t *testing.T) {
	t.Helper()
	ok, why := testkafka.Available()
	require.True(t, ok, "the browser tests need Apache Kafka: %s", why)
}

// newWorld creates the topics. Each has one partition, so offsets give the order of writes.
func newWorld(t *testing.T, broker *testkafka.Cluster) *world {
	t.Helper()
	w := &world{t: t, broker: broker, orders: "orders-" + strings.ToLower(rand.Text()[:6]), token: token, listen: freeAddress(t)}
	for _, suffix := range []string{"", "-delay", "-retry", "-dlq"} {
		broker.CreateTopic(w.orders+suffix, 1, map[string]string{"max.message.bytes": "2000000", "retention.ms": "-1"})
	}
	return w
}

func freeAddress(t *testing.T) string {
	t.Helper()
	address, err := port.Free()
	require.NoError(t, err)
	return address
}

func (w *world) start() {
	w.t.Helper()
	dir := w.t.TempDir()
	file := filepath.Join(dir, "scheduler.yaml")
	require.NoError(w.t, os.WriteFile(file, fmt.Appendf(nil, `
kafka: {brokers: [%[1]s]}
group: {id: %[2]s, instance_id: only, session_timeout: 60s}
sources:
  - {topics: [%[2]s-delay]}
  - {topics: [%[2]s-retry], retry: {}}
dead_letters: {enabled: true, topics: [%[2]s-dlq], data_dir: %[3]q, store: %[4]q, allow_edits: true}
console: {trace_url: "https://traces.example/trace/{trace_id}"}
http: {listen: %[5]q, token: %[6]q}
log: {format: console}
%[7]s
`, strings.Join(w.broker.Addrs(), ", "), w.orders, dir, w.store, w.listen, w.token, w.more), 0o600))
	w.process = testproc.Run(w.t, exec.Command(testproc.Scheduler(w.t), "run", "-c", file))
	require.NoError(w.t, w.process.AwaitReady(w.t.Context(), w.listen, timeout))
}

func (w *world) console() string { return "http://" + w.listen + "/ui/" }

// order returns a delayed record with the given due time. Its value equals its key, and its delay-name is "close-KEY".
func (w *world) order(key string, due time.Time) *kgo.Record {
	return &kgo.Record{Topic: w.orders + "-delay", Key: []byte(key), Value: []byte(key), Headers: headers(
		"target-topic", w.orders,
		"deliver-at", strconv.FormatInt(due.UnixMilli(), 10),
		"delay-name", "close-"+key,
	)}
}

// retry returns a third attempt that is due in an hour. Its value equals its key.
func (w *world) retry(key, class, message string) *kgo.Record {
	return &kgo.Record{Topic: w.orders + "-retry", Key: []byte(key), Value: []byte(key), Headers: headers(
		"original-topic", w.orders,
		"retry-count", "3",
		"delay-ms", "3600000",
		"last-error-class", class,
		"last-error-msg", message,
	)}
}

// deadLetter returns a dead letter as a consumer writes it. Its value equals its key.
func (w *world) deadLetter(key, class, message string) *kgo.Record {
	return &kgo.Record{Topic: w.orders + "-dlq", Key: []byte(key), Value: []byte(key), Headers: headers(
		"original-topic", w.orders,
		"dlq-reason", "NON_RETRYABLE",
		"last-error-class", class,
		"last-error-msg", message,
		"error-stack", class+": "+message+"\n\tat com.shop.Billing.charge(Billing.java:42)",
	)}
}

func headers(pairs ...string) (all []kgo.RecordHeader) {
	for i := 0; i < len(pairs); i += 2 {
		all = append(all, kgo.RecordHeader{Key: pairs[i], Value: []byte(pairs[i+1])})
	}
	return all
}

func (w *world) produce(records ...*kgo.Record) {
	w.t.Helper()
	client := testkafka.Client(w.t, w.broker, kgo.ProducerBatchMaxBytes(2_000_000))
	require.NoError(w.t, client.ProduceSync(w.t.Context(), records...).FirstErr())
}

// delivered waits for the record with the key last, and returns the keys in the business
// topic up to and including it.
func (w *world) delivered(last string) (keys []string) {
	w.t.Helper()
	for {
		n := len(keys) + 1
		records := testkafka.ReadAll(w.t, w.broker, w.orders, n, timeout, kgo.FetchIsolationLevel(kgo.ReadCommitted()))
		require.GreaterOrEqual(w.t, len(records), n, "%s did not arrive after %q", last, keys)
		keys = nil
		for _, r := range records {
			if keys = append(keys, string(r.Key)); string(r.Key) == last {
				return keys
			}
		}
	}
}

// call uses the HTTP API: with POST if there is a body, else with GET.
func (w *world) call(path, body string, into any) error {
	method := http.MethodGet
	if body != "" {
		method = http.MethodPost
	}
	request, err := http.NewRequestWithContext(w.t.Context(), method, "http://"+w.listen+path, strings.NewReader(body))
	if err != nil {
		return err
	}
	request.Header.Set("Authorization", "Bearer "+w.token)
	request.Header.Set("Content-Type", "application/json")
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return fmt.Errorf("%s %s: %s", method, path, response.Status)
	}
	return json.NewDecoder(response.Body).Decode(into)
}

// changeTarget pauses or resumes the business topic through the API.
func (w *world) changeTarget(action string) {
	w.t.Helper()
	var result struct {
		InEffect bool `json:"in_effect"`
	}
	require.NoError(w.t, w.call("/v1/targets/"+w.orders+"/"+action, `{"by": "test", "wait": "1m"}`, &result))
	require.True(w.t, result.InEffect)
}

func (w *world) await(what string, condition func() bool) {
	w.t.Helper()
	ctx, cancel := context.WithTimeout(w.t.Context(), timeout)
	defer cancel()
	require.NoError(w.t, w.process.Await(ctx, what, condition))
}

func (w *world) awaitPending(n int) {
	w.t.Helper()
	w.await(fmt.Sprint(n, " pending records"), func() bool {
		var status struct{ Partitions []struct{ Pending int } }
		err := w.call("/v1/status", "", &status)
		pending := 0
		for _, p := range status.Partitions {
			pending += p.Pending
		}
		return err == nil && pending == n
	})
}

func (w *world) awaitDeadLetters(n int) {
	w.t.Helper()
	w.await(fmt.Sprint(n, " dead letters"), func() bool {
		var listing struct{ Incidents []struct{} }
		return w.call("/v1/dead-letters/incidents", "", &listing) == nil && len(listing.Incidents) == n
	})
}

// logIn opens a tab and logs in with the form.
func (w *world) logIn() *tab {
	w.t.Helper()
	b := newTab(w.t, w.console())
	b.logIn("anna")
	return b
}

func (b *tab) logIn(name string) {
	b.t.Helper()
	b.open("")
	b.fill(field("^Token$"), token)
	b.fill(field("^Your name$"), name)
	b.follow(button("^Log in$"))
	b.see("Log out")
}
