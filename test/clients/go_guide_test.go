//go:build clients

package clients

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"text/template"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"delay-scheduler/internal/testing/testkafka"
	"delay-scheduler/internal/testing/testproc"
	"delay-scheduler/kafka"
)

// kafkaGo is the version that the guides describe.
const kafkaGo = "github.com/segmentio/kafka-go@v0.4.51"

// openTelemetry is the SDK with which the Go guide's tracing is tested.
const openTelemetry = "go.opentelemetry.io/otel/sdk@v1.44.0"

// withFragments returns a program of testdata/gosnippets, completed with the Go blocks of a page.
func withFragments(t *testing.T, name, page string) string {
	t.Helper()
	printed := func(with string) string { return printedIn(t, page, "go", with) }
	program, err := template.New(name).Funcs(template.FuncMap{"printed": printed}).ParseFiles("testdata/gosnippets/" + name)
	require.NoError(t, err)
	var text strings.Builder
	require.NoError(t, program.Execute(&text, nil))
	return text.String()
}

func TestGoGuideRunsAsPrinted(t *testing.T) {
	p := newGoProject(t)
	write(t, p.dir, "main.go", printedIn(t, goGuide, "go", "NewDelayProducer"))
	command := p.install(t)
	c := testkafka.Start(t, testkafka.WithUser("shop", "secret"),
		testkafka.WithListener("SECURE", testkafka.Listener{TLS: true, SASL: []string{testkafka.ScramSHA512}}))
	p.startScheduler(t, c)
	brokers := c.Addrs()[0] + "," + strings.Replace(c.Addrs()[0], "127.0.0.1", "localhost", 1)
	require.Contains(t, command, "localhost:9092,localhost:9093")
	p.run(t, "bash", "-euc", strings.Replace(command, "localhost:9092,localhost:9093", brokers, 1))
	runGuidesConsumer(t, p, c, brokers)
	runGuidesScheduleAndSnooze(t, p, c)

	write(t, p.dir, "main.go", withFragments(t, "module.go.tmpl", goGuide))
	write(t, p.dir, "ca.pem", string(c.Authority().PEM()))
	write(t, p.dir, "password", "secret\n")
	require.Equal(t, "<nil>\npayments-retry billing\n", p.run(t, "go", "run", ".", c.ListenerAddrs("SECURE")[0]))

	awaitTimersComplete(t, c, 3)
	testkafka.ReadExactly(t, c, "orders", 0)
	testkafka.ReadExactly(t, c, "orders-dlq", 0)
}

// runGuidesConsumer has the guide's consumer dead-letter a payment, which it must log although its logger is nil.
func runGuidesConsumer(t *testing.T, p goProject, c *testkafka.Cluster, brokers string) {
	write(t, p.dir, "main.go", printedIn(t, goGuide, "go", "NewRetryConsumer"))
	p.run(t, "go", "build", "-o", "billing")
	for _, topic := range []string{"payments", "payments-retry", "payments-dlq", "payments-billing-redelivery"} {
		c.CreateTopic(topic, 1, nil)
	}
	testkafka.Produce(t, c, &kgo.Record{Topic: "payments", Value: []byte(`{"ID": "without an account"}`)})
	cmd := exec.Command(filepath.Join(p.dir, "billing"))
	cmd.Env = append(p.env, "BROKERS="+brokers)
	billing := testproc.Run(t, cmd)
	require.Len(t, testkafka.ReadAll(t, c, "payments-dlq", 1, patience), 1)
	require.NoError(t, billing.Stop(os.Interrupt, patience))
	require.Regexp(t, "WARN the handler failed.*class=", billing.Output())
	require.NotContains(t, billing.Output(), "no account", "an error's text is logged only at debug level")
}

// runGuidesScheduleAndSnooze runs the Go guide's fragments on schedules and building a record, and the retry guide's snooze.
func runGuidesScheduleAndSnooze(t *testing.T, p goProject, c *testkafka.Cluster) {
	c.CreateTopic("charges-schedule", 1, nil)
	write(t, p.dir, "main.go", withFragments(t, "schedule.go.tmpl", goGuide))
	require.Equal(t, "customer-4711 2027-01-30T08:00:00Z\norders-delay\n", p.run(t, "go", "run", ".", c.Addrs()[0]))
	schedule := testkafka.ReadExactly(t, c, "charges-schedule", 1)[0]
	require.Equal(t, "1mo", string(value(schedule, "schedule-every")))

	write(t, p.dir, "main.go", withFragments(t, "snooze.go.tmpl", consumers))
	require.Regexp(t, "^a snooze of 10m0s\n.*never became ready\n$", p.run(t, "go", "run", "."))
}

