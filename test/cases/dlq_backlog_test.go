package cases

import (
	"database/sql"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"delay-scheduler/internal/testing/testkafka"
)

// newDLQCLIOn is like newDLQCLI, on the given broker.
func newDLQCLIOn(t *testing.T, b testkafka.Broker) *dlqCLI {
	t.Helper()
	dir := t.TempDir()
	a := &dlqEnv{testEnv: newTestEnv(t, b), file: filepath.Join(dir, "dead-letters.db")}
	a.config = fmt.Sprintf("dead_letters:\n  topics: [\"%s-*dlq\"]\n  data_dir: %s\n", a.name, dir)
	d := &dlqCLI{dlqEnv: a, settings: filepath.Join(dir, "dlq.yaml")}
	require.NoError(t, os.WriteFile(d.settings, []byte(a.testEnv.config(freeAddress(t), []string{a.config})), 0o600))
	return d
}

// spread returns n dead letters for the partitions in turn. Each has its number as key, and is a millisecond newer than the last.
func (w *testEnv) spread(suffix string, partitions, n int, value func(number int) []byte) []*kgo.Record {
	first := time.Now().Add(-time.Hour).UnixMilli()
	records := make([]*kgo.Record, n)
	for i := range records {
		records[i] = &kgo.Record{
			Topic: w.topic(suffix), Partition: int32(i % partitions), Key: []byte(strconv.Itoa(i)), Value: value(i),
			Headers: []kgo.RecordHeader{text("dlq-reason", "NON_RETRYABLE"), text("dlq-time", strconv.FormatInt(first+int64(i), 10))},
		}
	}
	return records
}

// lockStore keeps every other process from writing to the store, until unlock is called.
func (d *dlqCLI) lockStore() (unlock func()) {
	db, err := sql.Open("sqlite", d.file+"?_pragma=busy_timeout(60000)&_txlock=immediate")
	require.NoError(d.t, err)
	d.t.Cleanup(func() { _ = db.Close() })
	tx, err := db.BeginTx(d.t.Context(), nil)
	require.NoError(d.t, err)
	return func() { require.NoError(d.t, tx.Rollback()) }
}

// moveLeaders makes a node the only replica of each partition of a topic.
func moveLeaders(t *testing.T, b testkafka.Nodes, topic string, partitions, node int32) {
	var moves kadm.AlterPartitionAssignmentsReq
	for p := range partitions {
		moves.Assign(topic, p, []int32{node})
		if fake, ok := b.(*testkafka.FakeCluster); ok {
			require.NoError(t, fake.MoveTopicPartition(topic, p, node))
		}
	}
	if b.Real() {
		resp, err := testkafka.Admin(t, b).AlterPartitionAssignments(t.Context(), moves)
		require.NoError(t, err)
		require.NoError(t, resp.Error())
	}
	for p := range partitions {
		require.Eventually(t, func() bool { return b.Leader(topic, p) == node }, waitTimeout, 50*time.Millisecond)
	}
}

// The store is locked until the service's buffer is full, so that the partitions wait for turns when the faults begin.
func TestDLQServiceReadsBacklogThroughLeaderChangesBesideHungBroker(t *testing.T) {
	if testing.Short() {
		t.Skip("stores 48,000 dead letters")
	}
	t.Parallel()
	const partitions, each = 8, 24_000
	testkafka.Each(t, func(t *testing.T, broker testkafka.Broker) {
		b := broker.(testkafka.Nodes)
		d := newDLQCLIOn(t, b)
		for node, suffix := range []string{"moved-dlq", "hung-dlq"} {
			replicas := make([][]int32, partitions)
			for p := range replicas {
				replicas[p] = []int32{int32(node + 1)}
			}
			b.CreateTopicOn(d.topic(suffix), replicas, nil)
		}
		d.bootstrapFrom(0)
		p := d.read()
		w := testkafka.NewWriter(t, b)
		write := func(n int) {
			for _, suffix := range []string{"moved-dlq", "hung-dlq"} {
				w.Write(d.spread(suffix, partitions, n, func(int) []byte { return make([]byte, 100) })...)
			}
		}
		write(partitions)
		d.await(2 * partitions)
		unlock := d.lockStore()
		write(each - partitions)
		series := func(name, suffix string) string { return fmt.Sprintf("delay_scheduler_%s%q}", name, d.topic(suffix)) }
		unread := func(suffix string) float64 { return p.metric(series("unread_dead_letters{topic=", suffix)) }
		require.Eventually(t, func() bool { return unread("moved-dlq")+unread("hung-dlq") > 1.3*each }, waitTimeout, 50*time.Millisecond)

		moveLeaders(t, b, d.topic("moved-dlq"), partitions, 0)
		b.Freeze(2)
		unlock()
		stored := func(suffix string) float64 {
			return p.metric(series(`incidents_total{class="",reason="NON_RETRYABLE",topic=`, suffix))
		}
		require.Eventually(t, func() bool { return stored("moved-dlq") == each }, 2*waitTimeout, 50*time.Millisecond)
		require.Less(t, stored("hung-dlq"), float64(each), "the hung broker still has a backlog")

		b.Thaw(2)
		moveLeaders(t, b, d.topic("hung-dlq"), partitions, 1)
		d.await(2 * each)
		d.has("moved-dlq", "hung-dlq")
		require.Zero(t, p.metric("delay_scheduler_incidents_lost_total"))
	}, testkafka.WithBrokers(3))
}
