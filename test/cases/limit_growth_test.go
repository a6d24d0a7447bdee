package cases

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"delay-scheduler/internal/testing/testkafka"
	"delay-scheduler/internal/testing/testproc"
)

// One partition has the records of all targets, so one of the two members needs the whole limit of each.
func TestEachOfManyTargetsGetsItsRate(t *testing.T) {
	t.Parallel()
	const targets, backlog, each = 1100, 20, 3 // No backlog drains before the test times out.
	testproc.Exclusive(t)
	w := newTestEnv(t, testkafka.Start(t))
	w.createWith("delay", 2, nil)
	w.create("dlq")
	w.broker.CreateTopic("__"+w.name+"-targets", 1, map[string]string{"cleanup.policy": "compact"})
	var names []string
	var records []*kgo.Record
	for i := range targets {
		suffix := fmt.Sprint("tenant-", i)
		names = append(names, w.topic(suffix))
		for range backlog {
			records = append(records, w.later(suffix, 0))
		}
	}
	created, err := testkafka.Admin(t, w.broker).CreateTopics(t.Context(), 1, 1, map[string]*string{"message.timestamp.type": new("LogAppendTime")}, names...)
	require.NoError(t, err)
	require.NoError(t, created.Error())
	limits := fmt.Sprintf("targets: {limits: [{topics: [%q], rate: 6/m}]}", w.topic("tenant-*"))
	one, two := w.start(limits), w.start(limits)
	testkafka.ProduceTo(t, w.broker, records...)

	times, served := map[string][]int64{}, 0
	reader := testkafka.Client(t, w.broker, kgo.ConsumeTopics(names...), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
	require.Eventually(t, func() bool {
		reader.PollFetches(t.Context()).EachRecord(func(r *kgo.Record) {
			times[r.Topic] = append(times[r.Topic], ms(r))
			if len(times[r.Topic]) == each {
				served++
			}
		})
		return served == targets
	}, waitTimeout, 100*time.Millisecond, "a target starves")
	var longest int64
	for target, at := range times {
		for i := range len(at) - 1 {
			require.GreaterOrEqual(t, at[i+1]-at[i], int64(9950), target)
			longest = max(longest, at[i+1]-at[i])
		}
	}
	t.Logf("the longest time between two records of a target was %d ms", longest)
	require.Zero(t, one.metric("delay_scheduler_target_rate_fallback")+two.metric("delay_scheduler_target_rate_fallback"))
}
