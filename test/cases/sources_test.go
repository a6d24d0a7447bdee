package cases

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"delay-scheduler/internal/testing/testkafka"
)

// retryByItself writes the finished retries of a team that consumes its own retry topic.
func (w *testEnv) retryByItself(topic string, n int) {
	w.t.Helper()
	w.create(topic, topic+"-retry", topic+"-dlq")
	records := make([]*kgo.Record, n)
	for i := range records {
		records[i] = w.record(topic+"-retry", "", text("retry-count", "1"), text("original-topic", w.topic(topic)))
	}
	w.produce(records...)
	var done kadm.Offsets
	done.AddOffset(w.topic(topic+"-retry"), 0, int64(n), -1)
	require.NoError(w.t, testkafka.Admin(w.t, w.broker).CommitAllOffsets(w.t.Context(), w.topic(topic+"-service"), done))
}

// The broker is this test's own, because a scheduler that did start would read the topics of other tests.
func TestF114RunWithoutSourcesReadsNoTopic(t *testing.T) {
	t.Parallel()
	w := newTestEnv(t, testkafka.Fake(t))
	w.retryByItself("payments", 50)
	file := filepath.Join(t.TempDir(), "scheduler.yaml")
	require.NoError(t, os.WriteFile(file, []byte("kafka: {brokers: ["+w.addrs+"]}\nhttp: {listen: '127.0.0.1:0'}"), 0o600))

	p := w.launch(exec.Command(binary(t), "run", "-c", file))

	require.Eventually(t, func() bool { return !p.Running() || w.recordsIn("payments") > 0 }, waitTimeout, 50*time.Millisecond)
	require.Zero(t, w.recordsIn("payments"), "finished retries that were sent again")
	require.Contains(t, p.Output(), `sources: [{topics: ["*-delay"]}, {topics: ["*-retry"], retry: {}}]`)
	require.Contains(t, p.Output(), "Keep its group.id (delay-scheduler)")
}

func TestF114InstallationsWithoutFileDeliverOnlyTheirOwnTopicsOnce(t *testing.T) {
	t.Parallel()
	const timers = 20
	w := newTestEnv(t, testkafka.Need(t))
	w.retryByItself("payments", 50)
	teams := []string{"orders", "mails"}
	var members []*process
	for _, team := range teams {
		w.create(team, team+"-delay", team+"-retry", team+"-dlq")
		listen := freeAddress(t)
		p := w.launch(exec.Command(binary(t), "run", "--brokers", w.addrs, "--http-listen", listen, "--topic", w.topic(team)))
		p.listen = listen
		p.ready()
		members = append(members, p)
	}
	members = append(members, w.startFromInitOn("orders")) // A third team has the topic of the first.

	for _, team := range teams {
		records := make([]*kgo.Record, timers)
		for i := range records {
			records[i] = w.record(team+"-delay", team, text("delay-ms", "500"))
		}
		w.produce(records...)
	}
	for _, team := range teams {
		w.exactly(team, timers, waitTimeout, 2*time.Second)
	}

	groups, err := testkafka.Admin(t, w.broker).DescribeGroups(t.Context(), w.topic("orders-scheduler"), w.topic("mails-scheduler"))
	require.NoError(t, err)
	require.Len(t, groups[w.topic("orders-scheduler")].Members, 2)
	require.Len(t, groups[w.topic("mails-scheduler")].Members, 1)
	for _, p := range members {
		p.stop()
	}
	require.Zero(t, w.recordsIn("payments", "payments-dlq", "orders-dlq", "mails-dlq"))
}

// initFile returns the file that "config init" prints for a topic.
func (w *testEnv) initFile(topic string) string {
	w.t.Helper()
	out, err := exec.CommandContext(w.t.Context(), binary(w.t), "config", "init", "--brokers", w.addrs, "--topic", w.topic(topic)).Output()
	require.NoError(w.t, err)
	file := filepath.Join(w.t.TempDir(), "scheduler.yaml")
	require.NoError(w.t, os.WriteFile(file, out, 0o600))
	return file
}

func (w *testEnv) startFromInitOn(topic string) *process {
	w.t.Helper()
	listen := freeAddress(w.t)
	p := w.launch(exec.Command(binary(w.t), "run", "-c", w.initFile(topic), "--http-listen", listen))
	p.listen = listen
	p.ready()
	return p
}

func TestF167CheckAndHistoryNameTopicThatNobodyReads(t *testing.T) {
	t.Parallel()
	testkafka.Each(t, func(t *testing.T, b testkafka.Broker) {
		w := newTestEnv(t, b)
		w.create("orders", "orders-delay", "orders-retry", "orders-dlq", "invoices-delay", "invoices-retry", "foreign-delay", "empty-delay")
		w.retryByItself("payments", 1)
		timer := w.record("invoices-delay", "invoices", text("delay-ms", "1000"))
		timer.Key = []byte("invoice-1")
		w.produce(timer, w.record("invoices-retry", "", text("target-group", "billing")), w.record("foreign-delay", ""))
		file := w.initFile("orders")

		for _, args := range [][]string{{"check", "-o", "json"}, {"history", "invoice-1", "-o", "json"}} {
			var said string
			// On a busy machine the search may run out of time, and is then silent.
			require.Eventually(t, func() bool {
				out, _ := exec.CommandContext(t.Context(), binary(t), append(args, "-c", file)...).Output() // A finding may fail check.
				said = string(out)
				return strings.Contains(said, w.topic("invoices-delay")) && strings.Contains(said, w.topic("invoices-retry"))
			}, waitTimeout, time.Second, args[0])
			for _, other := range []string{"payments-retry", "foreign-delay", "empty-delay"} {
				require.NotContains(t, said, w.topic(other), args[0])
			}
		}
	})
}
