//go:build clients

package clients

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
	"go.uber.org/zap"

	"delay-scheduler/config"
	protocol "delay-scheduler/delay"
	"delay-scheduler/internal/testing/testkafka"
	"delay-scheduler/internal/testing/testproc"
	"delay-scheduler/kafka"
	"delay-scheduler/retry"
)

// provider is an HTTP service whose answer depends on the payment in the request.
type provider struct {
	mu    sync.Mutex // guards calls
	calls map[string][]time.Time
}

func (p *provider) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	body, _ := io.ReadAll(r.Body)
	payment := string(body)
	p.mu.Lock()
	defer p.mu.Unlock()
	p.calls[payment] = append(p.calls[payment], time.Now())
	limit := func(seconds string) {
		w.Header().Set("Retry-After", seconds)
		w.WriteHeader(http.StatusTooManyRequests)
	}
	switch {
	case payment == "absurd":
		limit("9000000000")
	case payment == "always":
		limit("1")
	case len(p.calls[payment]) == 1:
		limit("2")
	case payment == "down":
		w.WriteHeader(http.StatusInternalServerError)
	}
}

func (p *provider) callsOf(payment string) []time.Time {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.calls[payment]
}

// charges is a consumer group that posts its records to a provider, and has two quick scheduled retries.
type charges struct {
	*testkafka.Cluster
	provider                *provider
	topic, group, url, file string
}

func TestLibrariesObeyRetryAfterAndRetryCopiedDeadLetters(t *testing.T) {
	const (
		policy = "topics: [TOPIC-retry], retry: {steps: [50ms, 50ms]}"
		ladder = "business_topic: TOPIC, topics: [TOPIC-retry, TOPIC-slow], ladder: [50ms, 60ms]"
	)
	broker := starterBroker(t)
	for name, tt := range map[string]struct {
		consume        func(charges, *testing.T)
		suffix, source string
	}{
		"Go":                      {charges.inGo, "", policy},
		"Go with a dotted ladder": {charges.inGo, "", ladder + ", dialect: dotted"},
		"Go on a DLQ":             {charges.inGo, "-dlq", policy},
		"Python":                  {charges.inPython, "", policy},
		"Python with a dialect":   {charges.inPython, "", policy + ", dialect: spring"},
		"Spring":                  {charges.inSpring, "", policy},
		"Node":                    {charges.inNode, "", policy},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := newCharges(t, broker, tt.suffix, tt.source)
			tt.consume(c, t)
			c.checkCopy(t, c.checkRetryAfter(t))
		})
	}
}

func newCharges(t *testing.T, broker *testkafka.Cluster, suffix, source string) charges {
	name := "charges" + strings.ToLower(rand.Text()[:10])
	c := charges{Cluster: broker, provider: &provider{calls: map[string][]time.Time{}}, topic: name + suffix, group: name}
	server := httptest.NewServer(c.provider)
	t.Cleanup(server.Close)
	c.url = server.URL
	for _, topic := range []string{c.topic, c.topic + "-retry", c.topic + "-slow", c.topic + "-dlq", c.redelivery()} {
		broker.CreateTopic(topic, 1, testkafka.LogAppendTime())
	}
	c.file = write(t, t.TempDir(), "scheduler.yaml", strings.ReplaceAll(fmt.Sprintf(`
kafka: {brokers: [%s]}
group: {id: TOPIC-scheduler}
sources:
  - {dead_letter_topic: TOPIC-dlq, %s}
`, broker.Addrs()[0], source), "TOPIC", c.topic))
	start(t, "run", "-c", c.file)
	return c
}

func (c charges) redelivery() string { return protocol.RedeliveryTopic(c.topic, c.group) }

// checkRetryAfter returns the dead letter of the payment that keeps failing.
func (c charges) checkRetryAfter(t *testing.T) *kgo.Record {
	limited := strings.Fields("0 1 2 3 4 5 6 7 8 9")
	for _, payment := range append(limited, "absurd", "always", "down") {
		r := &kgo.Record{Topic: c.topic, Key: []byte(payment), Value: []byte(payment)}
		if origin, isDLQ := strings.CutSuffix(c.topic, "-dlq"); isDLQ {
			r.Headers = []kgo.RecordHeader{{Key: "dlq-reason", Value: []byte("EXPIRED")}, {Key: "original-topic", Value: []byte(origin)}}
		}
		testkafka.Produce(t, c, r)
	}
	dead := map[string]*kgo.Record{}
	reasons := map[string]protocol.Reason{}
	for _, r := range testkafka.ReadAll(t, c, c.topic+"-dlq", 3, patience) {
		dead[string(r.Key)] = r
		reasons[string(r.Key)] = protocol.Reason(value(r, "dlq-reason"))
	}
	require.Equal(t, map[string]protocol.Reason{
		"absurd": protocol.ReasonDelayOutOfRange, "always": protocol.ReasonMaxRetryExceeded, "down": protocol.ReasonMaxRetryExceeded,
	}, reasons)
	for _, payment := range limited {
		calls := c.provider.callsOf(payment)
		require.Len(t, calls, 2, payment)
		require.GreaterOrEqual(t, calls[1].UnixMilli()-calls[0].UnixMilli(), int64(2000), payment)
	}
	require.Len(t, c.provider.callsOf("always"), 3, "each call is one attempt")
	require.Nil(t, value(dead["down"], "delay-ms"), "only its first failure had a delay")
	return dead["down"]
}

