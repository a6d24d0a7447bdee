//go:build clients

package clients

import (
	"fmt"
	"os"
	"os/exec"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"delay-scheduler/internal/testing/testkafka"
	"delay-scheduler/internal/testing/testproc"
)

// nodeConsumer returns the command that runs the example consumer.
func nodeConsumer(t *testing.T) *exec.Cmd {
	t.Helper()
	program, err := os.ReadFile(root + "/examples/node/billing.mjs")
	require.NoError(t, err)
	return runnable["js"](t, t.TempDir(), string(program))
}

// nodeBroker starts an embedded broker at the examples' address, with only the topics that the consumer reads.
func nodeBroker(t *testing.T) *testkafka.FakeCluster {
	t.Helper()
	l := listen(t)
	t.Cleanup(func() { l.Close() })
	broker := testkafka.Fake(t)
	go forward(l, broker.Addrs()[0])
	broker.CreateTopic("payments", 1, nil)
	broker.CreateTopic("payments-billing-redelivery", 1, nil)
	return broker
}

func TestNodeConsumerHandlesRetriesFromBeforeItsFirstCommit(t *testing.T) {
	broker := nodeBroker(t)
	var charges []string
	for i := range 10 {
		key := fmt.Sprint("flaky-", i)
		testkafka.Produce(t, broker, &kgo.Record{Topic: "payments-billing-redelivery", Key: []byte(key), Value: []byte("1250")})
		charges = append(charges, "charged "+key+": 1250 cents")
	}
	p := testproc.Run(t, nodeConsumer(t))
	awaitOutput(t, p, charges...)
	require.NoError(t, p.Stop(syscall.SIGTERM, patience))
	require.EqualValues(t, 10, testkafka.Committed(t, broker, "billing", "payments-billing-redelivery")[0].Offset)
}

func TestNodeConsumerKeepsRecordUntilItsRetryIsWritten(t *testing.T) {
	broker := nodeBroker(t)
	testkafka.Produce(t, broker, &kgo.Record{Topic: "payments", Key: []byte("down-\xff"), Value: []byte("1250"), Headers: []kgo.RecordHeader{
		{Key: "null"},
		{Key: "constructor", Value: []byte{0xff}},
		{Key: "delay-cancel", Value: []byte("close")},
		{Key: "retry-count", Value: []byte("9")},
	}})
	p := testproc.Run(t, nodeConsumer(t))
	awaitOutput(t, p, "does not host this topic")
	require.LessOrEqual(t, testkafka.Committed(t, broker, "billing", "payments")[0].Offset, int64(0))

	broker.CreateTopic("payments-retry", 1, nil)
	retry := testkafka.ReadAll(t, broker, "payments-retry", 1, patience)[0]
	require.Equal(t, "down-\xff", string(retry.Key))
	require.Equal(t, []byte{0xff}, value(retry, "constructor"))
	require.Nil(t, value(retry, "delay-cancel"))
	require.Equal(t, "1", string(value(retry, "retry-count")))
}
