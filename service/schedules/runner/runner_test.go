package runner

import (
	"context"
	"crypto/rand"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest"

	"delay-scheduler/config"
	"delay-scheduler/delay"
	"delay-scheduler/internal/base/lifecycle"
	"delay-scheduler/internal/cron/spec"
	"delay-scheduler/internal/kafkaio"
	"delay-scheduler/internal/kafkaio/connection"
	"delay-scheduler/internal/testing/testkafka"
	"delay-scheduler/service/cluster/setup"
)

func TestMain(m *testing.M) {
	testkafka.Together(8) // The tests mostly wait for runs.
	os.Exit(testkafka.Main(m))
}

type fixture struct {
	*testing.T
	broker testkafka.Broker
	name   string
	config *config.Config
	runner *Runner
	skew   time.Duration // how far the clocks of the next runner and of its brokers are ahead
	fast   time.Duration // how far the next runner's clock is ahead of its brokers'

	denyRepairs atomic.Bool
}

func newFixture(t *testing.T, b testkafka.Broker, delivery string) *fixture {
	f := &fixture{T: t, broker: b, name: testkafka.UniqueName(t), config: config.Default()}
	c := f.config
	c.Kafka.Brokers, c.Kafka.MetadataRefresh, c.Group.ID, c.Delivery = b.Addrs(), time.Second, f.name, delivery
	c.Schedules.Topics = []string{f.name + "-schedule"}
	return f
}

func eachDelivery(t *testing.T, test func(*fixture)) {
	t.Parallel()
	testkafka.Each(t, func(t *testing.T, b testkafka.Broker) {
		for _, delivery := range []string{"at-least-once", "exactly-once"} {
			t.Run(delivery, func(t *testing.T) {
				t.Parallel()
				test(newFixture(t, b, delivery))
			})
		}
	})
}

func (f *fixture) start() (stop func()) {
	sources, err := setup.NewSources(f.config)
	require.NoError(f, err)
	log, closers := zaptest.NewLogger(f, zaptest.Level(zap.WarnLevel)), &lifecycle.Closers{}
	skew := f.skew
	ahead := f.skew + f.fast
	f.runner, err = New(f.config, setup.Cluster(f.config, log), sources, func() time.Time { return time.Now().Add(ahead) }, closers, log)
	require.NoError(f, err)
	ask := f.runner.clock.ask
	f.runner.clock.ask = func(ctx context.Context, topic string, partition int32) (time.Time, error) {
		at, err := ask(ctx, topic, partition)
		return at.Add(skew), err
	}
	appendTo := f.runner.appendTo
	f.runner.appendTo = func(ctx context.Context, topic string, partition int32, records []delay.Outgoing) error {
		if f.denyRepairs.Load() {
			return connection.ErrForbidden
		}
		return appendTo(ctx, topic, partition, records)
	}
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error)
	go func(r *Runner) { done <- r.Run(ctx, context.Background()) }(f.runner)
	stop = sync.OnceFunc(func() {
		cancel()
		require.NoError(f, <-done)
		require.NoError(f, closers.Close(context.Background(), log))
	})
	f.Cleanup(stop)
	return stop
}

func (f *fixture) set(partition int32, name, value, every string) {
	testkafka.ProduceTo(f, f.broker, &kgo.Record{
		Topic: f.name + "-schedule", Partition: partition, Key: []byte(name), Value: []byte(value),
		Headers: []kgo.RecordHeader{{Key: "target-topic", Value: []byte("t")}, {Key: "schedule-every", Value: []byte(every)}},
	})
}

