package cases

import (
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kversion"

	"delay-scheduler/internal/offset"
	"delay-scheduler/internal/testing/testkafka"
)

func TestRecreatedSourceTopicReportsLostRecords(t *testing.T) {
	t.Parallel()
	w := newTestEnv(t, testkafka.Need(t))
	w.create("delay", "a", "dlq")
	w.produceDue(5, "a", time.Now())
	w.produceDue(3, "a", time.Now().Add(day))
	p := w.start("group:\n  id: " + w.name + "\n  session_timeout: 5m\n  rebalance_timeout: 5m")
	w.awaitCommit(0, 5)
	p.awaitPending(3, waitTimeout)

	require.NoError(t, p.cmd.Process.Signal(syscall.SIGSTOP)) // It must never see the topic missing.
	w.broker.DeleteTopic(w.topic("delay"))
	w.create("delay")
	w.produceDue(2, "a", time.Now())
	require.NoError(t, p.cmd.Process.Signal(syscall.SIGCONT))

	p.awaitLoss(3)
	w.awaitCommit(0, 2) // Obeying a commit made for the deleted topic would have caused a hold.
	w.requireCount("a", 7)
}

func TestUpgradeToKafkaWithTopicIDsResendsNothing(t *testing.T) {
	if testing.Short() {
		t.Skip("runs two brokers and two schedulers")
	}
	t.Parallel()
	data := kfake.DataDir(t.TempDir())
	old := testkafka.Fake(t, data, kfake.MaxVersions(kversion.V2_7_0()))
	w := newTestEnv(t, old)
	committedID := func() offset.TopicID {
		info, err := offset.Inspect(w.committed().Metadata)
		require.NoError(t, err)
		return info.TopicID
	}
	w.create("delay", "a", "dlq")
	w.produceDue(1, "a", time.Now().Add(day))
	w.produceDue(10, "a", time.Now())
	p := w.start()
	w.arrived("a", 10, waitTimeout)
	p.stop()
	require.Zero(t, committedID())
	old.Close()

	w.broker = testkafka.Fake(t, data)
	w.addrs = strings.Join(w.broker.Addrs(), ", ")
	w.produceDue(1, "a", time.Now())
	p = w.start()
	w.awaitCommittedPending(1)
	p.stop()
	w.requireCount("a", 11)
	require.NotZero(t, committedID())
}

func TestAbortedTransactionLeavesNoLag(t *testing.T) {
	t.Parallel()
	w := newTestEnv(t, testkafka.Need(t))
	w.createWith("delay", 2, nil)
	w.create("a", "dlq")
	w.start()
	w.awaitCommit(1, 0)

	producer := testkafka.Client(t, w.broker, kgo.TransactionalID(w.name), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	aborted := w.later("a", 0)
	aborted.Partition = 1
	require.NoError(t, producer.BeginTransaction())
	require.NoError(t, producer.ProduceSync(t.Context(), aborted).FirstErr())
	require.NoError(t, producer.EndTransaction(t.Context(), kgo.TryAbort))
	testkafka.ProduceTo(t, w.broker, w.later("a", 0))

	w.awaitCommit(0, 1)
	w.awaitCommit(1, 2)
	w.requireCount("a", 1)
	require.NotContains(t, w.cli("offsets", "show"), "not scheduled yet")
}
