package diskcache

import (
	"encoding/binary"
	"slices"

	"delay-scheduler/delay"
)

// A stored record is:
//
//	size       4 bytes, including these
//	offset     8 bytes
//	timestamp  8 bytes
//	flag       1 byte: 1 for LogAppendTime
//	fields     the key, the value, and each header's key and value: 4 bytes of length plus 1 (0 for null), and the bytes
//
// It is not a delay.Message, which replaces a copy's timestamp and so cannot be judged again. Only blocks that this process has
// written pass authentication, so decoding checks nothing.
const (
	lengthBytes = 4
	offsetAt    = lengthBytes
	timestampAt = offsetAt + 8
	flagAt      = timestampAt + 8
	fieldsAt    = flagAt + 1
)

var byteOrder = binary.LittleEndian

func storedSize(rec *delay.Record) int {
	n := fieldsAt + 2*lengthBytes + len(rec.Key) + len(rec.Value)
	for i := range rec.Headers {
		n += 2*lengthBytes + len(rec.Headers[i].Key) + len(rec.Headers[i].Value)
	}
	return n
}

func appendRecord(b []byte, rec *delay.Record) []byte {
	var flag byte
	if rec.AppendTime {
		flag = 1
	}
	b = byteOrder.AppendUint32(b, uint32(storedSize(rec)))
	b = byteOrder.AppendUint64(b, uint64(rec.Offset))
	b = byteOrder.AppendUint64(b, uint64(rec.Timestamp))
	b = append(b, flag)
	b = appendField(b, rec.Key)
	b = appendField(b, rec.Value)
	for _, h := range rec.Headers {
		b = appendField(b, h.Key)
		b = appendField(b, h.Value)
	}
	return b
}

func appendField(b, field []byte) []byte {
	if field == nil {
		return byteOrder.AppendUint32(b, 0)
	}
	b = byteOrder.AppendUint32(b, uint32(len(field))+1)
	return append(b, field...)
}

// firstRecord returns the stored record at the start of b.
func firstRecord(b []byte) []byte { return b[:byteOrder.Uint32(b)] }

func offsetOf(stored []byte) int64 { return int64(byteOrder.Uint64(stored[offsetAt:])) }

// decodeRecord returns a record without topic and partition. It shares memory with stored, and appends its headers to all.
func decodeRecord(stored []byte, all []delay.Header) (delay.Record, []delay.Header) {
	rest := stored[fieldsAt:]
	next := func() []byte {
		n := int(byteOrder.Uint32(rest)) - 1
		rest = rest[lengthBytes:]
		if n < 0 {
			return nil
		}
		field := rest[:n:n]
		rest = rest[n:]
		return field
	}
	rec := delay.Record{Offset: offsetOf(stored), Timestamp: int64(byteOrder.Uint64(stored[timestampAt:])), AppendTime: stored[flagAt] == 1}
	rec.Key = next()
	rec.Value = next()
	first := len(all)
	for len(rest) > 0 {
		key := next()
		all = append(all, delay.Header{Key: key, Value: next()})
	}
	if len(all) > first {
		rec.Headers = slices.Clip(all[first:])
	}
	return rec, all
}
