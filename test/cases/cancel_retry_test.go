package cases

import (
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"delay-scheduler/internal/testing/testkafka"
)

func TestF138RetryOutlivesItsTimersCancelButNotPendingCancel(t *testing.T) {
	t.Parallel()
	w := newTestEnv(t, testkafka.Need(t))
	w.create("a", "a-delay", "a-retry", "a-dlq")
	p := w.start()
	write := func(key, topic, target string, headers ...kgo.RecordHeader) {
		r := w.record(topic, target, headers...)
		r.Key = []byte(key)
		w.produce(r)
	}
	for _, key := range []string{"by-producer", "by-operator"} {
		write(key, "a-delay", "a", text("delay-ms", "0"), text("delay-name", key))
	}
	for _, failed := range w.arrived("a", 2, waitTimeout) {
		write(string(failed.Key), "a-retry", "a", append(failed.Headers, text("delay-ms", "600000"))...)
	}
	p.awaitPending(2, waitTimeout)

	write("by-producer", "a-delay", "", text("delay-cancel", "by-producer"))
	write("behind the cancel", "a-delay", "a", text("delay-ms", "0"))
	w.arrived("a", 3, waitTimeout)
	w.cli("pending", "cancel", "--key", "by-operator", "--source", w.topic("a-retry"), "--yes")
	p.awaitPending(1, waitTimeout)

	w.cli("pending", "release", "--source", w.topic("a-retry"), "--yes")
	p.awaitPending(0, waitTimeout)
	w.arrived("a", 4, waitTimeout)
	retried := testkafka.ReadExactly(t, w.broker, w.topic("a"), 4)[3]
	require.Equal(t, "by-producer", string(retried.Key))
	require.Equal(t, "1", header(retried, "retry-attempt"))
}
