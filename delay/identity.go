package delay

import (
	"strconv"

	"delay-scheduler/delay/internal/dialect"
)

// Identity returns a record's delay-id: topic/partition/offset/timestamp. The timestamp keeps ids
// unique when a topic is deleted and recreated.
func Identity(topic string, partition int32, offset, timestamp int64) string {
	return string(appendIdentity(make([]byte, 0, len(topic)+56), topic, partition, offset, timestamp))
}

func appendIdentity(b []byte, topic string, partition int32, offset, timestamp int64) []byte {
	b = append(appendPosition(b, topic, partition, offset), '/')
	return strconv.AppendInt(b, timestamp, 10)
}

func appendPosition(b []byte, topic string, partition int32, offset int64) []byte {
	b = append(append(b, topic...), '/')
	b = append(strconv.AppendInt(b, int64(partition), 10), '/')
	return strconv.AppendInt(b, offset, 10)
}

// RetryIdentity returns a hash that seeds a record's retry jitter. It hashes the original topic, partition
// and offset from the headers, so all attempts get the same result. Without those headers it hashes the
// record's own position. Different records may get the same result.
func RetryIdentity(rec *Record) uint64 { return retryIdentity(rec, new(numbers)) }

// RetryIdentity returns the hash that seeds a record's retry jitter, as the package-level RetryIdentity
// does. The original reading (see Parser.Released) does not hash the headers that it ignores.
func (p *Parser) RetryIdentity(rec *Record) uint64 {
	return retryIdentity(rec, &numbers{released: p.numbers.released, keepsNulls: p.KeepsNulls(rec)})
}

func retryIdentity(rec *Record, as *numbers) uint64 {
	var topic, partition, offset []byte
	for i := range rec.Headers {
		h := &rec.Headers[i]
		if h.Value == nil && !as.keepsNulls {
			continue
		}
		switch string(h.Key) {
		case HeaderOriginalTopic:
			topic = h.Value
		case HeaderOriginalPartition:
			partition = h.Value
		case HeaderOriginalOffset:
			offset = h.Value
		case HeaderInitialOffset:
			if offset == nil {
				offset = h.Value
			}
		}
	}
	h := hash64(fnvOffset)
	if len(offset) > 0 {
		return uint64(h.bytes(topic).bytes(partition).bytes(offset))
	}
	var past history
	past.readAs(rec.Headers, as)
	originPartition := past.Origin(dialect.OriginPartition)
	originOffset := past.Origin(dialect.OriginOffset)
	if originPartition != nil && originOffset != nil && len(originOffset.Bytes) > 0 {
		return uint64(h.bytes(past.Get(dialect.OriginTopic).Bytes).bytes(originPartition.Bytes).bytes(originOffset.Bytes))
	}
	// No header gives the original offset, so hash the record's own offset to give each record a different retry jitter.
	first := rec.Offset
	if c, ok := copyIn(rec); ok {
		first = c.First
	}
	return uint64(h.text(rec.Topic).number(int64(rec.Partition)).number(first))
}

// hash64 is FNV-1a with a separator after each part.
type hash64 uint64

const (
	fnvOffset = 14695981039346656037
	fnvPrime  = 1099511628211
)

func (h hash64) bytes(b []byte) hash64 {
	for _, c := range b {
		h = (h ^ hash64(c)) * fnvPrime
	}
	return h * fnvPrime
}

func (h hash64) text(s string) hash64 {
	for i := range len(s) {
		h = (h ^ hash64(s[i])) * fnvPrime
	}
	return h * fnvPrime
}

func (h hash64) number(n int64) hash64 {
	var b [20]byte
	return h.bytes(strconv.AppendInt(b[:0], n, 10))
}
