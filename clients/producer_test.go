package clients

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"delay-scheduler/delay"
	"delay-scheduler/internal/testing/testkafka"
	"delay-scheduler/kafka"
)

// call has the arguments of a send, a cancel or a schedule.
type call struct {
	Topic, Key, Value, Name    data
	Source, Cron, Zone, Missed string
	After                      int64 `json:"after_us"`
	At                         int64 `json:"at_us"`
	Expires                    int64 `json:"expires_at_ms"`
	Every                      int64 `json:"every_ms"`
	Jitter                     int64 `json:"jitter_ms"`
	Start                      int64 `json:"start_ms"`
	End                        int64 `json:"end_ms"`
	Days, Months               int
	Paused, Delete             bool
	Headers, Cause             headers
}

func optionalTime(ms int64) time.Time {
	if ms == 0 {
		return time.Time{}
	}
	return time.UnixMilli(ms)
}

func (c call) delayed() kafka.Delayed {
	return kafka.Delayed{
		Key: c.Key, Value: c.Value, Name: string(c.Name), ExpiresAt: optionalTime(c.Expires),
		Headers: c.Headers.list(), Cause: &delay.Record{Headers: c.Cause.list()}, Source: c.Source,
	}
}

// send replaces if the vector has a name, because Go's sends take an empty name for none.
func (c call) send(ctx context.Context, p *kafka.DelayProducer) error {
	after, at := p.SendAfter, p.SendAt
	if c.Name != nil {
		after, at = p.ReplaceAfter, p.ReplaceAt
	}
	if c.At != 0 {
		return at(ctx, string(c.Topic), time.UnixMicro(c.At), c.delayed())
	}
	return after(ctx, string(c.Topic), time.Duration(c.After)*time.Microsecond, c.delayed())
}

func (c call) cancel(ctx context.Context, p *kafka.DelayProducer) error {
	return p.Cancel(ctx, string(c.Topic), c.delayed())
}

func (c call) schedule(ctx context.Context, p *kafka.DelayProducer) error {
	write := p.PutSchedule
	switch {
	case c.Delete:
		write = p.DeleteSchedule
	case c.Paused:
		write = p.PauseSchedule
	}
	return write(ctx, string(c.Topic), kafka.Schedule{
		Name: string(c.Name), Value: c.Value, Cron: c.Cron, Days: c.Days, Months: c.Months, Zone: c.Zone, Missed: c.Missed, Headers: c.Headers.list(),
		Every: time.Duration(c.Every) * time.Millisecond, Jitter: time.Duration(c.Jitter) * time.Millisecond,
		Start: optionalTime(c.Start), End: optionalTime(c.End),
	})
}

// startProducer returns a producer, and a function that waits for the next record in any topic.
func startProducer(t *testing.T, log *zap.Logger) (*kafka.DelayProducer, func(*testing.T) *kgo.Record) {
	t.Helper()
	broker := testkafka.Fake(t, kfake.NumBrokers(1), kfake.SeedTopics(1, "orders-delay", "shared-delay", "reports-schedule"),
		kfake.SeedTopics(4, "4-delay"), kfake.SeedTopics(12, "12-delay"))
	p, err := kafka.NewDelayProducer(kafka.Options{Brokers: broker.Addrs()}, log)
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, p.Close(t.Context())) })
	reader := testkafka.Client(t, broker, kgo.ConsumeRegex(), kgo.ConsumeTopics("-(delay|schedule)$"))
	return p, func(t *testing.T) *kgo.Record {
		ctx, cancel := context.WithTimeout(t.Context(), testkafka.Timeout)
		defer cancel()
		records := reader.PollFetches(ctx).Records()
		require.Len(t, records, 1)
		return records[0]
	}
}

func TestGoProducerWritesTheVectorsAndNothingForBadCalls(t *testing.T) {
	type vector struct {
		Call call
		Want record
	}
	p, next := startProducer(t, nil)
	for name, do := range map[string]func(call, context.Context, *kafka.DelayProducer) error{
		"send": call.send, "cancel": call.cancel, "schedule": call.schedule,
	} {
		each(t, "bad_"+name, func(t *testing.T, v vector) {
			err := do(v.Call, t.Context(), p)
			require.ErrorContains(t, err, ": ")
			require.NotContains(t, err.Error(), "write to topic")
		})
		each(t, name, func(t *testing.T, v vector) {
			require.NoError(t, do(v.Call, t.Context(), p))
			want := record{Topic: v.Want.Topic, Key: v.Call.Key, Value: v.Call.Value, Headers: v.Want.Headers}
			if name == "schedule" {
				want = v.Want
			}
			r := next(t)
			got := record{Topic: r.Topic, Key: r.Key, Value: r.Value, Headers: headers{}}
			for _, h := range r.Headers {
				got.Headers = append(got.Headers, [2]data{data(h.Key), h.Value})
			}
			require.Equal(t, want, got)
		})
	}
}

func TestGoProducerMapsKeyToJavasPartition(t *testing.T) {
	type vector struct {
		Key                   data
		Partitions, Partition int32
	}
	p, next := startProducer(t, nil)
	each(t, "partition", func(t *testing.T, v vector) {
		require.NoError(t, p.SendAfter(t.Context(), fmt.Sprint(v.Partitions), 0, kafka.Delayed{Key: v.Key}))
		require.Equal(t, v.Partition, next(t).Partition)
	})
}

func TestGoProducerDropsAndRefusesReservedHeaders(t *testing.T) {
	reserved := section[map[string][]string](t, "reserved")
	with := func(name string) (delay.Outgoing, error) {
		return kafka.Delayed{Headers: headers{}.with(name, data("1")).list()}.RecordAfter("orders", 0)
	}
	dropped := reserved["dropped"]
	for _, prefix := range reserved["dropped_prefixes"] {
		dropped = append(dropped, prefix+"anything")
	}
	for _, name := range dropped {
		rec, err := with(name)
		require.NoError(t, err)
		require.Len(t, rec.Headers, 2, name)
	}
	for _, name := range reserved["refused"] {
		_, err := with(name)
		require.ErrorContains(t, err, name)
	}
}

func TestGoProducerRefusesOrWarnsOfDoubtfulCron(t *testing.T) {
	core, logs := observer.New(zap.WarnLevel)
	p, _ := startProducer(t, zap.New(core))
	each(t, "cron_warning", func(t *testing.T, v struct{ Cron, Says string }) {
		err := p.PutSchedule(t.Context(), "reports", kafka.Schedule{Name: "daily", Cron: v.Cron})
		warnings := logs.TakeAll()
		require.Equal(t, v.Says != "", err != nil || len(warnings) > 0)
		for _, warning := range warnings {
			require.Contains(t, warning.ContextMap()["reason"], v.Says)
		}
	})
}
