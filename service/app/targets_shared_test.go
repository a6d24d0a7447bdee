package app

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"delay-scheduler/config"
	"delay-scheduler/internal/testing/testkafka"
)

// Of the other service's members, two have no limit and two have one for their own target. There is no state topic at first.
func TestAnotherServiceInTheGroupTakesNoPartOfRateLimit(t *testing.T) {
	t.Parallel()
	if testing.Short() {
		t.Skip("runs five members")
	}
	testkafka.Each(t, func(t *testing.T, b testkafka.Broker) {
		const rate = 100
		base, c := planned(t, b, time.Hour)
		testkafka.SetTopicConfig(t, b, base, "message.timestamp.type", "LogAppendTime")
		c.Targets.Limits = []config.TargetLimit{{Topics: []string{base}, Rate: rate}}
		otherBase, other := planned(t, b, time.Hour)
		c.Group.CreateTopics = false
		other.Group.CreateTopics = false
		for i := range 4 {
			replica := *other
			replica.Group.ID, replica.Group.InstanceID = c.Group.ID, fmt.Sprint("other-", i)
			if i >= 2 {
				replica.Targets.Limits = []config.TargetLimit{{Topics: []string{otherBase}, Rate: 1}}
			}
			defer run(t, &replica).shutDown()
		}
		r := run(t, c)
		defer r.shutDown()
		r.awaitReady()
		require.Eventually(t, func() bool { return r.parts.Load().members.Size() == 5 }, waitLimit, 10*time.Millisecond)

		var sent int
		drain := func(fallback string) {
			records := make([]*kgo.Record, 3*rate)
			for i := range records {
				records[i] = &kgo.Record{Topic: base + "-delay", Headers: []kgo.RecordHeader{
					{Key: "target-topic", Value: []byte(base)}, {Key: "delay-ms", Value: []byte("0")},
				}}
			}
			testkafka.Produce(t, b, records...)
			require.Eventually(t, func() bool {
				metrics := metricsOf(t, r)
				whole := strings.Contains(metrics, fmt.Sprintf("target_rate_share{limit=\"0\",topics=%q} %d\n", base, rate))
				return whole && strings.Contains(metrics, "\ndelay_scheduler_target_rate_fallback "+fallback)
			}, waitLimit, 20*time.Millisecond)
			sent += len(records)
			testkafka.ReadAll(t, b, base, sent, waitLimit)
		}
		drain("1")
		b.CreateTopic(c.StateTopic(), 1, map[string]string{"cleanup.policy": "compact"})
		drain("0")

		var times []time.Time
		for _, record := range testkafka.ReadAll(t, b, base, sent, waitLimit) {
			times = append(times, record.Timestamp)
		}
		slices.SortFunc(times, time.Time.Compare)
		t.Logf("%d records took %v", 3*rate, times[sent-1].Sub(times[sent-3*rate]))
		if b.Real() { // The embedded broker keeps the producer's timestamps.
			for i, last := range times[rate:] {
				require.GreaterOrEqual(t, last.Sub(times[i]), 995*time.Millisecond)
			}
		}
	})
}
