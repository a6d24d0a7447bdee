//go:build clients

package dialects

import (
	"bytes"
	"cmp"
	"encoding/hex"
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"
	"unicode"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"delay-scheduler/internal/testing/testkafka"
	"delay-scheduler/internal/testing/testproc"
)

const (
	golden = "../../delay/testdata"
	cache  = "../../.cache/dialects"
	// patience is the time that a framework gets to start and to fail a few times.
	patience = time.Minute
)

// maker is a Java program that fails every record, so that its framework writes failure headers.
type maker struct {
	file string // name of the golden file, without its extension
	from string // description of the framework
	jars []string
	main string   // main class, in testdata or in one of the jars
	args []string // files in testdata; if empty, the broker's address is passed
	code string   // class in testdata to compile; defaults to main
	// into lists the topics that receive the failed records, and the expected counts.
	into []wanted
}

type wanted struct {
	topic   string
	records int
}

var twice = []wanted{{"payments-failed", 1}, {"payments-failed-again", 1}}

var makers = []maker{
	{
		file: "spring-kafka", main: "Recoverer", jars: []string{"org.springframework.kafka:spring-kafka:4.2.0"}, into: twice,
		from: "spring-kafka 4.2.0, a DeadLetterPublishingRecoverer",
	},
	{
		file: "spring-kafka-retry-topics", main: "RetryTopics", jars: []string{"org.springframework.kafka:spring-kafka:4.2.0"},
		into: []wanted{{"payments-retry", 2}, {"payments-dlt", 1}},
		from: "spring-kafka 4.2.0, its retry topics",
	},
	{
		file: "spring-cloud-stream", main: "Stream", into: twice,
		jars: []string{
			"org.springframework.cloud:spring-cloud-stream-binder-kafka:5.1.0", "org.springframework.boot:spring-boot-starter:4.2.0", "org.slf4j:slf4j-api:2.0.20",
		},
		from: "spring-cloud-stream-binder-kafka 5.1.0, a consumer with enable-dlq",
	},
	{
		file: "connect", main: "org.apache.kafka.connect.cli.ConnectStandalone", code: "Sink", into: twice,
		jars: []string{"org.apache.kafka:connect-runtime:4.4.0", "org.apache.kafka:connect-transforms:4.4.0"},
		args: []string{"worker.properties", "first.properties", "second.properties"},
		from: "Kafka Connect 4.4.0, a sink whose transform fails, with errors.deadletterqueue.context.headers.enable",
	},
	{
		file: "smallrye", main: "Messaging", into: append(twice, wanted{"orders_retry_100", 1}, wanted{"orders_retry_200", 1}, wanted{"orders-failed", 1}),
		jars: []string{
			"io.smallrye.reactive:smallrye-reactive-messaging-kafka:4.36.0", "io.smallrye.config:smallrye-config:4.2.2",
			"io.smallrye.reactive:mutiny-reactive-streams-operators:3.3.0", "org.jboss.weld.se:weld-se-core:5.1.7.Final",
		},
		from: "smallrye-reactive-messaging-kafka 4.36.0, the failure strategies dead-letter-queue and delayed-retry-topic",
	},
	{
		file: "streams", main: "Invoicing", jars: []string{"org.apache.kafka:kafka-streams:4.4.0"},
		into: []wanted{{"orders-retry", 5}, {"invoices", 1}},
		from: "Kafka Streams 4.4.0, errors.dead.letter.queue.topic.name (KIP-1034), for an order and for records made from its retry",
	},
	{
		file: "share-group", main: "Share", jars: []string{"org.apache.kafka:kafka-clients:4.4.0"},
		into: []wanted{{"dlq.copies-true", 1}, {"dlq.copies-false", 1}},
		from: "Apache Kafka 4.4.0, the brokers' dead letters of a share group (KIP-1191), with and without a copy of the record",
	},
}

func TestCaptureRealFrameworksRecordsAsGoldenFiles(t *testing.T) {
	for _, m := range makers {
		t.Run(m.file, func(t *testing.T) {
			broker := testkafka.Start(t, testkafka.WithVersion("4.4.0"), testkafka.WithProperty("share.coordinator.state.topic.replication.factor", "1"),
				testkafka.WithProperty("share.coordinator.state.topic.min.isr", "1"))
			for _, topic := range []string{"payments", "orders"} {
				broker.CreateTopic(topic, 2, nil)
			}
			for _, w := range m.into {
				broker.CreateTopic(w.topic, 2, nil)
			}
			m.start(t, broker.Addrs()[0])
			for _, topic := range []string{"payments", "orders"} {
				testkafka.ProduceTo(t, broker, &kgo.Record{
					Topic: topic, Partition: 1, Key: []byte("customer-7"), Value: []byte("payment-1"),
					Headers: []kgo.RecordHeader{{Key: "trace-id", Value: []byte("0af7651916cd43dd")}},
				})
			}
			made := file{From: m.from, MadeBy: "make golden"}
			for _, w := range m.into {
				records := testkafka.ReadAll(t, broker, w.topic, w.records, patience)
				require.Len(t, records, w.records, w.topic)
				for _, r := range records {
					made.Records = append(made.Records, asJSON(r))
				}
			}
			write(t, filepath.Join(golden, m.file+".json"), made)
		})
	}
}

