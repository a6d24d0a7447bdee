package rootfs

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"delay-scheduler/internal/testing/port"
	"delay-scheduler/internal/testing/testkafka"
	"delay-scheduler/internal/testing/testproc"
	"delay-scheduler/service/deadletter"
)

func await(t *testing.T, p *testproc.Process, what string, condition func() bool) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), testkafka.Timeout)
	defer cancel()
	require.NoError(t, p.Await(ctx, what, condition))
}

func TestDLQStoresBurstWithoutTempDirectory(t *testing.T) {
	const burst = 2000
	r, b := newRoot(t), testkafka.Fake(t)
	b.CreateTopic("orders", 1, nil)
	b.CreateTopic("orders-dlq", 1, nil)
	records := make([]*kgo.Record, burst)
	for i := range records {
		records[i] = &kgo.Record{Topic: "orders-dlq", Key: fmt.Appendf(nil, "order-%d", i*7919%burst), Value: []byte("{}"), Headers: []kgo.RecordHeader{
			{Key: "original-topic", Value: []byte("orders")},
			{Key: "dlq-reason", Value: []byte("NON_RETRYABLE")},
			{Key: "last-error-message", Value: fmt.Appendf(nil, "order %d was declined by the provider", i)},
		}}
	}
	testkafka.ProduceTo(t, b, records...)
	listen, err := port.Free()
	require.NoError(t, err)
	flags := []string{"--brokers", b.Addrs()[0], "--set", "dead_letters.data_dir=" + dataDir, "--set", "http.listen=" + listen}
	dlq := func(args ...string) []byte {
		var stderr bytes.Buffer
		cmd := r.command(t, append(append([]string{"dlq"}, args...), flags...)...)
		cmd.Stderr = &stderr
		out, err := cmd.Output()
		require.NoError(t, err, "dlq %v: %s", args, &stderr)
		return out
	}
	open := func() int64 {
		var s deadletter.Stats
		require.NoError(t, json.Unmarshal(dlq("stats", "-o", "json"), &s))
		return s.Open
	}

	service := testproc.Run(t, r.command(t, append([]string{"dlq", "run"}, flags...)...))
	require.NoError(t, service.AwaitReady(t.Context(), listen, testkafka.Timeout))
	await(t, service, "the burst to be stored", func() bool { return open() == burst })

	// Each command runs in a new process, and makes SQLite write a temporary journal.
	require.Contains(t, string(dlq("discard", "orders-dlq", "--yes")), "discarded 2000 dead letters")
	require.Contains(t, string(dlq("reopen", "orders-dlq", "--yes")), "reopened 2000 dead letters")
	require.Equal(t, burst, bytes.Count(dlq("export", "orders-dlq"), []byte("\n")))
	dlq("replay", "orders-dlq", "--yes", "--rate", "0")
	testkafka.ReadAll(t, b, "orders", burst, testkafka.Timeout, kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	require.Zero(t, open())
}

func TestSchedulerJoinsAsStaticMemberWithoutConfiguredInstanceID(t *testing.T) {
	r, b := newRoot(t), testkafka.Fake(t)
	b.CreateTopic("orders-delay", 1, nil)
	listen, err := port.Free()
	require.NoError(t, err)

	p := testproc.Run(t, r.command(t, "run", "--topic", "orders", "--brokers", b.Addrs()[0], "--set", "http.listen="+listen, "--set", "group.id=g"))

	require.NoError(t, p.AwaitReady(t.Context(), listen, testkafka.Timeout))
	groups, err := testkafka.Admin(t, b).DescribeGroups(t.Context(), "g")
	require.NoError(t, err)
	require.Len(t, groups["g"].Members, 1)
	require.NotNil(t, groups["g"].Members[0].InstanceID)
}

func TestDevCommandStartsWithoutHomeDirectory(t *testing.T) {
	r := newRoot(t)

	p := testproc.Run(t, r.command(t, "dev", "--listen", "127.0.0.1:0", "--http", "127.0.0.1:0"))

	await(t, p, "dev to start", func() bool { return strings.Contains(p.Output(), dataDir+"/dev/dev-config.yaml") })
	require.NoError(t, p.Stop(syscall.SIGTERM, testkafka.Timeout))
	require.FileExists(t, r.path(dataDir, "dev", "dev-config.yaml"))
}

func TestDemoStartsWithoutTempDirectory(t *testing.T) {
	r := newRoot(t)

	p := testproc.Run(t, r.command(t, "demo"))

	await(t, p, "the demo's scheduler to start", func() bool {
		logs, err := filepath.Glob(r.path(dataDir, "*", "scheduler.log"))
		if err != nil || len(logs) == 0 {
			return false
		}
		text, _ := os.ReadFile(logs[0]) // The log may still be empty.
		return len(text) > 0
	})
	require.Error(t, p.Stop(syscall.SIGTERM, testkafka.Timeout))
	require.Contains(t, p.Output(), "interrupted")
	left, err := os.ReadDir(r.path(dataDir))
	require.NoError(t, err)
	require.Empty(t, left)
}
