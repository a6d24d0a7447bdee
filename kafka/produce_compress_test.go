package kafka

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"delay-scheduler/delay"
	"delay-scheduler/forward"
	"delay-scheduler/internal/testkafka"
	"delay-scheduler/retry"
)

func TestOversizeRecordIsRetriedCompressed(t *testing.T) {
	t.Parallel()
	testkafka.Each(t, func(t *testing.T, b testkafka.Broker) {
		topic := testkafka.UniqueName(t)
		b.CreateTopic(topic, 1, map[string]string{"max.message.bytes": "60000"})
		records := []delay.Outgoing{
			{Key: []byte("k"), Value: incompressible(100_000)},
			{Key: []byte("k"), Value: []byte("before")},
			{Key: []byte("k"), Value: bytes.Repeat([]byte("line "), 40_000)},
			// The repetition is beyond gzip's 32 KiB window.
			{Key: []byte("k"), Value: bytes.Repeat(incompressible(50_000), 4)},
			{Key: []byte("k"), Value: []byte("after")},
		}
		acks := produceAll(t, b, topic, records, nil)
		require.Equal(t, map[forward.Class]int{0: 4, forward.TooLarge: 1}, classes(acks))
		got := readProduced(t, b, topic, 4)
		requireSameBytes(t, records[1:], got)
		for i, codec := range []int{codecNone, codecGZIP, codecZSTD, codecNone} {
			require.EqualValues(t, codec, got[i].Attrs.CompressionType(), "record %d", i)
		}
	})
}

func TestUnsupportedFallbackCodecDoesNotBlockThePartition(t *testing.T) {
	t.Parallel()
	for _, refusal := range []*kerr.Error{kerr.UnsupportedCompressionType, kerr.UnsupportedForMessageFormat} {
		c := testkafka.Fake(t)
		c.CreateTopic("plain", 1, map[string]string{"max.message.bytes": "2000"})
		c.ControlKey(produceKey, func(r kmsg.Request) (kmsg.Response, error, bool) {
			c.KeepControl()
			b, _, err := nextBatch(r.(*kmsg.ProduceRequest).Topics[0].Partitions[0].Records)
			resp := r.ResponseKind().(*kmsg.ProduceResponse)
			resp.Topics = []kmsg.ProduceResponseTopic{{
				Topic: "plain", Partitions: []kmsg.ProduceResponseTopicPartition{{ErrorCode: refusal.Code, BaseOffset: noOffset}},
			}}
			return resp, err, b.is(codecMask)
		})
		acks := produceAll(t, c, "plain", []delay.Outgoing{{Value: make([]byte, 5000)}, {Value: []byte("small")}}, nil)
		require.Equal(t, map[forward.Class]int{0: 1, forward.TooLarge: 1}, classes(acks), refusal.Message)
	}
}

func TestRetryConsumerKeepsPayloadsThroughThrottlingAndSizeLimits(t *testing.T) {
	t.Parallel()
	for _, exactlyOnce := range []bool{false, true} {
		t.Run(fmt.Sprint("exactly once ", exactlyOnce), func(t *testing.T) {
			t.Parallel()
			c := testkafka.Fake(t, kfake.SeedTopics(1, "orders"))
			value := bytes.Repeat([]byte("line "), 10_000)
			outputs := []string{"orders-retry", "orders-dlq"}
			for _, topic := range outputs {
				c.CreateTopic(topic, 1, map[string]string{"max.message.bytes": "5000"})
				c.Fault(kfake.Fault{Keys: []kmsg.Key{produceKey}, Topic: topic, Err: kerr.PolicyViolation, Count: 3})
				testkafka.Produce(t, c, &kgo.Record{Topic: "orders", Key: []byte(topic), Value: value})
			}
			o := serviceOptions(t, c, "orders")
			o.ExactlyOnce = exactlyOnce
			startService(t, o, func(_ context.Context, rec *delay.Record) error {
				if string(rec.Key) == "orders-dlq" {
					return retry.Permanent(errors.New("no such account"))
				}
				return errors.New("the provider is down")
			})
			for _, topic := range []string{"orders-dlq", "orders-retry"} {
				got := testkafka.ReadAll(t, c, topic, 1, patience, kgo.FetchIsolationLevel(kgo.ReadCommitted()))
				require.NotEmpty(t, got)
				require.Empty(t, headerOf(got[0], "dlq-pointer"))
				require.Equal(t, topic, string(got[0].Key))
				require.Equal(t, value, got[0].Value)
			}
		})
	}
}