// start compiles the program if its source is in testdata, and runs it until the test ends.
func (m maker) start(t *testing.T, address string) {
	t.Helper()
	libs, err := filepath.Abs(filepath.Join(cache, m.file))
	require.NoError(t, err)
	output, err := exec.Command("../clients/jars.sh", append([]string{libs}, m.jars...)...).CombinedOutput()
	require.NoError(t, err, "%s", output)
	dir := t.TempDir()
	path := filepath.Join(libs, "libs", "*")
	source := filepath.Join("testdata", cmp.Or(m.code, m.main)+".java")
	output, err = exec.Command("javac", "-parameters", "-cp", path, "-d", dir, source).CombinedOutput()
	require.NoError(t, err, "%s", output)
	// SmallRye finds its beans, and Kafka Connect its sink, through these files.
	for name, text := range map[string]string{
		"beans.xml": `<beans xmlns="https://jakarta.ee/xml/ns/jakartaee" version="4.0" bean-discovery-mode="all"/>`,
		"services/org.apache.kafka.connect.sink.SinkConnector": m.code,
	} {
		name = filepath.Join(dir, "META-INF", name)
		require.NoError(t, os.MkdirAll(filepath.Dir(name), 0o755))
		require.NoError(t, os.WriteFile(name, []byte(text), 0o600))
	}
	args := append([]string{"-cp", path + ":" + dir, m.main}, m.args...)
	if m.args == nil {
		args = append(args, address)
	}
	for _, name := range m.args {
		text, err := os.ReadFile(filepath.Join("testdata", name))
		require.NoError(t, err)
		text = []byte(strings.NewReplacer("ADDRESS", address, "HERE", dir).Replace(string(text)))
		require.NoError(t, os.WriteFile(filepath.Join(dir, name), text, 0o600))
	}
	cmd := exec.Command("java", append([]string{"-Xmx256m", "-XX:+UseSerialGC"}, args...)...)
	cmd.Dir = dir
	testproc.Run(t, cmd)
}

// file is the JSON format of a golden file.
type file struct {
	From    string   `json:"from"`
	MadeBy  string   `json:"made_by"`
	Records []record `json:"records"`
}

type record struct {
	Topic     string   `json:"topic"`
	Partition int32    `json:"partition"`
	Offset    int64    `json:"offset"`
	Timestamp int64    `json:"timestamp"`
	Key       *string  `json:"key"`
	Value     *string  `json:"value"`
	Headers   []header `json:"headers"`
}

// header is a record header, with its value as text if possible and otherwise in hexadecimal.
type header struct {
	Name string  `json:"name"`
	Text *string `json:"text,omitempty"`
	Hex  *string `json:"hex,omitempty"`
}

func asJSON(r *kgo.Record) record {
	made := record{
		Topic: r.Topic, Partition: r.Partition, Offset: r.Offset, Timestamp: r.Timestamp.UnixMilli(),
		Key: text(r.Key), Value: text(r.Value),
	}
	for _, h := range r.Headers {
		as := header{Name: h.Key, Text: text(h.Value)}
		if bytes.ContainsFunc(h.Value, func(c rune) bool { return c == unicode.ReplacementChar || c < ' ' && c != '\n' && c != '\t' }) {
			as.Text, as.Hex = nil, new(hex.EncodeToString(h.Value))
		}
		made.Headers = append(made.Headers, as)
	}
	return made
}

func text(b []byte) *string {
	if b == nil {
		return nil
	}
	return new(string(b))
}

func write(t *testing.T, name string, made file) {
	t.Helper()
	var b bytes.Buffer
	e := json.NewEncoder(&b)
	e.SetEscapeHTML(false)
	e.SetIndent("", "  ")
	require.NoError(t, e.Encode(made))
	require.NoError(t, os.MkdirAll(filepath.Dir(name), 0o755))
	require.NoError(t, os.WriteFile(name, b.Bytes(), 0o644))
}
