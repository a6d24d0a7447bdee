//go:build clients

package clients

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"delay-scheduler/internal/testing/testkafka"
	"delay-scheduler/internal/testing/testproc"
)

func TestF168SpringLosesNoTimerToRollbackAndNoRetryToFilter(t *testing.T) {
	broker := starterBroker(t)
	for _, starter := range []string{boot3, boot4} {
		t.Run(starter, func(t *testing.T) {
			p := probe{broker: broker, prefix: fmt.Sprintf("%s-%d", starter, time.Now().UnixMilli())}
			topics := []string{p.name("orders"), p.name("orders-delay"), p.name("orders-dlq"), p.name("orders-schedule")}
			for _, listener := range []string{"one", "batch"} {
				topics = append(topics, p.name(listener), p.name(listener+"-retry"), p.name(listener+"-dlq"), p.redelivery(listener, listener))
			}
			for _, topic := range topics {
				broker.CreateTopic(topic, 1, testkafka.LogAppendTime())
			}
			testkafka.ProduceTo(t, broker, slices.Concat(p.texts("one", "one"), p.texts("batch", "batch"))...)
			program := buildBoot(t, starter, "compare.Orders", "testdata/defaults/Orders.java", "testdata/compare/Ledger.java")
			p.Process = program.run(t, "p="+p.prefix, "spring.kafka.bootstrap-servers="+broker.Addrs()[0],
				"spring.kafka.consumer.auto-offset-reset=earliest")
			// The scheduler starts after the last cancel, so that no timer races with its cancel.
			awaitOutput(t, p.Process, "all orders are written")
			start(t, "run", "-c", write(t, t.TempDir(), "scheduler.yaml", fmt.Sprintf(`
kafka: {brokers: [%s]}
group: {id: %s}
sources:
  - topics: [%[2]s-orders-delay]
  - {topics: ["%[2]s-*-retry"], retry: {steps: [50ms]}}
`, broker.Addrs()[0], p.prefix)))
			t.Run("timers", p.checkTimersAfterTransactions)
			t.Run("schedules", p.checkSchedulesAfterTransactions)
			t.Run("skipped retries", p.checkSkippedRetries)
		})
	}
}

func (p probe) checkTimersAfterTransactions(t *testing.T) {
	timers := testkafka.ReadOn(t, p.broker, p.name("orders"), 3, patience, 200*time.Millisecond)
	require.Equal(t, []string{"last", "renewed again", "rolled-back"}, values(timers))
}

func (p probe) checkSchedulesAfterTransactions(t *testing.T) {
	exists := map[string]bool{}
	for _, r := range testkafka.ReadOn(t, p.broker, p.name("orders-schedule"), 6, patience, 200*time.Millisecond) {
		exists[string(r.Key)] = r.Value != nil
	}
	require.Equal(t, map[string]bool{"committed": false, "rolled-back": true, "renewed": true}, exists)
}

func (p probe) checkSkippedRetries(t *testing.T) {
	for _, listener := range []string{"one", "batch"} {
		p.awaitCommit(t, listener, p.redelivery(listener, listener), 1)
		dead := testkafka.ReadAll(t, p.broker, p.name(listener+"-dlq"), 1, patience)
		require.Equal(t, []string{listener}, values(dead))
		require.Equal(t, "NON_RETRYABLE", string(value(dead[0], "dlq-reason")))
		require.Contains(t, string(value(dead[0], "dlq-detail")), "a filter or an interceptor skipped this retry")
	}
}

// Two groups follow the recipe of dialects.md, and both fail on one record.
func TestSpringRecovererRecipeRetriesEachGroupAlone(t *testing.T) {
	broker := starterBroker(t)
	topic := fmt.Sprintf("payments%d", time.Now().UnixMilli())
	const page = root + "/docs/guides/dialects.md"
	sources := strings.NewReplacer("payments", topic, "[30s, 5m, 1h]", "[50ms, 50ms, 50ms]").Replace(printedIn(t, page, "yaml", "sources:"))
	config := write(t, t.TempDir(), "scheduler.yaml", fmt.Sprintf("kafka: {brokers: [%s]}\ngroup: {id: %s}\n%s", broker.Addrs()[0], topic, sources))
	for _, name := range []string{topic, topic + "-retry", topic + "-dlq"} {
		broker.CreateTopic(name, 1, testkafka.LogAppendTime())
	}
	testkafka.ProduceTo(t, broker, &kgo.Record{Topic: topic, Value: []byte("poisoned")})
	groups := map[string]string{boot3: topic + "-billing", boot4: topic + "-receipts"}
	around, err := os.ReadFile("testdata/recoverer/Billing.java")
	require.NoError(t, err)
	var programs []*testproc.Process
	for starter, group := range groups {
		broker.CreateTopic(topic+"-"+group+"-redelivery", 1, nil)
		recipe := strings.NewReplacer("payments", topic, "billing", group).Replace(printedIn(t, page, "java", "DeadLetterPublishingRecoverer"))
		source := strings.Replace(string(around), "// RECIPE", recipe, 1)
		program := buildBoot(t, starter, "recoverer.Billing", write(t, t.TempDir(), "Billing.java", source))
		programs = append(programs, program.run(t, "spring.kafka.bootstrap-servers="+broker.Addrs()[0]))
	}
	start(t, "run", "-c", config)

	var dead []string
	for _, r := range testkafka.ReadOn(t, broker, topic+"-dlq", 2, patience, 3*time.Second) {
		dead = append(dead, fmt.Sprintf("%s %s %s", value(r, "target-group"), value(r, "dlq-reason"), value(r, "original-topic")))
	}
	var wantDead, wantCalls []string
	for _, group := range groups {
		wantDead = append(wantDead, group+" MAX_RETRY_EXCEEDED "+topic)
		wantCalls = append(wantCalls, slices.Repeat([]string{group + " poisoned"}, 4)...)
	}
	require.ElementsMatch(t, wantCalls, linesAfter("> ", programs...))
	require.ElementsMatch(t, wantDead, dead)
}
