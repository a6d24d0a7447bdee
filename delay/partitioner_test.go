package delay_test

import (
	"math"
	"testing"

	"github.com/stretchr/testify/require"

	"delay-scheduler/delay"
)

// The expected partitions are those that kcat chose in a topic with 7 partitions.
func TestCRC32MatchesLibrdkafka(t *testing.T) {
	crc := delay.PartitionerNamed("crc32").Place("orders", nil)
	for key, want := range map[string]int32{
		"order-1": 6, "order-2": 6, "order-3": 0, "order-4": 5, "order-5": 3, "order-6": 0, "order-7": 3, "order-8": 0,
	} {
		require.Equal(t, want, crc.Partition([]byte(key), 7), key)
	}
	require.EqualValues(t, -1, crc.Partition([]byte{}, 7), "an empty key goes anywhere")
}

func TestOriginalPartitionHeaderCanChooseTargetPartition(t *testing.T) {
	const murmur2 = 10 // the partition that murmur2 picks for the key order-1, out of 12
	key := []byte("order-1")
	for name, c := range map[string]struct {
		headers []delay.Header
		want    int32
	}{
		"ours":               {headers("original-topic", "orders", "original-partition", "4"), 4},
		"with a newline":     {headers("original-topic", "orders", "original-partition", "11\n"), 11},
		"big-endian":         {headers("original-topic", "orders", "original-partition", be64(9)), 9},
		"little-endian":      {headers("original-topic", "orders", "original-partition", "\x09\x00\x00\x00"), 9},
		"dotted":             {headers("original.topic", "orders", "original.partition", "0"), 0},
		"Spring Kafka":       {headers("kafka_dlt-original-topic", "orders", "kafka_dlt-original-partition", be32(5)), 5},
		"Connect":            {headers("__connect.errors.topic", "orders", "__connect.errors.partition", "6"), 6},
		"no headers":         {nil, murmur2},
		"another topic":      {headers("original-topic", "payments", "original-partition", "4"), murmur2},
		"no topic":           {headers("original-partition", "4"), murmur2},
		"another dialect's":  {headers("original-topic", "orders", "original.partition", "4"), murmur2},
		"no such partition":  {headers("original-topic", "orders", "original-partition", "12"), murmur2},
		"negative":           {headers("original-topic", "orders", "original-partition", "-1"), murmur2},
		"negative in binary": {headers("original-topic", "orders", "original-partition", be32(-1)), murmur2},
		"beyond 16 bits":     {headers("original-topic", "orders", "original-partition", "65540"), murmur2},
		"not a number":       {headers("original-topic", "orders", "original-partition", "four"), murmur2},
	} {
		at := delay.PartitionerNamed("original").Place("orders", c.headers)
		require.Equal(t, c.want, at.Partition(key, 12), name)
		require.Equal(t, c.want == murmur2, at.Partition(nil, 12) == -1, "%s, without a key", name)
	}
}

func TestForwardingToASourceAlwaysUsesMurmur2(t *testing.T) {
	r := delay.Rules{Partitioner: delay.CRC32, IsSource: func(topic string) bool { return topic == "orders-delay" }}
	require.Equal(t, delay.CRC32, r.PartitionerFor("orders"))
	require.Equal(t, delay.Murmur2, r.PartitionerFor("orders-delay"))
}

func TestPartitioningAllocatesNothing(t *testing.T) {
	rec := record("orders-retry", headers("original-topic", "orders", "original-partition", "4", "trace-id", "1"))
	rec.Key = []byte("order-1")
	m := delay.Pack(rec, nil, nil)
	for _, p := range []delay.Partitioner{delay.Murmur2, delay.CRC32, delay.FNV1a, delay.OriginalPartition} {
		require.Zero(t, testing.AllocsPerRun(10, func() { m.Place(p, "orders").Partition(rec.Key, 12) }), p)
	}
}

// Message.Place and Part.MayTake must agree on a record's partition, or a restart could skip the
// record.
func FuzzPlacement(f *testing.F) {
	f.Add([]byte("k"), "original-partition", []byte("3"), uint8(3), uint8(5))
	f.Add([]byte{}, "original-topic", []byte{0, 0, 0, 1}, uint8(1), uint8(0))
	f.Fuzz(func(t *testing.T, key []byte, name string, value []byte, by, partitions uint8) {
		rec := record("orders-retry", append(headers("original-topic", "orders"), delay.Header{Key: []byte(name), Value: value}))
		rec.Key = key
		p, of := delay.Partitioner(by%4), int32(partitions)+1
		index := delay.Pack(rec, nil, nil).Place(p, "orders").Partition(key, of)
		require.True(t, index >= -1 && index < of, index)
		for i := range of {
			part := delay.Part{Index: i, Of: of}
			require.Equal(t, i == index, part.MayTake(p.ID(), "orders", rec))
			require.True(t, part.MayTake(99, "orders", rec), "an unknown partitioner may send it anywhere")
		}
	})
}

// The values are those of org.apache.kafka.common.utils.UtilsTest.
func TestKeyHashMatchesJava(t *testing.T) {
	for key, murmur2 := range map[string]int32{
		"21":                         -973932308,
		"foobar":                     -790332482,
		"a-little-bit-long-string":   -985981536,
		"a-little-bit-longer-string": -1486304829,
		"lkjh234lh9fiuh90y23oiuhsafujhadof229phr9h19h89h8": -58897971,
		"abc": 479470107,
	} {
		require.Equal(t, murmur2&math.MaxInt32, delay.KeyHash([]byte(key)), key)
	}
	require.GreaterOrEqual(t, delay.KeyHash([]byte{}), int32(0), "an empty key is a key")
	require.Equal(t, int32(-1), delay.KeyHash(nil))
}

// Commits store this ID. It is a hash over dialect.Specs, so an edit of that list could change it by accident.
func TestIDOfHeaderBasedPartitionerIsStableAcrossReleases(t *testing.T) {
	require.EqualValues(t, 1090793812, delay.OriginalPartition.ID())
}
