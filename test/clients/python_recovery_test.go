//go:build clients

package clients

import (
	"io"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"delay-scheduler/internal/testing/port"
	"delay-scheduler/internal/testing/testkafka"
	"delay-scheduler/internal/testing/testproc"
)

// recoveryTopics are written by the blocking and the asyncio producer of testdata/recovery.py.
var recoveryTopics = []string{"blocking-delay", "awaited-delay"}

// recovery is a scenario of testdata/recovery.py.
type recovery struct {
	*testproc.Process
	input io.Writer
}

// startRecovery runs a scenario until it waits for the test.
func startRecovery(t *testing.T, scenario, broker string) recovery {
	t.Helper()
	cmd := python(t, "testdata/recovery.py", scenario, broker)
	input, err := cmd.StdinPipe()
	require.NoError(t, err)
	r := recovery{testproc.Run(t, cmd), input}
	r.await(t, func() bool { return strings.Contains(r.Output(), "waiting") })
	return r
}

// await waits for a condition, and fails at once if the scenario ends.
func (r recovery) await(t *testing.T, condition func() bool) {
	t.Helper()
	require.Eventually(t, func() bool { return condition() || !r.Running() }, patience, 100*time.Millisecond)
	require.True(t, r.Running(), r.Output())
}

// finish lets the scenario continue, and requires that its assertions hold.
func (r recovery) finish(t *testing.T) {
	t.Helper()
	_, err := io.WriteString(r.input, "\n")
	require.NoError(t, err)
	requireSuccess(t, r.Process)
}

func requireSuccess(t *testing.T, p *testproc.Process) {
	t.Helper()
	require.Eventually(t, func() bool { return !p.Running() }, patience, 100*time.Millisecond)
	require.NoError(t, p.Wait(), p.Output())
}

func requireRecovered(t *testing.T, broker testkafka.Endpoint, want ...string) {
	t.Helper()
	for _, topic := range recoveryTopics {
		require.Equal(t, want, values(testkafka.ReadExactly(t, broker, topic, len(want))), topic)
	}
}

func TestPythonRecoversFromLateACLs(t *testing.T) {
	broker := testkafka.Start(t, testkafka.WithACLs())
	for _, topic := range append([]string{"payments", "payments-billing-redelivery", "payments-dlq"}, recoveryTopics...) {
		broker.CreateTopic(topic, 1, nil)
	}
	// Kafka gives a login no producer id until it may write to some topic.
	write := func(t *testing.T, topics ...string) {
		for _, topic := range topics {
			access := testkafka.Access{User: testkafka.Anonymous, Topic: topic, Operation: kadm.OpWrite}
			broker.Grant(access)
			t.Cleanup(func() { broker.Revoke(access) })
		}
	}
	t.Run("producers", func(t *testing.T) {
		for _, topic := range recoveryTopics {
			broker.Grant(testkafka.Access{User: testkafka.Anonymous, Topic: topic, Operation: kadm.OpDescribe})
		}
		r := startRecovery(t, "late_acl", broker.Addrs()[0])
		write(t, recoveryTopics...)
		r.finish(t)
		requireRecovered(t, broker, "allowed", "direct")
	})
	t.Run("consumer", func(t *testing.T) {
		broker.Grant(
			testkafka.Access{User: testkafka.Anonymous, Topic: "payments", Prefixed: true, Operation: kadm.OpRead},
			testkafka.Access{User: testkafka.Anonymous, Group: "billing", Operation: kadm.OpRead},
		)
		testkafka.ProduceTo(t, broker, &kgo.Record{Topic: "payments", Value: []byte("a")}, &kgo.Record{Topic: "payments", Value: []byte("b")})
		r := startRecovery(t, "consumer", broker.Addrs()[0])
		r.await(t, func() bool { return strings.Count(r.Output(), "cannot write a failed record to payments-dlq") >= 2 })
		require.Zero(t, committedRecords(t, broker, "billing", "payments"))
		write(t, "payments-dlq")
		r.await(t, func() bool { return committedRecords(t, broker, "billing", "payments") == 2 })
		r.finish(t)
		require.Equal(t, []string{"a", "b"}, values(testkafka.ReadExactly(t, broker, "payments-dlq", 2)))
	})
}

func TestPythonRecoversFromTruncatedLog(t *testing.T) {
	broker := testkafka.Start(t)
	createBusinessTopics(broker, "replayed", "replayed")
	ends := map[string]int64{}
	for _, topic := range recoveryTopics {
		broker.CreateTopic(topic, 1, nil)
		ends[topic] = 1
	}
	r := startRecovery(t, "lost_log", broker.Addrs()[0])
	broker.TruncateLogs(ends)
	t.Run("producers", func(t *testing.T) {
		r.finish(t)
		requireRecovered(t, broker, "kept", "next")
	})
	// The restart has raised the leader epoch, which librdkafka's end-of-partition event lacks.
	t.Run("commit past a marker has the leader epoch", func(t *testing.T) {
		requireSuccess(t, testproc.Run(t, python(t, "testdata/services.py", "markers", broker.Addrs()[0], "replayed")))
	})
}

func TestPythonRecoversFromDevWithFreshData(t *testing.T) {
	broker, err := port.Free()
	require.NoError(t, err)
	dev := func() *testproc.Process {
		http, err := port.Free()
		require.NoError(t, err)
		cmd := exec.Command(testproc.Scheduler(t), "dev", "--data", t.TempDir(), "--listen", broker, "--http", http)
		for _, target := range []string{"blocking", "awaited"} {
			cmd.Args = append(cmd.Args, "--topic", target, "--topic", target+"-delay", "--topic", target+"-dlq")
		}
		p := testproc.Run(t, cmd)
		require.NoError(t, p.AwaitReady(t.Context(), http, patience))
		return p
	}
	first := dev()
	r := startRecovery(t, "lost_log", broker)
	require.NoError(t, first.Stop(os.Interrupt, patience))
	dev()
	r.finish(t)
	requireRecovered(t, testkafka.Addrs{broker}, "next")
}
