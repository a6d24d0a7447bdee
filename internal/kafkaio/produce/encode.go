package produce

import (
	"encoding/binary"
	"hash/crc32"
	"math/bits"
	"slices"
	"strings"

	"delay-scheduler/delay"
)

const (
	batchOverhead = 61
	// RecordOverhead is the most bytes that a record needs for its length, attributes, timestamp delta, offset delta and header
	// count.
	RecordOverhead = 5 + 1 + 10 + 3 + 3
	// maxTimestamp is the largest timestamp, in Unix milliseconds, that clients can hold as nanoseconds.
	maxTimestamp = 1<<63/1_000_000 - 1
	// flexibleVersion is the first Produce version with compact lengths and tagged fields (KIP-482).
	flexibleVersion = 9
	// maxSpareBuffer is the capacity of the largest buffer that is reused. Only a request of one large record needs more.
	maxSpareBuffer = requestBytes * 3 / 2
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// spareBuffers serves all connections of the process, which need a buffer only while they write. A sync.Pool would keep one for each CPU.
var spareBuffers = make(chan []byte, 4)

// takeBuffer returns an empty buffer with room for size bytes.
func takeBuffer(size int) []byte {
	var spare []byte
	if size <= maxSpareBuffer {
		select {
		case spare = <-spareBuffers:
		default:
		}
	}
	return slices.Grow(spare, size)
}

func releaseBuffer(b []byte) {
	if cap(b) <= maxSpareBuffer {
		select {
		case spareBuffers <- b[:0]:
		default:
		}
	}
}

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

// requestEncoder appends the parts of one produce request to a buffer.
type requestEncoder struct {
	buf      []byte
	flexible bool
	codec    codec
}

// encodeRequest returns a copy of empty, an encoded produce request without topics, to which it has added the batches. The
// result is from takeBuffer. It must not modify parts or their batches, which the event loop and other connections read too.
func encodeRequest(empty []byte, parts []attempt, c codec) []byte {
	const versionAt = 4 + 2 // after the size and the API key
	size := len(empty)
	for i := range parts {
		size += parts[i].batch.requestShare()
	}
	e := requestEncoder{buf: takeBuffer(size), flexible: binary.BigEndian.Uint16(empty[versionAt:]) >= flexibleVersion, codec: c}
	tail := 4 // the number of topics
	if e.flexible {
		tail = 2 // the numbers of topics and of tagged fields
	}
	e.buf = append(e.buf, empty[:len(empty)-tail]...)
	topics := groupByTopic(parts)
	e.count(len(topics))
	for _, batches := range topics {
		e.topic(batches)
	}
	e.endStruct()
	putSize(e.buf)
	return e.buf
}

func (a *attempt) topic() string { return a.batch.part.topic.name }

func groupByTopic(parts []attempt) (topics [][]attempt) {
	parts = slices.Clone(parts)
	slices.SortStableFunc(parts, func(a, b attempt) int { return strings.Compare(a.topic(), b.topic()) })
	from := 0
	for i := range parts {
		if i+1 == len(parts) || parts[i+1].topic() != parts[i].topic() {
			topics = append(topics, parts[from:i+1])
			from = i + 1
		}
	}
	return topics
}

func (e *requestEncoder) topic(batches []attempt) {
	name := batches[0].topic()
	if e.flexible {
		e.count(len(name))
	} else {
		e.buf = binary.BigEndian.AppendUint16(e.buf, uint16(len(name)))
	}
	e.buf = append(e.buf, name...)
	e.count(len(batches))
	for i := range batches {
		e.buf = binary.BigEndian.AppendUint32(e.buf, uint32(batches[i].batch.part.index))
		from := len(e.buf)
		e.batch(&batches[i])
		// The batch's size precedes it, but the width of a compact size is known only now.
		var size [binary.MaxVarintLen32]byte
		e.buf = slices.Insert(e.buf, from, e.appendCount(size[:0], len(e.buf)-from)...)
		e.endStruct()
	}
	e.endStruct()
}

func (e *requestEncoder) count(n int) { e.buf = e.appendCount(e.buf, n) }

func (e *requestEncoder) appendCount(dst []byte, n int) []byte {
	if e.flexible {
		return binary.AppendUvarint(dst, uint64(n)+1)
	}
	return binary.BigEndian.AppendUint32(dst, uint32(n))
}

func (e *requestEncoder) endStruct() {
	if e.flexible {
		e.buf = append(e.buf, 0) // no tagged fields
	}
}

// batch appends a record batch of format 2 (KIP-98).
func (e *requestEncoder) batch(a *attempt) {
	const (
		sizeAt, magicAt, checksumAt, attributesAt = 8, 16, 17, 21
		transactionalBit                          = 0x10
	)
	b := a.batch
	c := e.codec
	if b.fallback > 0 {
		c = fallbackCodecs[b.fallback-1]
	}
	attributes := uint16(c.id)
	if a.id.transactional {
		attributes |= transactionalBit
	}
	buf := append(e.buf, make([]byte, attributesAt)...)
	buf = binary.BigEndian.AppendUint16(buf, attributes)
	buf = binary.BigEndian.AppendUint32(buf, uint32(len(b.records)-1)) // the last offset delta
	buf = binary.BigEndian.AppendUint64(buf, uint64(b.timestamp(0)))
	buf = binary.BigEndian.AppendUint64(buf, uint64(b.latestTimestamp()))
	buf = binary.BigEndian.AppendUint64(buf, uint64(a.id.id))
	buf = binary.BigEndian.AppendUint16(buf, uint16(a.id.epoch))
	buf = binary.BigEndian.AppendUint32(buf, uint32(a.seq))
	buf = binary.BigEndian.AppendUint32(buf, uint32(len(b.records)))
	if c.compress == nil {
		buf = b.appendRecords(buf)
	} else {
		plain := b.appendRecords(takeBuffer(b.bytes))
		buf = append(buf, c.compress(buf[len(buf):], plain)...)
		releaseBuffer(plain)
	}
	encoded := buf[len(e.buf):]
	putSize(encoded[sizeAt:])
	encoded[magicAt] = 2
	binary.BigEndian.PutUint32(encoded[checksumAt:], crc32.Checksum(encoded[attributesAt:], castagnoli))
	e.buf = buf
}

// putSize sets b's first four bytes to the number of bytes that follow them.
func putSize(b []byte) { binary.BigEndian.PutUint32(b, uint32(len(b)-4)) }

func (b *batch) appendRecords(buf []byte) []byte {
	first := b.timestamp(0)
	for i := range b.records {
		r := &b.records[i]
		delta := b.timestamp(i) - first
		size := 1 + varintSize(delta) + varintSize(int64(i)) + fieldSize(r.Key) + fieldSize(r.Value) + varintSize(int64(len(r.Headers)))
		for j := range r.Headers {
			size += fieldSize(r.Headers[j].Key) + fieldSize(r.Headers[j].Value)
		}
		buf = binary.AppendVarint(buf, int64(size))
		buf = append(buf, 0) // attributes
		buf = binary.AppendVarint(buf, delta)
		buf = binary.AppendVarint(buf, int64(i))
		buf = appendNullable(buf, r.Key)
		buf = appendNullable(buf, r.Value)
		buf = binary.AppendVarint(buf, int64(len(r.Headers)))
		for j := range r.Headers {
			buf = appendField(buf, r.Headers[j].Key) // Kafka rejects a null header key.
			buf = appendNullable(buf, r.Headers[j].Value)
		}
	}
	return buf
}

func appendNullable(buf, field []byte) []byte {
	if field == nil {
		return binary.AppendVarint(buf, -1)
	}
	return appendField(buf, field)
}

func appendField(buf, field []byte) []byte {
	return append(binary.AppendVarint(buf, int64(len(field))), field...)
}

// fieldSize also holds for null, because -1 takes one byte, as 0 does.
func fieldSize(field []byte) int { return varintSize(int64(len(field))) + len(field) }

func varintSize(v int64) int {
	zigzag := uint64(v<<1 ^ v>>63)
	return (bits.Len64(zigzag|1) + 6) / 7
}

// timestamp returns record i's own timestamp if it has a valid one, and otherwise the batch's send time.
func (b *batch) timestamp(i int) int64 {
	if ms := b.records[i].Timestamp; ms > 0 && ms <= maxTimestamp {
		return ms
	}
	return b.stampMS
}

func (b *batch) latestTimestamp() int64 {
	latest := b.timestamp(0)
	for i := range b.records {
		latest = max(latest, b.timestamp(i))
	}
	return latest
}
