package app

import (
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kmsg"

	"delay-scheduler/config"
	"delay-scheduler/internal/base/wait"
	"delay-scheduler/internal/testing/testkafka"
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