// checkCopy copies a dead letter as a Kafka UI does. Each copy must get both retries, and no more.
func (c charges) checkCopy(t *testing.T, letter *kgo.Record) {
	for _, topic := range []string{c.topic, c.redelivery()} {
		testkafka.Produce(t, c, &kgo.Record{Topic: topic, Key: []byte("copy"), Value: letter.Value, Headers: letter.Headers})
	}
	for _, r := range testkafka.ReadAll(t, c, c.topic+"-dlq", 5, patience)[3:] {
		require.Equal(t, "3", string(value(r, "retry-count")))
		require.Greater(t, string(value(r, "first-failure-time")), string(value(letter, "first-failure-time")))
	}
	const earlier = 14 // one retry of ten payments, and two of "always" and "down"
	var attempts []string
	for _, r := range testkafka.ReadAll(t, c, c.redelivery(), earlier+5, patience)[earlier:] {
		attempts = append(attempts, string(value(r, "retry-attempt")))
		require.Equal(t, value(letter, "dlq-detail"), value(r, "dlq-detail"))
	}
	require.ElementsMatch(t, []string{"", "1", "1", "2", "2"}, attempts)
}

func (c charges) inGo(t *testing.T) {
	cfg, err := config.Load(c.file, nil)
	require.NoError(t, err)
	consumer, err := kafka.NewRetryConsumer(kafka.RetryConsumerOptions{
		Options:         kafka.Options{Brokers: c.Addrs()},
		ConsumerOptions: retry.ConsumerOptions{Group: c.group, Topics: []string{c.topic}, Layout: cfg.Layout},
	}, c.charge, zap.NewNop(), nil)
	require.NoError(t, err)
	done := make(chan error, 1)
	go func() { done <- consumer.Run(t.Context()) }()
	t.Cleanup(func() { require.NoError(t, <-done) })
}

func (c charges) charge(_ context.Context, rec *protocol.Record) error {
	response, err := http.Post(c.url, "text/plain", bytes.NewReader(rec.Value))
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if response.StatusCode == http.StatusOK {
		return nil
	}
	seconds, _ := strconv.Atoi(response.Header.Get("Retry-After"))
	return retry.After(errors.New(response.Status), time.Duration(seconds)*time.Second)
}

// inPython runs the guide's handler as printed.
func (c charges) inPython(t *testing.T) {
	testproc.Run(t, runnable["python"](t, t.TempDir(), fmt.Sprintf(`
import httpx
from delay_scheduler import Record, RetryConsumer, TemporaryError
PROVIDER = %q
%s
RetryConsumer({"bootstrap.servers": %q, "group.id": %q}, [%q]).run(charge)
`, c.url, printedIn(t, consumers, "python", "Retry-After"), c.Addrs()[0], c.group, c.topic)))
}

func (c charges) inSpring(t *testing.T) {
	buildBoot(t, boot4, "provider.Charges", "testdata/provider/Charges.java").run(t, "provider="+c.url, "topic="+c.topic, "group="+c.group,
		"spring.kafka.bootstrap-servers="+c.Addrs()[0], "spring.kafka.consumer.auto-offset-reset=earliest")
}

// inNode runs the example consumer with the changes that its README asks for.
func (c charges) inNode(t *testing.T) {
	example, err := os.ReadFile(root + "/examples/node/billing.mjs")
	require.NoError(t, err)
	program := strings.NewReplacer("'payments'", strconv.Quote(c.topic), "'billing'", strconv.Quote(c.group),
		"localhost:9092", c.Addrs()[0], "function handle(", "function unused(").Replace(string(example))
	testproc.Run(t, runnable["js"](t, t.TempDir(), program+fmt.Sprintf(`
async function handle({ value }) {
  const response = await fetch(%q, { method: 'POST', body: value })
  if (response.status === 429) throw new RateLimited(response.headers.get('Retry-After'))
  if (!response.ok) throw new Error(response.statusText)
}
`, c.url)))
}
