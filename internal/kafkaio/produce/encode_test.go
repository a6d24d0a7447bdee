package produce

import (
	"bytes"
	"encoding/binary"
	"hash/crc32"
	"maps"
	"math"
	"math/rand/v2"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"delay-scheduler/delay"
)

var testTime = time.Date(2026, 1, 2, 3, 4, 5, 6_000_000, time.UTC)

// encodedSize returns a record's size on the wire, as franz-go encodes it.
func encodedSize(r *delay.Outgoing, stamp int64, i int) int {
	rec := kmsg.NewRecord()
	rec.TimestampDelta64 = r.Timestamp - stamp
	rec.OffsetDelta = int32(i)
	rec.Key, rec.Value = r.Key, r.Value
	for _, h := range r.Headers {
		rec.Headers = append(rec.Headers, kmsg.Header{Key: string(h.Key), Value: h.Value})
	}
	rec.Length = math.MaxInt32 // the longest there can be
	return len(rec.AppendTo(nil))
}

func TestRecordSizeEstimateIsAtOrJustAboveEncodedSize(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	bytesOf := func(n int) []byte {
		if n == 0 && rng.IntN(2) == 0 {
			return nil
		}
		return make([]byte, n)
	}
	sizes := []int{0, 1, 63, 64, 127, 128, 8191, 8192, 70_000, 1 << 20}
	for range 300 {
		r := delay.Outgoing{Key: bytesOf(sizes[rng.IntN(6)]), Value: bytesOf(sizes[rng.IntN(len(sizes))]), Timestamp: rng.Int64N(1 << 42)}
		for range rng.IntN(4) {
			r.Headers = append(r.Headers, delay.Header{Key: make([]byte, sizes[rng.IntN(5)]), Value: bytesOf(sizes[rng.IntN(6)])})
		}
		size, real := recordSize(&r), encodedSize(&r, rng.Int64N(1<<42), rng.IntN(20_000))
		require.GreaterOrEqual(t, size, real)
		require.LessOrEqual(t, size, real+RecordOverhead+2+2*len(r.Headers))
	}
}

// framed returns a request as franz-go sends it.
func framed(req *kmsg.ProduceRequest) []byte {
	return kmsg.NewRequestFormatter(kmsg.FormatterClientID("test")).AppendRequest(nil, req, 77)
}

// randomField has a length around the limits of a varint's widths, or is null.
func randomField(rng *rand.Rand) []byte {
	sizes := []int{-1, 0, 1, 7, 63, 64, 65, 200}
	if rng.IntN(50) == 0 {
		sizes = []int{8191, 8192, 70_000}
	}
	n := sizes[rng.IntN(len(sizes))]
	if n < 0 {
		return nil
	}
	field := make([]byte, n)
	symbols := 1 + rng.IntN(256)
	for i := range field {
		field[i] = byte(rng.IntN(symbols))
	}
	return field
}

// randomAttempt returns a batch, and what franz-go makes of its records, without compression, size and checksum.
func randomAttempt(rng *rand.Rand, p *partitionState) (attempt, kmsg.RecordBatch) {
	b := newBatch(p, testTime)
	b.stampMS = testTime.UnixMilli()
	a := attempt{batch: b, id: identity{id: rng.Int64(), epoch: int16(rng.IntN(1 << 15)), transactional: rng.IntN(2) == 0}, seq: rng.Int32()}
	want := kmsg.RecordBatch{Magic: 2, ProducerID: a.id.id, ProducerEpoch: a.id.epoch, FirstSequence: a.seq}
	if a.id.transactional {
		want.Attributes = 0x10
	}
	want.NumRecords = []int32{1, 2, 5, 70}[rng.IntN(4)]
	for i := range want.NumRecords {
		r := delay.Outgoing{Key: randomField(rng), Value: randomField(rng)}
		ms := []int64{1, maxTimestamp, b.stampMS - 100 + rng.Int64N(200)}[rng.IntN(3)]
		r.Timestamp = ms
		if rng.IntN(3) == 0 {
			r.Timestamp = []int64{0, -1, maxTimestamp + 1, math.MaxInt64}[rng.IntN(4)]
			ms = b.stampMS
		}
		if i == 0 {
			want.FirstTimestamp = ms
		}
		want.MaxTimestamp = max(want.MaxTimestamp, ms)
		want.LastOffsetDelta = i
		rec := kmsg.Record{TimestampDelta64: ms - want.FirstTimestamp, OffsetDelta: i, Key: r.Key, Value: r.Value}
		for range []int{0, 0, 0, 1, 1, 2, 3, 3, 5, 64}[rng.IntN(10)] {
			h := delay.Header{Key: randomField(rng), Value: randomField(rng)}
			r.Headers = append(r.Headers, h)
			rec.Headers = append(rec.Headers, kmsg.Header{Key: string(h.Key), Value: h.Value})
		}
		rec.Length = int32(len(rec.AppendTo(nil)) - 1)
		want.Records = rec.AppendTo(want.Records)
		b.add(&r, recordSize(&r), 0)
	}
	return a, want
}

