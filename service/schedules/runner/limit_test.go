package runner

import (
	"math/rand/v2"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kmsg"

	"delay-scheduler/config"
	"delay-scheduler/delay"
	"delay-scheduler/internal/cron/spec"
	"delay-scheduler/internal/testing/testkafka"
	"delay-scheduler/internal/testing/testseed"
)

func running(t *table) (names []string) {
	for name, e := range t.entries {
		if e.timing != nil {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}

// compactBelow removes the records that another record below the index end replaces.
func compactBelow(log []delay.Record, end int) []delay.Record {
	return slices.DeleteFunc(slices.Clone(log), func(old delay.Record) bool {
		return slices.ContainsFunc(log[:end], func(r delay.Record) bool { return r.Offset > old.Offset && string(r.Key) == string(old.Key) })
	})
}

func TestSameSchedulesRunAfterCompactionAndRestartAtTheLimit(t *testing.T) {
	limits := config.Schedules{MaxCount: 4, MaxBytes: 2000}.WithDefaults()
	for seed := range testseed.Range(t, 40) {
		rng := rand.New(rand.NewPCG(seed, 2))
		table := newTable(limits, "source", spec.WrittenRuns{TopicID: "id", Time: epoch})
		var log []delay.Record
		for step := range int64(120) {
			offset := 2 * step
			d := spec.Definition{Name: strconv.Itoa(rng.IntN(8)), Target: "t", Every: time.Second, Value: make([]byte, rng.IntN(800))}
			out := d.Record("")
			if rng.IntN(5) == 0 {
				out = spec.Tombstone("", d.Name)
			}
			log = append(log, delay.Record{Offset: offset, Key: out.Key, Value: out.Value, Headers: out.Headers})
			_ = table.apply(&log[len(log)-1], epoch)
			for _, repair := range table.repairs() {
				log = append(log, delay.Record{Offset: offset + 1, Key: repair.Key, Value: repair.Value, Headers: repair.Headers})
				require.Nil(t, table.apply(&log[len(log)-1], epoch))
			}
			if rng.IntN(8) > 0 {
				continue
			}
			before := running(table)
			progress, err := spec.ReadProgress(table.checkpoint().Encode(), "id")
			require.NoError(t, err)
			log, table = compactBelow(log, rng.IntN(len(log)+1)), newTable(limits, "source", *progress)
			for i := range log {
				_ = table.apply(&log[i], epoch)
			}
			require.Equal(t, before, running(table), "seed %d, offset %d", seed, offset)
		}
	}
}

func TestLoweredLimitDeadLettersStoppedScheduleOnce(t *testing.T) {
	eachDelivery(t, func(f *fixture) {
		f.broker.CreateTopic(f.name+"-schedule", 1, spec.TopicSettings())
		f.broker.CreateTopic(f.name+"-delay", 1, nil)
		f.broker.CreateTopic(f.name+"-dlq", 1, nil)
		f.set(0, "first", "", "1s")
		f.set(0, "second", "", "1s")
		f.set(0, "invalid", "", "never")
		stop := f.start()
		f.await("-dlq", keyIs("invalid"))
		stop()

		f.config.Schedules.MaxCount = 1
		stop = f.start()
		f.await("-dlq", keyIs("second"))
		stop()

		stop = f.start()
		f.set(0, "third", "", "1s")
		require.Len(f, f.await("-dlq", keyIs("third")), 3)
		stop()

		f.config.Schedules.MaxCount = 3
		f.start()
		f.awaitRun("third")
	})
}

func TestDeadLetterIsWrittenAlthoughEveryLookupIsSlow(t *testing.T) {
	if testing.Short() {
		t.Skip("it waits for a second attempt")
	}
	onFake(t, func(f *fixture, b *testkafka.FakeCluster) {
		b.CreateTopic(f.name+"-schedule", 1, spec.TopicSettings())
		b.CreateTopic(f.name+"-delay", 1, nil)
		b.CreateTopic(f.name+"-dlq", 1, nil)
		b.ControlKey(int16(kmsg.Metadata), func(r kmsg.Request) (kmsg.Response, error, bool) {
			isDLQ := func(topic kmsg.MetadataRequestTopic) bool { return topic.Topic != nil && *topic.Topic == f.name+"-dlq" }
			if slices.ContainsFunc(r.(*kmsg.MetadataRequest).Topics, isDLQ) {
				b.SleepControl(func() { <-time.After(resolveTimeout * 3 / 2) })
			}
			return nil, nil, false
		})
		f.set(0, "invalid", "", "never")
		f.start()
		f.await("-dlq", keyIs("invalid"))
	})
}
