package produce

import (
	"bytes"
	"testing"

	"github.com/IBM/sarama"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"delay-scheduler/delay"
	"delay-scheduler/internal/kafkaio"
	"delay-scheduler/internal/testing/testkafka"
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
		require.Equal(t, map[kafkaio.Class]int{0: 4, kafkaio.TooLarge: 1}, classes(acks))
		got := testkafka.ReadExactly(t, b, topic, 4)
		requireSameBytes(t, records[1:], got)
		for i, codec := range []sarama.CompressionCodec{sarama.CompressionNone, sarama.CompressionGZIP, sarama.CompressionZSTD, sarama.CompressionNone} {
			require.EqualValues(t, codec, got[i].Attrs.CompressionType(), "record %d", i)
		}
	})
}

func TestOnlyOversizeRecordFailsIfBrokerRejectsCompression(t *testing.T) {
	t.Parallel()
	for _, refusal := range []*kerr.Error{kerr.UnsupportedCompressionType, kerr.UnsupportedForMessageFormat} {
		c := testkafka.Fake(t)
		c.CreateTopic("plain", 1, map[string]string{"max.message.bytes": "2000"})
		c.ControlKey(produceKey, func(r kmsg.Request) (kmsg.Response, error, bool) {
			c.KeepControl()
			var b kmsg.RecordBatch
			err := b.ReadFrom(r.(*kmsg.ProduceRequest).Topics[0].Partitions[0].Records)
			resp := r.ResponseKind().(*kmsg.ProduceResponse)
			resp.Topics = []kmsg.ProduceResponseTopic{{
				Topic: "plain", Partitions: []kmsg.ProduceResponseTopicPartition{{ErrorCode: refusal.Code, BaseOffset: NoOffset}},
			}}
			return resp, err, b.Attributes&0x07 != 0 // compressed
		})
		acks := produceAll(t, c, "plain", []delay.Outgoing{{Value: make([]byte, 5000)}, {Value: []byte("small")}}, nil)
		require.Equal(t, map[kafkaio.Class]int{0: 1, kafkaio.TooLarge: 1}, classes(acks), refusal.Message)
	}
}