// sealed encodes a batch with its size and checksum.
func sealed(b kmsg.RecordBatch) []byte {
	raw := b.AppendTo(nil)
	b.Length = int32(len(raw) - 12)
	b.CRC = int32(crc32.Checksum(raw[21:], crc32.MakeTable(crc32.Castagnoli)))
	return b.AppendTo(nil)
}

// Compressed bytes differ between clients, so franz-go's request gets ours, after it has decompressed them.
func TestRequestsHaveSameBytesAsFranzGo(t *testing.T) {
	names := slices.Sorted(maps.Keys(codecs))
	topics := []string{"a", strings.Repeat("b", 126), strings.Repeat("c", 127), strings.Repeat("d", maxTopicName)}
	const versions = 7
	seeds := uint64(len(names)) * versions // every codec with every version
	if !testing.Short() {
		seeds *= 4
	}
	for seed := range seeds {
		rng := rand.New(rand.NewPCG(seed, 3))
		name := names[seed%uint64(len(names))]
		want := &kmsg.ProduceRequest{Version: 3 + int16(seed%versions), Acks: -1, TimeoutMillis: rng.Int32()}
		if rng.IntN(2) == 0 {
			want.TransactionID = new("transaction")
		}
		empty := framed(want)
		var parts []attempt
		var batches []kmsg.RecordBatch
		for _, i := range rng.Perm(1 + rng.IntN(5)) {
			a, b := randomAttempt(rng, &partitionState{topic: &topicState{name: topics[rng.IntN(len(topics))]}, index: int32(i * 1000)})
			a.batch.fallback = []int{0, 0, 0, 0, 0, 0, 1, 2}[rng.IntN(8)]
			configured := map[string]int16{"gzip": 1, "snappy": 2, "lz4": 3, "zstd": 4}[name]
			b.Attributes |= []int16{configured, 1, 4}[a.batch.fallback]
			parts = append(parts, a)
			batches = append(batches, b)
		}
		before := slices.Clone(parts)

		got := encodeRequest(empty, parts, codecs[name])

		require.True(t, slices.Equal(before, parts), "seed %d: the event loop reads the parts too", seed)
		sent := decodeBatches(t, got, want.Version)
		for _, topic := range topics {
			var partitions []kmsg.ProduceRequestTopicPartition
			for i, a := range parts {
				if a.topic() != topic {
					continue
				}
				b := batches[i]
				ours := sent[a.batch.part.index].Records
				plain, err := kgo.DefaultDecompressor().Decompress(ours, kgo.CompressionCodecType(b.Attributes&7))
				require.NoError(t, err, "seed %d", seed)
				require.True(t, bytes.Equal(b.Records, plain), "seed %d: the records differ", seed)
				b.Records = ours
				partitions = append(partitions, kmsg.ProduceRequestTopicPartition{Partition: a.batch.part.index, Records: sealed(b)})
			}
			if partitions != nil {
				want.Topics = append(want.Topics, kmsg.ProduceRequestTopic{Topic: topic, Partitions: partitions})
			}
		}
		require.True(t, bytes.Equal(framed(want), got), "seed %d: the requests differ", seed)
		releaseBuffer(got) // The next request overwrites these bytes.
	}
}

