package cases

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"delay-scheduler/internal/testing/testkafka"
)

// The timers are so few that the restart ends before it has measured the broker's latency, which depends on the machine's load.
func TestRestartFetchesLittleMoreThanThePendingRecords(t *testing.T) {
	if testing.Short() {
		t.Skip("starts the scheduler twice")
	}
	t.Parallel()
	const timers, every, size = 4, 1000, 300
	b := testkafka.Fake(t, kfake.NumBrokers(1))
	counts := &testkafka.Service{}
	b.Proxy(0).Play(counts)
	w := newTestEnv(t, b)
	w.create("a", "delay", "dlq")
	var records []*kgo.Record
	for i := range timers * every {
		r := w.later("a", 0)
		if i%every == 0 {
			r = w.later("a", day.Milliseconds())
		}
		r.Value = make([]byte, size)
		records = append(records, r)
	}
	p := w.start()
	testkafka.NewWriter(t, b, kgo.ProducerBatchMaxBytes(16<<10)).Write(records...)
	w.arrived("a", len(records)-timers, waitTimeout)
	require.Eventually(t, func() bool { return p.status().Partitions[0].Progress == "exact" }, waitTimeout, 50*time.Millisecond)
	p.stop()
	before := counts.Usage("").Bytes[kmsg.Fetch]

	p = w.start()
	p.awaitPending(timers, waitTimeout)
	p.stop()

	require.Less(t, counts.Usage("").Bytes[kmsg.Fetch]-before, len(records)*size/4)
	require.EqualValues(t, len(records)-timers, w.ends("a")[0])
}
