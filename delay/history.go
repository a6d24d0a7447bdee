package delay

import (
	"encoding/binary"
	"slices"

	"delay-scheduler/delay/internal/dialect"
)

// history wraps a record's failure headers (dialect.History) with methods that parse their values.
type history struct{ dialect.History }

func (h *history) read(headers []Header) { h.readAs(headers, new(numbers)) }

// readAs collects a record's failure headers into h. The original reading (see Parser.Released) skips Kafka Streams headers. In
// the current reading, such a header sets n.Reread.
func (h *history) readAs(headers []Header, n *numbers) {
	*h = history{}
	for i := range headers {
		t := dialect.Lookup(headers[i].Key)
		if t == nil || n.released && t.Dialect == dialect.KafkaStreams || headers[i].Value == nil && !n.keepsNulls {
			continue
		}
		n.Reread = n.Reread || t.Dialect == dialect.KafkaStreams
		h.Add(t, headers[i].Value)
	}
}

func (h *history) add(header *Header) {
	if t := dialect.Lookup(header.Key); t != nil && header.Value != nil {
		h.Add(t, header.Value)
	}
}

// dropOwnError clears the error class and message if the class is a dead-letter reason, such as EXPIRED. Such a
// class comes from an earlier dead-lettering by the scheduler, not from a consumer's error.
func (h *history) dropOwnError() {
	t := h.Get(dialect.ErrorClass)
	if t != nil && slices.Contains(reasons[:], Reason(t.Bytes)) {
		h.Values[dialect.ErrorClass] = dialect.Value{}
		h.Values[dialect.ErrorMessage] = dialect.Value{}
	}
}

// countOf parses a header that holds a count, partition or offset. A number too large for int64 is not refused:
// the integerKind result is then overflow.
func countOf(t *dialect.Value) (int64, integerKind, *Refusal) {
	return countAs(t, &numbers{order: eitherOrder})
}

func countAs(t *dialect.Value, as *numbers) (int64, integerKind, *Refusal) {
	if t.Spec.Encoding == dialect.Decimal {
		return as.count(t.Spec.Name, t.Bytes)
	}
	n, kind := readBigEndian(t.Bytes)
	if kind == unreadable {
		return 0, kind, notBigEndian(t)
	}
	return n, kind, checkCount(t.Spec.Name, n)
}

// numberOf returns a header's number, or -1 if it is missing or unreadable. A retry counter is converted to a count of failures.
func numberOf(t *dialect.Value) int64 {
	if t == nil || t.Spec.Encoding == dialect.Text {
		return -1
	}
	n, kind, ref := countOf(t)
	if ref != nil || kind != whole {
		return -1
	}
	return max(n-t.Spec.Bias, 0)
}

// originNumbers returns the original partition and offset, each -1 if it is missing or unreadable.
//
// Hand-written consumers put text into the headers that Spring fills with binary. Spring's values are never printable: that would
// take a partition above 500 million. A shorter binary value can look like digits, so the two are text only together.
func (h *history) originNumbers() (partition, offset int64) {
	p := h.Origin(dialect.OriginPartition)
	o := h.Origin(dialect.OriginOffset)
	isBinary := func(t *dialect.Value) bool { return t != nil && !printable(t.Bytes) }
	if isBinary(p) || isBinary(o) {
		return numberOf(p), numberOf(o)
	}
	return decimalOf(p), decimalOf(o)
}

// decimalOf is like numberOf, but reads the header like the scheduler's own, whatever its framework's encoding.
func decimalOf(t *dialect.Value) int64 {
	if t == nil {
		return -1
	}
	n, kind := readInteger(t.Bytes)
	if kind != whole || n < 0 {
		return -1
	}
	return n
}

// timeOf parses a header that holds a time, to epoch ms. A number too large for int64 is not refused:
// the integerKind result is then overflow.
func timeOf(t *dialect.Value) (int64, integerKind, *Refusal) {
	return timeAs(t, &numbers{order: eitherOrder})
}

func timeAs(t *dialect.Value, as *numbers) (int64, integerKind, *Refusal) {
	if t.Spec.Encoding == dialect.Decimal {
		return as.time(t.Spec.Name, t.Bytes)
	}
	n, kind := readBigEndian(t.Bytes)
	if kind == unreadable {
		return 0, kind, notBigEndian(t)
	}
	return n, kind, checkTime(t.Spec.Name, n, kind)
}

func notBigEndian(t *dialect.Value) *Refusal {
	return malformed(t.Spec.Name + " " + show(t.Bytes) + " is no big-endian integer of 1 to 8 bytes")
}

// readBigEndian parses an integer written by Java's ByteBuffer or BigInteger. A single byte is
// unsigned, as in the attempts header of older Spring Kafka versions.
func readBigEndian(v []byte) (int64, integerKind) {
	switch n := len(v); {
	case n == 0 || n > 8:
		return 0, unreadable
	case n == 1:
		return int64(v[0]), whole
	default:
		var b [8]byte
		copy(b[8-n:], v)
		free := 64 - 8*n
		return int64(binary.BigEndian.Uint64(b[:])) << free >> free, whole
	}
}

// checkBare refuses a retry that has no failure headers, neither the scheduler's nor another framework's. It also
// refuses a dead letter from a Kafka share group. The broker writes those without the failed record's own headers,
// so the retry count would be lost at every failure.
func checkBare(h *dialect.History) *Refusal {
	switch {
	case !h.Foreign:
		return malformedHere("the record carries none of our headers and the source does not accept bare records (retry.accept_bare)")
	case h.Values[dialect.OriginTopic].Spec != nil && h.Values[dialect.OriginTopic].Spec.Dialect == dialect.ShareGroup:
		return malformedHere("the dead letter of a share group has none of the record's headers, so its retries are not counted, " +
			"and the source does not accept bare records (retry.accept_bare)")
	}
	return nil
}

// checkPayload refuses a dead letter from a Kafka share group if it has the failed record's position but no
// payload. Forwarding it would deliver an empty record in place of the failed one.
func checkPayload(h *dialect.History, rec *Record) *Refusal {
	if t := h.Values[dialect.OriginTopic].Spec; rec.Key != nil || rec.Value != nil || t == nil || t.Dialect != dialect.ShareGroup {
		return nil
	}
	return malformedHere("the dead letter of a share group has neither key nor value, since its group is not configured " +
		"to copy them (errors.deadletterqueue.copy.record.enable)")
}
