package cases

import (
	"fmt"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"delay-scheduler/internal/testing/testkafka"
)

const leftAlone = "the topic is left alone"

// awaitShares waits until each member has a part of a topic's partitions, and has started them or left them alone.
func awaitShares(t *testing.T, topic string, partitions int, members ...*process) {
	t.Helper()
	require.Eventually(t, func() bool {
		total := 0
		for _, m := range members {
			share := slices.DeleteFunc(m.status().Partitions, func(p partitionStatus) bool { return p.Topic != topic || p.Rebuilding })
			if len(share) == 0 {
				return false
			}
			total += len(share)
		}
		return total == partitions
	}, waitTimeout, 20*time.Millisecond)
}

func TestF114StagingLeavesProductionsTopicAlone(t *testing.T) {
	eachDeployment(t, func(t *testing.T, production *deployment) {
		const n, partitions = 100, 6
		w, shared := production.testEnv, production.topic("orders-delay")
		w.createWith("orders-delay", partitions, testkafka.LogAppendTime())
		w.create("b", "orders-dlq")
		produce := func(count int, partition func(int) int) {
			var records []*kgo.Record
			for i := range count {
				r := w.record("orders-delay", "a", text("delay-ms", "500"))
				r.Partition = int32(partition(i))
				records = append(records, r)
			}
			testkafka.ProduceTo(t, w.broker, records...)
		}
		// Production has a real commit only for partition 0, which one of staging's members does not get.
		settings := append(production.settings(), fmt.Sprintf("sources:\n  - topics: [\"%s*\"]", shared))
		first := []*process{w.start(settings...), w.start(settings...)}
		awaitShares(t, shared, partitions, first...)
		produce(1, func(int) int { return 0 })
		require.Eventually(t, func() bool {
			commits, err := testkafka.Admin(t, w.broker).FetchOffsets(t.Context(), production.group)
			return err == nil && commits[shared][0].At == 1
		}, waitTimeout, 100*time.Millisecond)

		staging := &deployment{testEnv: w, delivery: production.delivery, group: w.name + "-staging"}
		predicted := staging.says("check", "-o", "json")
		second := []*process{w.start(staging.settings()...), w.start(staging.settings()...)}
		awaitShares(t, shared, partitions, second...)
		produce(n, func(i int) int { return i % partitions })
		w.produce(w.later("b", 1))
		w.exactly("a", 1+n, waitTimeout, 2*time.Second)
		w.arrived("b", 1, waitTimeout)

		staging.awaitStatus(leftAlone)
		for _, said := range []string{predicted, staging.says("check", "-o", "json"), staging.says("status", "-o", "json"), staging.says("pending", "list")} {
			require.Contains(t, strings.Join(strings.Fields(said), " "), leftAlone)
			require.NotRegexp(t, "every record is delivered twice|will hold|will be held|reading pending records again", said)
		}
		for i := range first {
			first[i].awaitDegraded("other_group", false)
			second[i].awaitDegraded("other_group", true)
		}

		// Neither production's redeployment nor staging's rebalance hands the topic over.
		first[0].stop()
		first[1].stop()
		second[1].stop()
		awaitShares(t, shared, partitions, second[0])
		produce(partitions, func(i int) int { return i })
		w.exactly("a", 1+n, waitTimeout, 2*time.Second)
		require.Contains(t, staging.says("check", "-o", "json"), "leave them alone")
		again := w.start(settings...)
		w.exactly("a", 1+n+partitions, waitTimeout, time.Second)

		second[0].stop()
		again.stop()
		produce(partitions, func(i int) int { return i })
		named := w.start(append(staging.settings(), "sources:\n  - topics: ["+shared+"]")...)
		w.exactly("a", 1+n+2*partitions, waitTimeout, 2*time.Second)
		require.False(t, named.degraded("held"))
	})
}

func TestProductionTakesNewSourceThatStagingNoticedFirst(t *testing.T) {
	eachDeployment(t, func(t *testing.T, production *deployment) {
		const n = 20
		w := production.testEnv
		source := w.topic("new-delay")
		staging := &deployment{testEnv: w, delivery: production.delivery, group: w.name + "-staging"}
		first := w.start(production.settings()...)
		w.start(append(staging.settings(), `targets: {allow: ["staging-*"]}`)...)

		first.Signal(syscall.SIGSTOP)
		w.create("new-delay", "new-dlq")
		w.produce(w.record("new-delay", "a", text("delay-ms", "0")))
		require.Eventually(t, func() bool {
			commits, err := testkafka.Admin(t, w.broker).FetchOffsets(t.Context(), staging.group)
			return err == nil && commits[source][0].At == 1
		}, waitTimeout, 100*time.Millisecond)
		first.Signal(syscall.SIGCONT)

		first.awaitDegraded("held", true) // Staging may have sent the overdue record.
		for range n {
			w.produce(w.record("new-delay", "a", text("delay-ms", "500")))
		}
		w.exactly("a", n, waitTimeout, time.Second)
	})
}
