package devbroker

import (
	"encoding/binary"
	"hash/crc32"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestClockReplacesTimestampsInEveryKindOfBatch(t *testing.T) {
	now := time.UnixMilli(4_000_000_000_000)
	b, err := Start(Options{
		Topics: []Topic{{Name: "stamped", Partitions: 1}, {Name: "other", Partitions: 1}},
		Clock:  &Clock{Now: func() time.Time { return now }, Stamps: func(topic string) bool { return topic == "stamped" }},
	})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, b.Close()) })
	client := func(opts ...kgo.Opt) *kgo.Client {
		c, err := kgo.NewClient(append(opts, kgo.SeedBrokers(b.Addr()))...)
		require.NoError(t, err)
		t.Cleanup(c.Close)
		return c
	}
	value := []byte(strings.Repeat("compressible ", 50))
	own := time.UnixMilli(1_700_000_000_000)
	var produced int
	for _, codec := range []kgo.CompressionCodec{kgo.NoCompression(), kgo.GzipCompression(), kgo.SnappyCompression(), kgo.Lz4Compression(), kgo.ZstdCompression()} {
		c := client(kgo.ProducerBatchCompression(codec), kgo.TransactionalID("producer"), kgo.ManualFlushing())
		require.NoError(t, c.BeginTransaction())
		for _, at := range []time.Time{own, own.Add(time.Hour), own.Add(-time.Hour)} {
			c.Produce(t.Context(), &kgo.Record{Topic: "stamped", Value: value, Timestamp: at}, nil)
			c.Produce(t.Context(), &kgo.Record{Topic: "other", Value: value, Timestamp: own}, nil)
			produced += 2
		}
		require.NoError(t, c.Flush(t.Context()))
		require.NoError(t, c.EndTransaction(t.Context(), kgo.TryCommit))
	}
	require.Equal(t, []LogEnd{{Topic: "stamped", Stable: 20, End: 20}}, b.LogEnds())

	consumer := client(kgo.ConsumeTopics("stamped", "other"), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	codecsSeen := map[uint8]bool{}
	for produced > 0 {
		fetches := consumer.PollFetches(t.Context())
		require.NoError(t, fetches.Err())
		for _, r := range fetches.Records() {
			produced--
			require.Equal(t, value, r.Value)
			require.Equal(t, map[string]time.Time{"stamped": now, "other": own}[r.Topic], r.Timestamp)
			if r.Topic == "stamped" {
				codecsSeen[r.Attrs.CompressionType()] = true
			}
		}
	}
	require.Len(t, codecsSeen, 5)
}

func batchOf(records []byte) []byte {
	raw := (&kmsg.RecordBatch{Magic: 2, NumRecords: 1, Records: records}).AppendTo(nil)
	binary.BigEndian.PutUint32(raw[lengthAt:], uint32(len(raw)-lengthFrom))
	binary.BigEndian.PutUint32(raw[crcAt:], crc32.Checksum(raw[crcFrom:], castagnoli))
	return raw
}

var oneRecord = (&kmsg.Record{Length: 8, TimestampDelta64: 1000, Value: []byte("v")}).AppendTo(nil)

func TestRestampingDoesNotRepairACorruptBatch(t *testing.T) {
	raw := batchOf(oneRecord)
	_, err := restampBatch(raw, 1, 0)
	require.NoError(t, err)

	raw[len(raw)-2] ^= 1
	_, err = restampBatch(raw, 1, 0)
	require.ErrorContains(t, err, "CRC")
}

func FuzzRestampBatch(f *testing.F) {
	f.Add(oneRecord)
	f.Add(oneRecord[:4])
	f.Fuzz(func(t *testing.T, records []byte) {
		once, err := restampBatch(batchOf(records), 1, 0)
		if err != nil {
			return
		}
		twice, err := restampBatch(once, 1, 0)
		require.NoError(t, err)
		require.Equal(t, once, twice)
	})
}
