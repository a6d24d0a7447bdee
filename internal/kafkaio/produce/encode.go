package produce

import (
	"errors"
	"fmt"
	"math/bits"
	"sync"
	"time"

	"github.com/IBM/sarama"

	"delay-scheduler/delay"
)

const (
	batchOverhead = 61
	// RecordOverhead is the most bytes that a record needs for its length, attributes, timestamp delta, offset delta and header
	// count.
	RecordOverhead = 5 + 1 + 10 + 3 + 3
	// maxTimestamp is the largest timestamp, in Unix milliseconds, that sarama can encode.
	maxTimestamp = 1<<63/1_000_000 - 1
)

// recordSize returns an upper bound of a record's encoded size.
func recordSize(r *delay.Outgoing) int {
	n := RecordOverhead + varBytes(r.Key) + varBytes(r.Value)
	for i := range r.Headers {
		n += varBytes(r.Headers[i].Key) + varBytes(r.Headers[i].Value)
	}
	return n
}

func varBytes(b []byte) int {
	return len(b) + (bits.Len(uint(len(b)))+7)/7 + 1
}

// recordSlab is a reusable buffer for the sarama.Record structs of one request. It is released once the request is encoded.
type recordSlab struct {
	records []sarama.Record
	refs    []*sarama.Record
	headers []*sarama.RecordHeader
}

var recordSlabs = sync.Pool{New: func() any { return new(recordSlab) }}

// grow makes room for the given numbers of records and headers. Batches that were built from this buffer become invalid.
func (s *recordSlab) grow(records, headers int) {
	if cap(s.records) < records {
		s.records = make([]sarama.Record, 0, records)
		s.refs = make([]*sarama.Record, 0, records)
	}
	if cap(s.headers) < headers {
		s.headers = make([]*sarama.RecordHeader, 0, headers)
	}
}

func (s *recordSlab) release() {
	clear(s.records)
	clear(s.headers)
	s.records = s.records[:0]
	s.refs = s.refs[:0]
	s.headers = s.headers[:0]
	recordSlabs.Put(s)
}

// build converts the batch of a send attempt to a sarama.RecordBatch.
// It must not modify the original, which another connection may be encoding too.
func (s *recordSlab) build(a *attempt, codec sarama.CompressionCodec) *sarama.RecordBatch {
	b := a.batch
	first := b.timestamp(0)
	latest := first
	from := len(s.refs)
	for i := range b.records {
		out := &b.records[i]
		ms := b.timestamp(i)
		latest = max(latest, ms)
		s.records = append(s.records, sarama.Record{
			Headers:        s.headersOf(out),
			TimestampDelta: time.Duration(ms-first) * time.Millisecond,
			OffsetDelta:    int64(i),
			Key:            out.Key,
			Value:          out.Value,
		})
		s.refs = append(s.refs, &s.records[len(s.records)-1])
	}
	return &sarama.RecordBatch{
		Version:          2,
		Codec:            codec,
		CompressionLevel: sarama.CompressionLevelDefault,
		FirstTimestamp:   time.UnixMilli(first),
		MaxTimestamp:     time.UnixMilli(latest),
		LastOffsetDelta:  int32(len(b.records) - 1),
		ProducerID:       a.id.id,
		ProducerEpoch:    a.id.epoch,
		FirstSequence:    a.seq,
		IsTransactional:  a.id.transactional,
		Records:          s.refs[from:len(s.refs):len(s.refs)],
	}
}

func (s *recordSlab) headersOf(out *delay.Outgoing) []*sarama.RecordHeader {
	from := len(s.headers)
	for i := range out.Headers {
		s.headers = append(s.headers, (*sarama.RecordHeader)(&out.Headers[i]))
	}
	return s.headers[from:len(s.headers):len(s.headers)]
}

// timestamp returns record i's own timestamp if it has a valid one, and otherwise the batch's send time.
func (b *batch) timestamp(i int) int64 {
	if ms := b.records[i].Timestamp; ms > 0 && ms <= maxTimestamp {
		return ms
	}
	return b.stampMS
}

// fallbackCodec is a compression codec with which to retry a record that the target topic rejected as too large.
// Brokers limit the compressed size, so the source topic may have accepted the record only because it was compressed.
type fallbackCodec struct {
	codec sarama.CompressionCodec
	level int
}

// fallbackCodecs are tried in order: first gzip, which every client can read, then zstd, which also finds repetitions that are
// more than 32 KiB apart. The levels compress at least as well as other clients' defaults.
var fallbackCodecs = [...]fallbackCodec{
	{sarama.CompressionGZIP, 8},
	{sarama.CompressionZSTD, 7},
}

// applyFallback overrides the configured compression if the batch is being retried with another codec because it was too large.
func (b *batch) applyFallback(out *sarama.RecordBatch) *sarama.RecordBatch {
	if b.fallback > 0 {
		c := fallbackCodecs[b.fallback-1]
		out.Codec = c.codec
		out.CompressionLevel = c.level
	}
	return out
}

// fallbackError turns an unsupported-codec error back into a size error, if the codec was tried only to shrink a too-large record.
// The codec error would otherwise count as a configuration error and block the partition for good.
func (b *batch) fallbackError(err error) error {
	if b.fallback > 0 && (errors.Is(err, sarama.ErrUnsupportedCompressionType) || errors.Is(err, sarama.ErrUnsupportedForMessageFormat)) {
		return fmt.Errorf("%w (and the broker does not accept %v)", sarama.ErrMessageSizeTooLarge, fallbackCodecs[b.fallback-1].codec)
	}
	return err
}