// await reads a topic from its start up to the first record that matches.
func (f *fixture) await(suffix string, match func(*kgo.Record) bool) (read []*kgo.Record) {
	c := testkafka.Client(f, f.broker, kgo.ConsumeTopics(f.name+suffix), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	ctx, cancel := context.WithTimeout(f.Context(), testkafka.Timeout)
	defer cancel()
	for !slices.ContainsFunc(read, match) {
		require.NoError(f, ctx.Err(), "troubles: %v", f.runner.Troubles())
		read = append(read, c.PollFetches(ctx).Records()...)
	}
	return read
}

func (f *fixture) awaitRun(name string) {
	now := time.Now().UnixMilli()
	f.await("-delay", func(r *kgo.Record) bool {
		at, _ := strconv.ParseInt(header(r, "schedule-time"), 10, 64)
		return string(r.Key) == name && at > now
	})
}

func (f *fixture) awaitTrouble(reason, detail string) {
	require.Eventually(f, func() bool {
		return slices.ContainsFunc(f.runner.Troubles(), func(t kafkaio.Trouble) bool { return t.Reason == reason && strings.Contains(t.Detail, detail) })
	}, testkafka.Timeout, 50*time.Millisecond, "%s: %s", reason, detail)
}

func header(r *kgo.Record, name string) string {
	for _, h := range r.Headers {
		if h.Key == name {
			return string(h.Value)
		}
	}
	return ""
}

func keyIs(key string) func(*kgo.Record) bool {
	return func(r *kgo.Record) bool { return string(r.Key) == key }
}

func TestInvalidScheduleIsDeadLetteredOnce(t *testing.T) {
	eachDelivery(t, func(f *fixture) {
		f.broker.CreateTopic(f.name+"-schedule", 1, spec.TopicSettings())
		f.broker.CreateTopic(f.name+"-delay", 1, nil)
		f.config.Schedules.MaxCount = 1
		f.set(0, "fast", "", "10ms")
		f.set(0, "good", "", "1s")
		stop := f.start()
		f.awaitTrouble(ReasonLetters, f.name+"-dlq")
		f.awaitRun("good")
		stop()

		f.broker.CreateTopic(f.name+"-dlq", 1, nil)
		stop = f.start()
		f.await("-dlq", keyIs("fast"))
		stop()

		f.start()
		f.set(0, "more", "", "1s")
		letters := f.await("-dlq", keyIs("more"))
		require.Len(f, letters, 2)
		require.Contains(f, header(letters[0], "dlq-detail"), "below a second")
		require.Equal(f, "SCHEDULE_LIMIT", header(letters[1], "dlq-reason"))
	})
}

func TestOversizeRunIsDeadLetteredAndBlocksNoOtherSchedule(t *testing.T) {
	eachDelivery(t, func(f *fixture) {
		f.broker.CreateTopic(f.name+"-schedule", 1, spec.TopicSettings())
		f.broker.CreateTopic(f.name+"-delay", 1, map[string]string{"max.message.bytes": "2000"})
		f.broker.CreateTopic(f.name+"-dlq", 1, nil)
		large := make([]byte, 10_000)
		_, _ = rand.Read(large)
		f.set(0, "large", string(large), "1s")
		f.set(0, "good", "", "1s")
		f.start()
		require.Equal(f, "RECORD_TOO_LARGE", header(f.await("-dlq", keyIs("large"))[0], "dlq-reason"))
		f.awaitRun("good")
	})
}

func TestScheduleTopicProblemsAreReportedAsDegraded(t *testing.T) {
	eachDelivery(t, func(f *fixture) {
		f.config.Schedules.Topics = append(f.config.Schedules.Topics, f.name+"-plain-schedule", f.name+"-absent-schedule")
		f.config.Schedules.MaxCount = 1
		f.broker.CreateTopic(f.name+"-plain-schedule", 1, nil)
		f.broker.CreateTopic(f.name+"-schedule", 2, spec.TopicSettings())
		f.set(0, "twice", "", "1s")
		f.set(1, "twice", "", "1s")
		f.set(1, "more", "", "1s")
		f.start()
		f.awaitTrouble(ReasonTopic, "no runs are written: cleanup.policy is delete")
		f.awaitTrouble(ReasonTopic, "-absent-schedule does not exist")
		f.awaitTrouble(ReasonDuplicate, "1 names")
		f.awaitTrouble(ReasonLimit, "1 schedules")
		f.awaitTrouble(ReasonRunner, "write runs to "+f.name+"-delay")
		f.broker.CreateTopic(f.name+"-delay", 1, nil)
		f.awaitRun("twice")
	})
}

func TestRestartSkipsRunsMissedDuringDowntime(t *testing.T) {
	eachDelivery(t, func(f *fixture) {
		f.broker.CreateTopic(f.name+"-schedule", 1, spec.TopicSettings())
		f.broker.CreateTopic(f.name+"-delay", 1, nil)
		f.config.Schedules.MissedAfter = 2 * time.Second
		f.set(0, "kept", "", "1s")
		f.set(0, "deleted", "", "1s")
		stop := f.start()
		f.awaitRun("kept")
		stop()
		testkafka.ProduceTo(f, f.broker, &kgo.Record{Topic: f.name + "-schedule", Key: []byte("deleted")})
		gone := time.Now().Add(spec.Notice).UnixMilli()
		<-time.After(6 * time.Second) // the downtime

		f.start()
		var last, skipped int64
		later := time.Now().UnixMilli()
		nominal := func(r *kgo.Record) int64 {
			at, _ := strconv.ParseInt(header(r, "schedule-time"), 10, 64)
			return at
		}
		for _, r := range f.await("-delay", func(r *kgo.Record) bool { return nominal(r) > later+1000 }) {
			if string(r.Key) == "deleted" {
				require.Less(f, nominal(r), gone)
				continue
			}
			n, _ := strconv.ParseInt(header(r, "schedule-skipped"), 10, 64)
			if last > 0 {
				require.Equal(f, last+1000*(n+1), nominal(r))
			}
			last, skipped = nominal(r), skipped+n
		}
		require.GreaterOrEqual(f, skipped, int64(3))
	})
}

func TestInvalidSchedulesTooManyToBufferAllReachDLQ(t *testing.T) {
	eachDelivery(t, func(f *fixture) {
		f.broker.CreateTopic(f.name+"-schedule", 1, spec.TopicSettings())
		f.broker.CreateTopic(f.name+"-delay", 1, nil)
		const size = 800 << 10
		const n = maxLetterBytes/size + 3
		for i := range n {
			f.set(0, strconv.Itoa(i), strings.Repeat("x", size), "never")
		}
		f.set(0, "good", "", "1s")
		f.start()
		f.awaitRun("good")
		f.broker.CreateTopic(f.name+"-dlq", 1, nil)
		require.Len(f, f.await("-dlq", keyIs(strconv.Itoa(n-1))), n)
		f.awaitRun("good")
	})
}

func TestCommitAheadOfTheClockIsReportedAsDegraded(t *testing.T) {
	eachDelivery(t, func(f *fixture) {
		f.broker.CreateTopic(f.name+"-schedule", 1, spec.TopicSettings())
		f.broker.CreateTopic(f.name+"-delay", 1, nil)
		f.set(0, "tick", "", "1s")
		f.skew = 24 * time.Hour
		stop := f.start()
		f.awaitRun("tick")
		stop()

		f.skew = 0
		f.start()
		f.awaitTrouble(ReasonRunner, "ahead of this machine's clock")
	})
}