func TestGoGuideKeepsOneTraceThroughDelayAndTwoRetries(t *testing.T) {
	p := newGoProject(t)
	write(t, p.dir, "main.go", withFragments(t, "trace.go.tmpl", goGuide))
	p.run(t, "go", "mod", "init", "shop")
	p.run(t, "go", "mod", "edit", "-replace=delay-scheduler="+path(t, root), "-require="+openTelemetry)
	p.run(t, "go", "mod", "tidy")
	p.run(t, "go", "build", "-o", "shop")
	c := testkafka.Start(t)
	p.startScheduler(t, c)
	require.Equal(t, `close order: attempt "", in the trace: true, child of the send: true
close order: attempt "1", in the trace: true, child of the send: true
close order: attempt "2", in the trace: true, child of the send: true
`, p.run(t, "./shop", c.Addrs()[0]))
}

func TestOtherGoClientsBehaveAsTheGuidesSay(t *testing.T) {
	p := newGoProject(t)
	write(t, p.dir, "main.go", withFragments(t, "clients.go.tmpl", root+"/examples/go-clients/README.md"))
	// The copies pin sarama, and keep kafka-go out of the repository's go.mod.
	p.run(t, "cp", path(t, root+"/go.mod"), path(t, root+"/go.sum"), ".")
	p.run(t, "go", "get", kafkaGo)
	p.run(t, "go", "build", "-o", "clients")
	c := testkafka.Start(t)

	t.Run("our producer cancels the examples' records", func(t *testing.T) {
		p.startScheduler(t, c)
		p.run(t, "./clients", "examples", c.Addrs()[0])
		producer, err := kafka.NewDelayProducer(kafka.Options{Brokers: c.Addrs()}, nil)
		require.NoError(t, err)
		defer producer.Close(t.Context())
		for _, r := range testkafka.ReadExactly(t, c, "orders-delay", 20) {
			require.Equal(t, "orders 1800000", fmt.Sprintf("%s %s", value(r, "target-topic"), value(r, "delay-ms")))
			require.NoError(t, producer.Cancel(t.Context(), "orders", kafka.Delayed{Key: r.Key, Name: "close-" + string(r.Key)}))
		}
		awaitTimersComplete(t, c, 40)
		testkafka.ReadExactly(t, c, "orders", 0)
		testkafka.ReadExactly(t, c, "orders-dlq", 0)
	})
	t.Run("kafka-go ignores keys by default", func(t *testing.T) {
		c.CreateTopic("unbalanced", 2, nil)
		p.run(t, "./clients", "default-writer", c.Addrs()[0])
		records := testkafka.ReadExactly(t, c, "unbalanced", 2)
		require.NotEqual(t, records[0].Partition, records[1].Partition)
	})
	t.Run("kafka-go reads only the records of a replay", func(t *testing.T) {
		c.CreateTopic("replayed", 1, nil)
		c.CreateTopic("replayed-dlq", 1, nil)
		testkafka.Produce(t, c, testkafka.Numbered("replayed-dlq", 0, 0, 3)...)
		p.run(t, testproc.Scheduler(t), "dlq", "replay", "--brokers", c.Addrs()[0], "--scan", "--again", "--topic", "replayed-dlq", "--to", "replayed", "--yes")
		require.Len(t, testkafka.ReadAll(t, c, "replayed", 3, patience, kgo.FetchIsolationLevel(kgo.ReadCommitted())), 3)
		testkafka.Produce(t, c, &kgo.Record{Topic: "replayed", Value: []byte("end")})
		require.Equal(t, "0\n1\n2\n", p.run(t, "./clients", "replayed", c.Addrs()[0]))
	})
	t.Run("kafka-go delivers aborted records and markers", func(t *testing.T) {
		c.CreateTopic("transactions", 1, nil)
		w := testkafka.NewTxnWriter(t, c, "transactions")
		for _, end := range []kgo.TransactionEndTry{kgo.TryAbort, kgo.TryCommit} {
			w.Begin()
			w.Write(0)
			w.End(end)
		}
		// The committed record is readable once its marker is written.
		require.Len(t, testkafka.ReadAll(t, c, "transactions", 1, patience, kgo.FetchIsolationLevel(kgo.ReadCommitted())), 1)
		testkafka.Produce(t, c, &kgo.Record{Topic: "transactions", Value: []byte("end")})
		require.Equal(t, "0\n1\n2\n3\n", p.run(t, "./clients", "transactions", c.Addrs()[0]), "a correct client reads only offset 2")
	})
}
