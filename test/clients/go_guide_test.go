//go:build clients

package clients

import (
	"fmt"
	"strings"
	"testing"
	"text/template"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"delay-scheduler/internal/testing/testkafka"
	"delay-scheduler/kafka"
)

// kafkaGo is the version that the guides describe.
const kafkaGo = "github.com/segmentio/kafka-go@v0.4.51"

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
	p.run(t, "bash", "-euc", strings.Replace(command, "localhost:9092", c.Addrs()[0], 1))

	write(t, p.dir, "main.go", withFragments(t, "module.go.tmpl", goGuide))
	write(t, p.dir, "ca.pem", string(c.Authority().PEM()))
	write(t, p.dir, "password", "secret\n")
	require.Equal(t, "<nil>\npayments-retry billing\n", p.run(t, "go", "run", ".", c.ListenerAddrs("SECURE")[0]))

	awaitTimersComplete(t, c, 3)
	testkafka.ReadExactly(t, c, "orders", 0)
	testkafka.ReadExactly(t, c, "orders-dlq", 0)
}

func TestOtherGoClientsBehaveAsTheGuidesSay(t *testing.T) {
	p := newGoProject(t)
	write(t, p.dir, "main.go", withFragments(t, "clients.go.tmpl", producers))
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
		require.Equal(t, "0\n1\n2\n3\n", p.run(t, "./clients", "read-committed", c.Addrs()[0]), "a correct client reads only offset 2")
	})
}
