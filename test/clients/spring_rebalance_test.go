//go:build clients

package clients

import (
	"fmt"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"delay-scheduler/internal/testing/testkafka"
)

// The container polls between a record's attempts in place, so a rebalance can take the record away in between.
func TestSpringAttemptsInPlaceLoseNothingInRebalances(t *testing.T) {
	const records, partitions = 900, 4
	listeners := []string{"eager", "cooperative", "batch"}
	broker := starterBroker(t)
	for _, starter := range []string{boot3, boot4} {
		t.Run(starter, func(t *testing.T) {
			p := probe{broker: broker, prefix: fmt.Sprintf("%s-%d", starter, time.Now().UnixMilli())}
			var sent []*kgo.Record
			for _, listener := range listeners {
				business := p.name(listener)
				for _, topic := range []string{business, business + "-retry", business + "-dlq", p.redelivery(listener, listener)} {
					broker.CreateTopic(topic, partitions, testkafka.LogAppendTime())
				}
				for i := range records {
					sent = append(sent, &kgo.Record{Topic: business, Partition: int32(i % partitions), Value: []byte(strconv.Itoa(i))})
				}
			}
			testkafka.ProduceTo(t, broker, sent...)
			start(t, "run", "-c", write(t, t.TempDir(), "scheduler.yaml", fmt.Sprintf(`
kafka: {brokers: [%s]}
group: {id: %s}
sources: [{topics: ["%[2]s-*-retry"], retry: {steps: [50ms, 50ms, 50ms]}}]
`, broker.Addrs()[0], p.prefix)))
			p.Process = buildBoot(t, starter, "rebalance.Churn", "testdata/rebalance/Churn.java").run(t, "p="+p.prefix,
				"spring.kafka.bootstrap-servers="+broker.Addrs()[0], "spring.kafka.consumer.auto-offset-reset=earliest",
				"spring.kafka.consumer.heartbeat-interval=100ms", "spring.kafka.consumer.max-poll-records=50",
				"logging.level.delayscheduler=error")
			for _, listener := range listeners {
				handled := func() []string { return linesAfter("> "+listener+" ", p.Process) }
				require.Eventually(t, func() bool { return len(slices.Compact(handled())) == records }, patience, 200*time.Millisecond, listener)
				t.Logf("%s: %d duplicates", listener, len(handled())-records)
			}
			require.NotContains(t, p.Output(), "emergency stop")
		})
	}
}
