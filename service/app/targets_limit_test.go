package app

import (
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"delay-scheduler/config"
	"delay-scheduler/internal/base/wait"
	"delay-scheduler/internal/testing/testkafka"
	"delay-scheduler/service/cluster/preflight"
)

// The broker takes longer than the limit's window for the first write, and the next writes queue behind it.
func TestRateLimitIsKeptWhenBrokerIsSlow(t *testing.T) {
	t.Parallel()
	const rate = 5
	b := testkafka.Fake(t)
	base, c := planned(t, b, time.Hour)
	c.Targets.Limits = []config.TargetLimit{{Topics: []string{base}, Rate: rate}}
	for range 2 * rate {
		produceDelayed(t, b, base+"-delay", base, "0")
	}
	var (
		delayed  atomic.Bool
		mu       sync.Mutex
		appended = map[[2]int32]time.Time{} // by partition and sequence number, so that a resent record counts once
	)
	id := b.TopicInfo(base).TopicID
	b.ControlKey(int16(kmsg.Produce), func(req kmsg.Request) (kmsg.Response, error, bool) {
		topics := req.(*kmsg.ProduceRequest).Topics
		at := slices.IndexFunc(topics, func(t kmsg.ProduceRequestTopic) bool { return t.Topic == base || t.TopicID == id })
		if at < 0 {
			return nil, nil, false
		}
		if !delayed.Swap(true) {
			b.SleepControl(func() { wait.Sleep(t.Context(), 1500*time.Millisecond) })
		}
		mu.Lock()
		defer mu.Unlock()
		for _, p := range topics[at].Partitions {
			var batch kmsg.RecordBatch
			_ = batch.ReadFrom(p.Records) // The test fails below if it counts too few records.
			for i := range batch.NumRecords {
				if key := [2]int32{p.Partition, batch.FirstSequence + i}; appended[key].IsZero() {
					appended[key] = time.Now()
				}
			}
		}
		return nil, nil, false
	})
	r := run(t, c)
	testkafka.ReadAll(t, b, base, 2*rate, waitLimit)
	r.shutDown()

	mu.Lock()
	defer mu.Unlock()
	times := slices.SortedFunc(maps.Values(appended), time.Time.Compare)
	require.Len(t, times, 2*rate)
	for i, last := range times[rate:] {
		require.GreaterOrEqual(t, last.Sub(times[i]), time.Second, "the time in which %d records were appended", rate+1)
	}
}

// The limit names only the business topic. The source of its namesake is a pattern, so only the cluster's topics tell them apart.
func TestLimitCoversRetriesAndCreatesStateTopic(t *testing.T) {
	t.Parallel()
	testkafka.Each(t, func(t *testing.T, b testkafka.Broker) {
		const rate = 10
		base, c := planned(t, b, time.Hour)
		retries := base + "-billing-v2-redelivery"
		others := base + "-eu-billing-redelivery"
		for _, topic := range []string{retries, others, base + "-eu-delay"} {
			b.CreateTopic(topic, 1, nil)
		}
		c.Sources[0].Topics = []string{base + "*-delay"}
		c.Targets.Allow = []string{base + "*"}
		c.Targets.Limits = []config.TargetLimit{{Topics: []string{base}, Rate: rate}}
		want := map[string]int{base: rate, retries: rate, others: 100 * rate} // The last would not drain in time under the limit.
		want[base+"-missing-redelivery"] = 10 * rate                          // These must not hold up the others.
		var records []*kgo.Record
		for target, n := range want {
			for range n {
				records = append(records, &kgo.Record{Topic: base + "-delay", Headers: []kgo.RecordHeader{
					{Key: "target-topic", Value: []byte(target)}, {Key: "delay-ms", Value: []byte("0")},
				}})
			}
		}
		testkafka.Produce(t, b, records...)
		r := run(t, c)
		defer r.shutDown()
		testkafka.ReadAll(t, b, others, want[others], waitLimit)
		var times []time.Time
		for _, record := range slices.Concat(testkafka.ReadAll(t, b, base, rate, waitLimit), testkafka.ReadAll(t, b, retries, rate, waitLimit)) {
			times = append(times, record.Timestamp)
		}
		slices.SortFunc(times, time.Time.Compare)
		for i, last := range times[rate:] {
			require.GreaterOrEqual(t, last.Sub(times[i]), 995*time.Millisecond)
		}
		require.Equal(t, preflight.Pass, about(findingsOf(t, c), preflight.IDState, c.StateTopic()).Severity)

		rules, err := targetsOf(t, c).Rules(t.Context())
		require.NoError(t, err)
		require.Empty(t, rules.Unshared(retries))
		require.Len(t, rules.Warnings(retries), 1, "a replay obeys the limit too")
		require.Empty(t, rules.Warnings(others))
	})
}
