package cases

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"delay-scheduler/internal/testing/testkafka"
)

// The cancel is stamped before the due time, but reaches Kafka after the record was sent.
func TestHistoryOfRecreatedTargetDoesNotCallSentRecordCancelled(t *testing.T) {
	t.Parallel()
	w := newTestEnv(t, testkafka.Need(t))
	createTime := map[string]string{"message.timestamp.type": "CreateTime"}
	w.createWith("delay", 1, createTime)
	w.createWith("a", 1, createTime)
	w.create("dlq")
	p := w.start(w.ownDeadLetters())
	payment := w.order("payment", time.Minute.Milliseconds(), text("delay-name", "close"))
	payment.Timestamp = time.Now().Add(-5 * time.Minute)
	w.produce(payment)
	w.arrived("a", 1, waitTimeout)
	cancel := w.cancelOf("close")
	cancel.Timestamp = payment.Timestamp.Add(time.Second)
	w.produce(cancel)
	w.awaitCommit(0, 2)
	w.requireHistory(p, "sent; 1 later cancel")

	w.broker.DeleteTopic(w.topic("a"))
	w.createWith("a", 1, createTime)
	w.produce(&kgo.Record{Topic: w.topic("a")})

	for _, answer := range w.requireHistory(p, "unknown") {
		require.Regexp(t, `holds\s+no\s+older\s+record`, answer)
	}
}
