package tutorial

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
	"go.uber.org/zap"

	"delay-scheduler/delay"
	"delay-scheduler/internal/testing/testkafka"
	"delay-scheduler/kafka"
	"delay-scheduler/retry"
)

// TestRunbookRunsAsPrinted starts in the middle of an incident, with a running DLQ service and a consumer that
// is already fixed. The page shortens its output, so testdata has the full text.
func TestRunbookRunsAsPrinted(t *testing.T) {
	t.Parallel()
	f := newIncident(t)
	f.serve(t)
	transcript, err := os.ReadFile("testdata/runbook.txt")
	require.NoError(t, err)
	f.transcript = regexp.MustCompile(`(?m)^\$ `).Split(string(transcript), -1)[1:]
	f.follow("docs/guides/dlq-service.md")
	require.Empty(t, f.transcript, "commands that the page lacks")
	f.interrupt("scheduler")
}

// newIncident returns a follower whose broker has dead letters, and whose DLQ service has stored them.
func newIncident(t *testing.T) *follower {
	t.Helper()
	f := newFollower(t, testkafka.Start(t))
	f.install()
	f.write("scheduler.yaml", `kafka: {brokers: [localhost:9092]}
sources:
  - topics: ["*-retry"]
    retry: {}
dead_letters:
  topics: ["*-dlq", "*-dlt"]
  mask: [card]
`)
	f.incident()
	f.open("scheduler", "scheduler dlq run -c scheduler.yaml")
	f.awaitStored()
	return f
}

// awaitStored waits until the DLQ service has stored the incident. Before the store exists, a scan would give the same count.
func (f *follower) awaitStored() {
	f.t.Helper()
	f.do("scheduler dlq groups -c scheduler.yaml --scan=false", "185 dead letters open in 3 groups")
}

// install builds the scheduler and adds it to the follower's PATH.
func (f *follower) install() {
	f.t.Helper()
	clone, err := filepath.Abs(root)
	require.NoError(f.t, err)
	bin := f.t.TempDir()
	_, err = f.run(clone, "make build BIN="+bin)
	require.NoError(f.t, err)
	f.env = append(f.env, "PATH="+bin+string(os.PathListSeparator)+f.path, "SCHEDULER_OPERATOR=ada")
}

// These are the counts of the runbook's incident.
const (
	unanswered = 180 // payments that failed with a provider timeout
	tooFew     = 2   // those that fail again after the replay
)

// incident creates the topics and writes the runbook's dead letters.
func (f *follower) incident() {
	f.t.Helper()
	for _, topic := range []string{"payments", "payments-retry", "payments-billing-redelivery", "payments-dlq", "orders", "orders-dlt"} {
		f.broker.CreateTopic(topic, 1, nil)
	}
	f.writeDeadLetters()
}

func (f *follower) writeDeadLetters() {
	f.t.Helper()
	now := time.Now()
	var dead []*kgo.Record
	for i := range unanswered {
		died := now.Add(-40*time.Minute + time.Duration(i)*12*time.Second)
		dead = append(dead, payment(i, died, "MAX_RETRY_EXCEEDED", "attempt 6 is above max_attempts 5", 6,
			"java.net.SocketTimeoutException", fmt.Sprintf("no answer from 10.3.1.%d:443 after 3000 ms", 4+i%3)))
	}
	withCustomer(dead[unanswered-10]) // The runbook does not print this one, and halfReplayed does not reach it.
	for i := range 3 {
		dead = append(dead, payment(unanswered+i, now.Add(-20*time.Minute), "NON_RETRYABLE", "", 1,
			"com.example.billing.CardDeclined", fmt.Sprintf("card of account %d was reported stolen", 5100+i)))
	}
	dead = append(dead, order(17, `{"total":3}`, now.Add(-2*time.Hour)), order(18, `{"test":true}`, now.Add(-2*time.Hour)))
	testkafka.Produce(f.t, f.broker, dead...)
}

// order is a dead letter as Spring Kafka writes it.
func order(n byte, value string, died time.Time) *kgo.Record {
	id := fmt.Sprint("order-", n)
	return &kgo.Record{
		Topic: "orders-dlt", Key: []byte(id), Value: []byte(value), Timestamp: died,
		Headers: headers("kafka_dlt-exception-cause-fqcn", "java.lang.IllegalStateException", "kafka_dlt-exception-message", "Listener failed; no stock for "+id,
			"kafka_dlt-original-topic", "orders", "kafka_dlt-original-partition", "\x00\x00\x00\x00", "kafka_dlt-original-offset", string([]byte{7: n})),
	}
}

func payment(n int, died time.Time, reason, detail string, failures int, class, message string) *kgo.Record {
	id := "pay-" + strconv.Itoa(1000+n)
	ms := func(t time.Time) string { return strconv.FormatInt(t.UnixMilli(), 10) }
	return &kgo.Record{
		Topic: "payments-dlq", Key: []byte(id), Timestamp: died,
		Value: fmt.Appendf(nil, `{"id":%q,"account":"ada","card":"4111 1111 1111 %04d","cents":%d}`, id, n, 100+n),
		Headers: headers("trace-id", fmt.Sprintf("%016x", 0xbeef0000+n), "retry-count", strconv.Itoa(failures), "last-error-class", class, "last-error-msg", message,
			"previous-topic", "payments-billing-redelivery", "first-failure-time", ms(died.Add(-time.Minute)), "target-group", "billing",
			"original-topic", "payments", "original-partition", "0", "original-offset", strconv.Itoa(n),
			"dlq-reason", reason, "dlq-detail", detail, "dlq-time", ms(died)),
	}
}

// withCustomer adds the fields and the header that the help's examples select by.
func withCustomer(rec *kgo.Record) {
	rec.Value = append([]byte(`{"customer":{"id":"c9"},"channel":"sms",`), rec.Value[1:]...)
	rec.Headers = append(rec.Headers, headers("tenant", "acme")...)
}

// headers builds record headers from name and value pairs. It leaves out empty values.
func headers(pairs ...string) (all []kgo.RecordHeader) {
	for i := 0; i < len(pairs); i += 2 {
		if pairs[i+1] != "" {
			all = append(all, kgo.RecordHeader{Key: pairs[i], Value: []byte(pairs[i+1])})
		}
	}
	return all
}

// serve starts a consumer that accepts all replayed payments but two.
func (f *follower) serve(t *testing.T) {
	t.Helper()
	c, err := kafka.NewRetryConsumer(kafka.RetryConsumerOptions{
		Options:         kafka.Options{Brokers: f.broker.Addrs()},
		ConsumerOptions: retry.ConsumerOptions{Group: "billing", Topics: []string{"payments"}},
	}, func(_ context.Context, rec *delay.Record) error {
		if n, err := strconv.Atoi(strings.TrimPrefix(string(rec.Key), "pay-")); err == nil && n >= 1100 && n < 1100+tooFew {
			return retry.Permanent(NotEnoughMoney("account ada has not enough money"))
		}
		return nil
	}, zap.NewNop(), nil)
	require.NoError(t, err)
	ctx, stop := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	go func() { ended <- c.Run(ctx) }()
	t.Cleanup(func() {
		stop()
		require.NoError(t, <-ended)
	})
}

type NotEnoughMoney string

func (e NotEnoughMoney) Error() string { return string(e) }
