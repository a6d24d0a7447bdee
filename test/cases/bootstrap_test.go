package cases

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"delay-scheduler/internal/testing/testkafka"
	"delay-scheduler/service/deadletter"
)

// Every process knows one address. That broker also coordinates the group, so the members must look for another coordinator.
func TestEverythingOutlivesTheBootstrapBroker(t *testing.T) {
	t.Parallel()
	testkafka.Need(t)
	c := testkafka.Start(t, testkafka.WithBrokers(3))
	ends := map[string]func(int32){"killed": c.Kill, "removed": c.Terminate}
	for _, delivery := range []string{atLeastOnce, exactlyOnce} {
		for how, end := range ends {
			t.Run(delivery+"/"+how, func(t *testing.T) {
				l := newVerifier(t, c, delivery)
				bootstrap := int32(-1)
				require.Eventually(t, func() bool {
					bootstrap = c.Coordinator(l.name)
					return bootstrap >= 0
				}, waitTimeout, 50*time.Millisecond)
				t.Cleanup(func() { restoreBroker(t, c, bootstrap) })
				outliveBroker(l, c.Addrs()[bootstrap], func() { end(bootstrap) })
			})
		}
	}
}

// restoreBroker starts a broker again, and waits until it has all its replicas.
func restoreBroker(t *testing.T, c *testkafka.Cluster, node int32) {
	c.Restart(node)
	admin := testkafka.Admin(t, c)
	require.Eventually(t, func() bool {
		topics, err := admin.ListTopicsWithInternal(context.Background())
		inSync := err == nil
		topics.EachPartition(func(p kadm.PartitionDetail) { inSync = inSync && len(p.ISR) == len(p.Replicas) })
		return inSync
	}, waitTimeout, 100*time.Millisecond)
}

// outliveBroker starts two members, the DLQ service and a Go consumer with one bootstrap address, and then ends that broker.
func outliveBroker(l *verifier, bootstrap string, end func()) {
	const partitions, letters = 4, 10
	t := l.t
	l.addrs = bootstrap
	l.createWith("delay", partitions, nil)
	l.createWith("schedule", 1, map[string]string{"cleanup.policy": "compact", "message.timestamp.type": "LogAppendTime"})
	l.create("tick", "orders", "orders-dlq")
	l.broker.CreateTopic(l.name, 1, nil)
	schedules := []string{fmt.Sprintf("schedules: {topics: [%s]}", l.topic("schedule"))}
	l.cliWith(schedules, "schedules", "set", "tick", "--target", l.topic("tick"), "--every", "1s", "--missed", "all", "--yes")
	leaving, staying := l.member(schedules...), l.member(schedules...)
	env := &dlqEnv{testEnv: l.testEnv}
	env.config = fmt.Sprintf("dead_letters: {topics: [%s], data_dir: %s}", l.topic("orders-dlq"), t.TempDir())
	token := "--set=http.token=" + l.name
	service := env.read(token)
	consumers := *l.testEnv
	consumers.broker = singleNode{l.broker, bootstrap}
	billing := consumers.join(l.name+"-billing", func(string, int) error { return nil })
	consume := func(value string) {
		testkafka.Produce(t, l.broker, &kgo.Record{Topic: l.name, Value: []byte(value)})
		require.Eventually(t, func() bool { return billing.called(value) > 0 }, waitTimeout, 20*time.Millisecond, "the consumer lacks %q", value)
	}
	consume("before")
	stopLoad := l.steady(20*time.Millisecond, func(i int) *kgo.Record {
		r := l.delayed("a", 0, 500*time.Millisecond)
		r.Partition = int32(i % partitions)
		return r
	})
	l.await(20, "a")

	end()
	l.await(l.asked("a")+100, "a")
	leaving.stop() // After a rebalance, a member opens new transactional ids and new streams.
	l.await(l.asked("a")+100, "a")
	stopLoad()
	l.awaitAll("a")

	now := time.Now().UnixMilli()
	runs := testkafka.Client(t, l.broker, kgo.ConsumeTopics(l.topic("tick")), kgo.ConsumeResetOffset(kgo.NewOffset().AfterMilli(now)))
	limited, cancel := context.WithTimeout(t.Context(), waitTimeout)
	defer cancel()
	require.Positive(t, runs.PollFetches(limited).NumRecords(), "runs of the schedule")

	consume("after")
	admin := testkafka.Admin(t, l.broker)
	require.Eventually(t, func() bool {
		commits, err := admin.FetchOffsets(t.Context(), l.name+"-billing")
		return err == nil && commits[l.name][0].At == 2
	}, waitTimeout, 50*time.Millisecond, "the consumer's commit")

	l.writeDeadLetters("orders", letters)
	server := "--server=http://" + service.listen
	require.Eventually(t, func() bool {
		var list deadletter.Listing
		env.dlq(&list, "list", server, token)
		return len(list.Incidents) == letters
	}, waitTimeout, 200*time.Millisecond, "stored dead letters")
	env.dlq(&deadletter.Replay{}, "replay", l.topic("orders-dlq"), "--yes", server, token)
	l.requireOnce("orders", letters)

	service.stop()
	l.finish(0, staying)
	if l.delivery == exactlyOnce {
		require.Empty(t, l.duplicates())
	}
}
