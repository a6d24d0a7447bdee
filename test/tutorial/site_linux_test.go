package tutorial

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sr"

	"delay-scheduler/internal/testing/port"
	"delay-scheduler/internal/testing/testkafka"
	"delay-scheduler/internal/testing/testproc"
	"delay-scheduler/internal/testing/testregistry"
)

// site is what the manual's examples assume: a cluster with the records that they name, a directory with
// scheduler.yaml, and a scheduler that runs the DLQ service.
type site struct {
	t        *testing.T
	page     string
	dir      string
	file     string // the configuration of the present cluster
	listen   string // the HTTP address of the server
	registry *testregistry.Registry
	broker   *testkafka.FakeCluster
	server   *testproc.Process // nil if none runs
}

const siteConfig = `kafka: {brokers: [localhost:9092]}
group: {id: delay-scheduler}
sources:
  - {topics: ["*-delay"], carry: true}
  - {topics: ["*-retry"], retry: {steps: [1h]}}
schedules: {topics: [orders-schedule]}
targets: {allow: ["orders*", "payments*", newsletter]}
dead_letters: {enabled: true, topics: ["*-dlq"], data_dir: incidents, allow_edits: true}
schema_registry: {url: %q}
`

const subscribe = `scheduler schedules set 4711 '{"customer":{"id":4711}}' --header tenant=acme --target orders --every 1mo --start 2026-01-30 --zone UTC --yes`

func newSite(t *testing.T, page string) *site {
	t.Helper()
	if testing.Short() {
		t.Skip("it builds and starts the scheduler")
	}
	listen, err := port.Free()
	require.NoError(t, err)
	s := &site{t: t, page: page, dir: t.TempDir(), listen: listen, registry: testregistry.Start(t)}
	require.NoError(t, os.Mkdir(filepath.Join(s.dir, "bin"), 0o700))
	require.NoError(t, os.Symlink(testproc.Scheduler(t), filepath.Join(s.dir, "bin/scheduler")))
	s.open("scheduler.yaml")
	s.writeRecords()
	s.must(subscribe)
	s.serve("scheduler run")
	s.await("scheduler dlq groups --scan=false", "2 dead letters open")
	return s
}

// newCluster replaces the site's cluster. It has three nodes, because pages ask for three replicas.
func (s *site) newCluster(partitions int, topics ...string) {
	s.broker = testkafka.Fake(s.t, kfake.NumBrokers(3))
	for _, topic := range topics {
		s.broker.CreateTopic(topic, partitions, map[string]string{"min.insync.replicas": "2"})
	}
}

// open starts a cluster with the site's topics, and writes its configuration to a file.
func (s *site) open(file string) {
	s.t.Helper()
	s.newCluster(1, "orders", "newsletter", "payments", "payments-dlq", "payments-billing-redelivery", "payments-invoicing-redelivery")
	s.file = file
	s.write(file, s.here(fmt.Sprintf(siteConfig, s.registry.URL)))
	s.must("scheduler topics create --topic orders --consumer-group billing --yes -c " + file)
}

func delayed(key, value, target string, more ...string) *kgo.Record {
	return &kgo.Record{Topic: "orders-delay", Key: []byte(key), Value: []byte(value), Headers: headers(append(more, "target-topic", target, "delay-ms", "1800000")...)}
}

func (s *site) writeRecords() {
	timedOut := func(n int) *kgo.Record { // The pages print this error's group id.
		return payment(n, time.Now(), "MAX_RETRY_EXCEEDED", "attempt 6 is above max_attempts 5", 6, "java.net.SocketTimeoutException", "no answer from 10.3.1.4:443 after 3000 ms")
	}
	negative, misspelt := timedOut(0), timedOut(1)
	negative.Value = []byte(`{"customer": {"id": "c9"}, "channel": "sms", "currency": "EUR", "total": -3}`)
	misspelt.Value = []byte(`{"currency": "EUO", "total": 3}`)
	schema := s.registry.Add(s.t, "payments-key", sr.Schema{Type: sr.TypeJSON, Schema: `{"type": "object"}`})
	misspelt.Key = testregistry.Frame(schema, []byte(`{"customer":7}`))
	records := []*kgo.Record{
		negative, misspelt,
		delayed("order-4711", "close", "orders"),
		delayed("order-42", `{"customer": {"id": "c9"}}`, "orders", "delay-name", "close-42", "tenant", "acme"),
		delayed("4711", "remind", "orders"),
		delayed("reader-1", "news", "newsletter"),
		{Topic: "orders-retry", Key: []byte("order-7"), Headers: headers("original-topic", "orders", "retry-count", "1")},
	}
	for i := range 10 {
		records = append(records, &kgo.Record{
			Topic: "payments-billing-redelivery", Key: fmt.Append(nil, "pay-", i),
			Headers: headers("original-topic", "payments", "retry-attempt", "1"),
		})
	}
	testkafka.Produce(s.t, s.broker, records...)
}

func (s *site) writeInvalidSchedule() {
	testkafka.Produce(s.t, s.broker, &kgo.Record{
		Topic: "orders-schedule", Key: []byte("never"), Value: []byte("{}"),
		Headers: headers("target-topic", "orders", "schedule-cron", "0 0 30 2 *"),
	})
}