// decodeBatches returns a request's batches by partition.
func decodeBatches(t *testing.T, request []byte, version int16) map[int32]kmsg.RecordBatch {
	t.Helper()
	req := kmsg.ProduceRequest{Version: version}
	body := request[14+binary.BigEndian.Uint16(request[12:]):]
	if req.IsFlexible() {
		body = body[1:]
	}
	require.NoError(t, req.ReadFrom(body))
	batches := map[int32]kmsg.RecordBatch{}
	for _, topic := range req.Topics {
		for _, p := range topic.Partitions {
			var b kmsg.RecordBatch
			require.NoError(t, b.ReadFrom(p.Records))
			batches[p.Partition] = b
		}
	}
	return batches
}

// oneBatch returns the parts of a request with n records of the given size.
func oneBatch(n, size int) []attempt {
	b := newBatch(&partitionState{topic: &topicState{name: "orders"}}, testTime)
	r := delay.Outgoing{Key: []byte("k"), Value: make([]byte, size), Headers: []delay.Header{{Key: []byte("h")}}}
	for range n {
		b.add(&r, recordSize(&r), 0)
	}
	return []attempt{{batch: b}}
}

func TestEncodingAllocatesLessThanAByteForEachRecord(t *testing.T) {
	const records, runs = 3000, 20
	parts := oneBatch(records, 200)
	empty := framed(&kmsg.ProduceRequest{Version: flexibleVersion})
	// Other goroutines allocate too, and the first runs grow the buffers.
	least := uint64(math.MaxUint64)
	for range runs {
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		releaseBuffer(encodeRequest(empty, parts, codec{}))
		runtime.ReadMemStats(&after)
		least = min(least, after.TotalAlloc-before.TotalAlloc)
	}
	require.Less(t, least, uint64(records))
}

func TestFewSmallBuffersAreKeptAfterManyLargeRequests(t *testing.T) {
	empty := framed(&kmsg.ProduceRequest{Version: flexibleVersion})
	requests := [][]byte{encodeRequest(empty, oneBatch(1, 8<<20), codec{})}
	for range 10 {
		requests = append(requests, encodeRequest(empty, oneBatch(1, 1_000_000), codec{}))
	}
	for _, r := range requests {
		releaseBuffer(r)
	}
	kept := 0
	for range requests {
		kept += cap(takeBuffer(0))
	}
	require.LessOrEqual(t, kept, 6<<20)
}

func TestSequencesWrapToZero(t *testing.T) {
	require.Equal(t, int32(5), nextSequence(0, 5))
	require.Equal(t, int32(math.MaxInt32), nextSequence(math.MaxInt32-3, 3))
	require.Equal(t, int32(0), nextSequence(math.MaxInt32-3, 4))
	require.Equal(t, int32(2), nextSequence(math.MaxInt32, 3))
}

func TestResentBatchKeepsItsProducerIDAndSequenceNumber(t *testing.T) {
	p := &partitionState{topic: &topicState{limit: 1 << 20}, next: math.MaxInt32 - 1}
	first := identity{id: 1, generation: 1}
	b := newBatch(p, testTime)
	for range 4 {
		b.add(&delay.Outgoing{}, 10, 0)
	}
	p.sequence(b, first)
	require.Equal(t, first, b.id)
	require.Equal(t, int32(math.MaxInt32-1), b.seq)
	require.Equal(t, int32(2), p.next)
	p.sequence(b, identity{id: 2, generation: 2})
	require.Equal(t, first, b.id, "a resend has the same number")
	p.window = append(p.window, b)
	(&sequencer{loopEnv: &loopEnv{}}).rewindSequence(p)
	require.Equal(t, int32(math.MaxInt32-1), p.next)
	require.False(t, b.sequenced)
	require.Equal(t, []*batch{b}, p.queue)
}

func TestProducerEpochIsNotBumpedPastMaxInt16(t *testing.T) {
	i := identity{id: 9, epoch: math.MaxInt16 - 1, generation: 3}
	next, ok := i.next()
	require.True(t, ok)
	require.Equal(t, identity{id: 9, epoch: math.MaxInt16, generation: 4}, next)
	_, ok = next.next()
	require.False(t, ok)
	_, ok = identity{}.next()
	require.False(t, ok)
}