// archiveRetries replaces the retry topic by one that only an archiver has read, and lists it by name.
func (s *site) archiveRetries() {
	s.t.Helper()
	s.stop()
	s.must("sed -i 's/[*]-retry/orders-retry/' scheduler.yaml")
	admin := testkafka.Admin(s.t, s.broker)
	_, err := admin.DeleteTopic(s.t.Context(), "orders-retry")
	require.NoError(s.t, err)
	s.broker.CreateTopic("orders-retry", 1, nil)
	testkafka.Produce(s.t, s.broker, &kgo.Record{Topic: "orders-retry"})
	var read kadm.Offsets
	read.Add(kadm.Offset{Topic: "orders-retry", At: 1, LeaderEpoch: -1})
	require.NoError(s.t, admin.CommitAllOffsets(s.t.Context(), "archiver", read))
}

// failOver stops the scheduler, and moves to a cluster with an overdue record and the commit that a mirror would copy.
// The group holds that record.
func (s *site) failOver(file string) {
	s.t.Helper()
	s.stop()
	committed, err := testkafka.Admin(s.t, s.broker).FetchOffsets(s.t.Context(), "delay-scheduler")
	require.NoError(s.t, err)
	commit, found := committed.Lookup("orders-delay", 0)
	require.True(s.t, found)
	s.open(file)
	overdue := delayed("order-1", "close", "orders")
	overdue.Timestamp = time.Now().Add(-time.Hour)
	testkafka.Produce(s.t, s.broker, overdue)
	var mirrored kadm.Offsets
	mirrored.Add(kadm.Offset{Topic: "orders-delay", LeaderEpoch: -1, Metadata: commit.Metadata})
	require.NoError(s.t, testkafka.Admin(s.t, s.broker).CommitAllOffsets(s.t.Context(), "delay-scheduler", mirrored))
}

func (s *site) write(name, text string) {
	s.t.Helper()
	require.NoError(s.t, os.WriteFile(filepath.Join(s.dir, name), []byte(text), 0o600))
}

// printed returns the page's first code block that contains the text.
func (s *site) printed(with string) string {
	s.t.Helper()
	blocks := block.FindAllStringSubmatch(s.page, -1)
	at := slices.IndexFunc(blocks, func(b []string) bool { return strings.Contains(b[2], with) })
	require.NotEqual(s.t, -1, at, "no block has %q", with)
	return blocks[at][2]
}

var address = regexp.MustCompile(`[\w.-]+:\d{4,5}\b|\w+://[^/\s"]+`)

// here adapts a line to the site. It refuses any address that is not the site's own.
func (s *site) here(text string) string {
	s.t.Helper()
	broker := s.broker.Addrs()[0]
	text = strings.NewReplacer(
		"localhost:9092", broker, "kafka-1:9092,kafka-2:9092", broker, "localhost:8080", s.listen, "127.0.0.1:8081", s.listen,
		"sudo -u delay-scheduler ", "",
		"--duration 2m --delay uniform:1s..1m", "--duration 1s --delay uniform:1s..2s", // The benchmark would take three minutes.
	).Replace(text)
	require.Subset(s.t, []string{broker, s.listen, s.registry.URL}, address.FindAllString(text, -1), text)
	return text
}

func (s *site) shell(ctx context.Context, line string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, "bash", "-o", "pipefail", "-c", s.here(line))
	cmd.Dir = s.dir
	cmd.Env = []string{"PATH=" + s.dir + "/bin:" + os.Getenv("PATH"), "HOME=" + s.dir, "SCHEDULER_CONFIG=scheduler.yaml", "SCHEDULER_HTTP_LISTEN=" + s.listen}
	cmd.WaitDelay = time.Second // A killed shell can leave children that hold its output open.
	return cmd
}

// run runs a line, answers its question with "y", and returns its output.
func (s *site) run(line string) (string, error) {
	ctx, cancel := context.WithTimeout(s.t.Context(), patience)
	defer cancel()
	cmd := s.shell(ctx, line)
	cmd.Stdin = keyboard(s.t)
	said, err := cmd.CombinedOutput()
	return string(said), err
}

func (s *site) must(line string) {
	s.t.Helper()
	said, err := s.run(line)
	require.NoError(s.t, err, "%s\n%s", line, said)
}

// await repeats a line until it prints the text.
func (s *site) await(line, want string) {
	s.t.Helper()
	again := time.NewTicker(200 * time.Millisecond)
	defer again.Stop()
	said, err := s.run(line)
	for end := time.Now().Add(testkafka.Timeout); !strings.Contains(said, want) && time.Now().Before(end); {
		<-again.C
		said, err = s.run(line)
	}
	require.Contains(s.t, said, want, "%s: %v", line, err)
}

// serve starts a long-running command in place of the present one, and waits until it is ready.
func (s *site) serve(line string) {
	s.t.Helper()
	s.stop()
	if strings.Contains(line, "scheduler dev") { // Its default ports may be in use.
		line += " --listen 127.0.0.1:0 --http " + s.listen
	}
	s.server = testproc.Run(s.t, s.shell(context.Background(), "exec "+line))
	s.t.Cleanup(s.stop)
	require.NoError(s.t, s.server.AwaitReady(s.t.Context(), s.listen, patience), line)
}

func (s *site) stop() {
	s.t.Helper()
	if running := s.server; running != nil {
		s.server = nil
		require.NoError(s.t, running.Stop(os.Interrupt, patience))
	}
}
