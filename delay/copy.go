package delay

import (
	"bytes"
	"encoding/base64"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"hash/crc32"
	"math"
	"slices"
	"strconv"
)

// HeaderDelayCarry is the last header of a copy: a pending record that was appended to its source again, to
// outlive the topic's retention or to change its due time. On a dead letter the header is renamed HeaderDLQCarry.
const (
	HeaderDelayCarry = "delay-carry"
	HeaderDLQCarry   = "dlq-carry"
)

// The parts of a delay-carry header's value, which looks like this:
//
//	v1 id=zGKfYg0eQ0a5cUq3l9bNvw partition=3 of=950 first=17 CreateTime=1790000000000 crc=5d1c08be
const (
	carryVersion    = "v1"
	carryID         = " id="
	carryPartition  = " partition="
	carryOf         = " of="
	carryFirst      = " first="
	carryCreateTime = " CreateTime="
	carryAppendTime = " LogAppendTime="
	carryCRC        = " crc="
	maxCarry        = 160

	// heldMark is added to the partition number in the delay-carry header of a copy that waits for an operator (Copy.Held).
	heldMark = 1_000_000_000

	// carrySkew is how far, in ms, an original's timestamp may be ahead of its copy's before the copy is suspected of forgery.
	carrySkew = 60_000
)

var (
	keyDelayCarry = []byte(HeaderDelayCarry)
	castagnoli    = crc32.MakeTable(crc32.Castagnoli)
	topicIDText   = base64.RawURLEncoding.Strict()

	errCarryNotLast  = errors.New("it is not the last header")
	errCarryVersion  = errors.New("its version is unknown")
	errCarryFormat   = errors.New("its value is unreadable")
	errCarryChecksum = errors.New("its checksum does not match the key, value and headers")
	errCarryCommand  = errors.New("a cancel or a control record cannot be a copy")
)

// Copy is the parsed delay-carry header, which links a copy of a pending record to its original.
type Copy struct {
	// TopicID and Partition identify the topic and partition that the copy was written to.
	TopicID   [16]byte
	Partition int32
	// Of is the offset of the record that was copied: the producer's record, or an earlier copy.
	Of int64
	// First and Timestamp are the offset and timestamp of the record that the producer wrote. AppendTime
	// is set if that timestamp is a LogAppendTime.
	First, Timestamp int64
	AppendTime       bool
	// Held is set if the original may already have been delivered, and was waiting for an operator to send or
	// drop it. The copy must then wait for the operator too.
	Held bool
}

// For reports whether the copy was written to the given topic and partition. If either topic id is zero, as on
// brokers too old for topic ids, only the partitions are compared.
func (c Copy) For(topicID [16]byte, partition int32) bool {
	return c.Partition == partition && (c.TopicID == topicID || c.TopicID == [16]byte{} || topicID == [16]byte{})
}

// CopyOf returns a copy of rec with a delay-carry header, to append to rec.Partition. The copy shares no memory with
// rec. If rec has an invalid delay-carry header, the copy keeps that too, and so is dead-lettered just as rec would be.
func CopyOf(rec *Record, topicID [16]byte) Outgoing { return copyOf(rec, topicID, false) }

// HeldCopyOf is like CopyOf, but marks the copy as waiting for an operator's decision (see Copy.Held).
func HeldCopyOf(rec *Record, topicID [16]byte) Outgoing { return copyOf(rec, topicID, true) }

func copyOf(rec *Record, topicID [16]byte, held bool) Outgoing {
	c := Copy{First: rec.Offset, Timestamp: max(rec.Timestamp, -1), AppendTime: rec.AppendTime}
	headers := rec.Headers
	if earlier, ok := copyIn(rec); ok {
		c = earlier
		headers = headers[:len(headers)-1]
	}
	c.TopicID = topicID
	c.Partition = rec.Partition
	c.Of = rec.Offset
	c.Held = held
	return c.record(rec, headers)
}

// record builds a copy of a pending record: rec's key and value, the given headers, and c as the delay-carry header.
func (c Copy) record(rec *Record, headers []Header) Outgoing {
	buf := make([]byte, 0, len(rec.Key)+len(rec.Value)+HeaderBytes(headers)+maxCarry)
	own := func(b []byte) []byte {
		if b == nil {
			return nil
		}
		buf = append(buf, b...)
		return slices.Clip(buf[len(buf)-len(b):])
	}
	out := Outgoing{Topic: rec.Topic, Key: own(rec.Key), Value: own(rec.Value), Headers: make([]Header, 0, len(headers)+1)}
	for _, h := range headers {
		out.Headers = append(out.Headers, Header{Key: own(h.Key), Value: own(h.Value)})
	}
	text := c.append(buf[len(buf):])
	sum := carryChecksum(text, rec, headers)
	text = hex.AppendEncode(append(text, carryCRC...), sum[:])
	out.Headers = append(out.Headers, Header{Key: keyDelayCarry, Value: text})
	return out
}

func (c Copy) append(b []byte) []byte {
	if c.Held {
		c.Partition += heldMark
	}
	b = topicIDText.AppendEncode(append(b, carryVersion+carryID...), c.TopicID[:])
	b = strconv.AppendInt(append(b, carryPartition...), int64(c.Partition), 10)
	b = strconv.AppendInt(append(b, carryOf...), c.Of, 10)
	b = strconv.AppendInt(append(b, carryFirst...), c.First, 10)
	kind := carryCreateTime
	if c.AppendTime {
		kind = carryAppendTime
	}
	return strconv.AppendInt(append(b, kind...), c.Timestamp, 10)
}

// ReadCopy parses and verifies the delay-carry header, which marks a pending record that was appended to
// its partition again. It succeeds exactly when EffectOf(rec).Copy is true. It does not check the topic and
// partition in the header, because they may differ after mirroring.
func ReadCopy(rec *Record) (Copy, error) {
	if !endsWithCarry(rec.Headers) {
		return Copy{}, errCarryNotLast
	}
	others := rec.Headers[:len(rec.Headers)-1]
	value := rec.Headers[len(rec.Headers)-1].Value
	c, text, sum, err := parseCarry(value)
	if err != nil {
		return Copy{}, err
	}
	if sum != carryChecksum(text, rec, others) {
		return Copy{}, errCarryChecksum
	}
	for i := range others {
		if h := &others[i]; h.Value != nil && (string(h.Key) == HeaderDelayCancel || string(h.Key) == HeaderDelayControl) {
			return Copy{}, errCarryCommand
		}
	}
	return c, nil
}

func endsWithCarry(headers []Header) bool {
	return len(headers) > 0 && string(headers[len(headers)-1].Key) == HeaderDelayCarry
}

// copyIn parses the delay-carry header, which marks a record as a copy. It returns false if the header is missing or invalid.
func copyIn(rec *Record) (Copy, bool) {
	if !endsWithCarry(rec.Headers) {
		return Copy{}, false
	}
	c, err := ReadCopy(rec)
	return c, err == nil
}

// firstOf reconstructs the record that the producer wrote. rec is a later copy of that record, and c is
// rec's delay-carry header.
func (c Copy) firstOf(rec *Record) Record {
	first := *rec
	first.Offset = c.First
	first.Timestamp = c.Timestamp
	first.AppendTime = c.AppendTime
	first.Headers = rec.Headers[:len(rec.Headers)-1]
	return first
}

// whyCarryIsRefused returns the dlq-detail for an invalid delay-carry header.
func whyCarryIsRefused(rec *Record) string {
	why := "the record has more than one"
	if _, err := ReadCopy(rec); err != nil {
		why = err.Error()
	}
	return HeaderDelayCarry + " is invalid: " + why + "; only the scheduler writes this header, so remove it from records that you produce"
}

// parseCarry parses a delay-carry value. It also returns the text before the checksum, and the
// checksum.
func parseCarry(value []byte) (c Copy, text []byte, sum [4]byte, err error) {
	rest, ok := bytes.CutPrefix(value, []byte(carryVersion))
	if !ok || len(rest) > 0 && rest[0] != ' ' {
		return c, nil, sum, errCarryVersion
	}
	r := carryReader{rest: rest, bad: len(value) > maxCarry}
	if id := r.field(carryID); len(id) != topicIDText.EncodedLen(len(c.TopicID)) {
		r.bad = true
	} else if n, err := topicIDText.Decode(c.TopicID[:], id); err != nil || n != len(c.TopicID) {
		r.bad = true
	}
	c.Partition = int32(r.number(carryPartition, 0, math.MaxInt32))
	c.Held = c.Partition >= heldMark
	if c.Held {
		c.Partition -= heldMark
	}
	// Limit the offsets to MaxInt64-1, so that adding 1 to them cannot overflow.
	c.Of = r.number(carryOf, 0, math.MaxInt64-1)
	c.First = r.number(carryFirst, 0, math.MaxInt64-1)
	kind := carryCreateTime
	c.AppendTime = bytes.HasPrefix(r.rest, []byte(carryAppendTime))
	if c.AppendTime {
		kind = carryAppendTime
	}
	c.Timestamp = r.number(kind, -1, math.MaxInt64)
	text = value[:len(value)-len(r.rest)]
	digits := r.field(carryCRC)
	if r.bad || len(r.rest) > 0 || len(digits) != hex.EncodedLen(len(sum)) {
		return c, nil, sum, errCarryFormat
	}
	if _, err := hex.Decode(sum[:], digits); err != nil {
		return c, nil, sum, errCarryFormat
	}
	return c, text, sum, nil
}

// carryReader parses the fields of a delay-carry value in order. A malformed field sets carryReader.bad.
type carryReader struct {
	rest []byte
	bad  bool
}

func (r *carryReader) field(label string) []byte {
	if len(r.rest) < len(label) || string(r.rest[:len(label)]) != label {
		r.bad = true
		return nil
	}
	v := r.rest[len(label):]
	if end := bytes.IndexByte(v, ' '); end >= 0 {
		v = v[:end]
	}
	r.rest = r.rest[len(label)+len(v):]
	return v
}

func (r *carryReader) number(label string, least, most int64) int64 {
	v := r.field(label)
	n, kind := readDecimal(v)
	if string(v) == "-1" { // a record without a timestamp
		n = -1
		kind = whole
	}
	if kind != whole || n < least || n > most {
		r.bad = true
		return 0
	}
	return n
}

// carryChecksum returns the CRC-32C of the delay-carry text and of the record's key, value and other headers.
func carryChecksum(text []byte, rec *Record, headers []Header) (sum [4]byte) {
	crc := crcBytes(crcBytes(crcBytes(0, text, false), rec.Key, rec.Key == nil), rec.Value, rec.Value == nil)
	for _, h := range headers {
		crc = crcBytes(crcBytes(crc, h.Key, false), h.Value, h.Value == nil)
	}
	binary.BigEndian.PutUint32(sum[:], crc)
	return sum
}

// crcBytes updates crc with the length of b as a big-endian int32 (-1 for null), and then with b itself.
func crcBytes(crc uint32, b []byte, null bool) uint32 {
	length := uint32(len(b))
	if null {
		length = math.MaxUint32
	}
	crc = ^crc
	for shift := 24; shift >= 0; shift -= 8 { // byte by byte, because a buffer passed to crc32.Update escapes to the heap
		crc = castagnoli[byte(crc)^byte(length>>shift)] ^ crc>>8
	}
	return crc32.Update(^crc, castagnoli, b)
}

// HeaderDelayRescheduled marks a copy of a pending record that has a new due time. It comes just before delay-carry,
// and holds the offset of the record that was rescheduled. On a dead letter it is renamed HeaderDLQRescheduled.
const (
	HeaderDelayRescheduled = "delay-rescheduled"
	HeaderDLQRescheduled   = "dlq-rescheduled"
)

// verdictRequest is both the key and the delay-cancel value of the record that VerdictRequest builds.
const verdictRequest = "delay-scheduler/verdict-request"

// RescheduledCopyOf is like CopyOf, but the copy has a new due time, in epoch ms. The copy keeps the record's delay-id
// and attempt count. max_delay still counts from the original's time, so check the copy with a Parser before writing it.
//
// First write a VerdictRequest to the partition and wait for the commit that answers it. Later commits then
// say whether the copy has replaced its original.
func RescheduledCopyOf(rec *Record, topicID [16]byte, due int64) Outgoing {
	first := *rec
	if c, ok := copyIn(rec); ok {
		first = c.firstOf(rec)
	}
	first.Headers = slices.DeleteFunc(slices.Clone(first.Headers), func(h Header) bool {
		key := string(h.Key)
		return key == HeaderNextRetryTime || key == HeaderDeliverAt || key == HeaderDelayMS || key == HeaderDelayRescheduled
	})
	first.Headers = appendText(first.Headers, HeaderDeliverAt, strconv.FormatInt(due, 10))
	first.Headers = appendText(first.Headers, HeaderDelayRescheduled, strconv.FormatInt(rec.Offset, 10))
	return Copy{
		TopicID: topicID, Partition: rec.Partition, Of: rec.Offset,
		First: first.Offset, Timestamp: max(first.Timestamp, -1), AppendTime: first.AppendTime,
	}.record(&first, first.Headers)
}

// IsRescheduled reports whether rec was made by RescheduledCopyOf, or is a later copy of such a record.
func IsRescheduled(rec *Record) bool {
	h := rec.Headers
	n := len(rec.Headers)
	return n >= 2 && endsWithCarry(h) && string(h[n-2].Key) == HeaderDelayRescheduled
}

// ChangesDue reports whether rec, a copy of a pending record, was written to give that record a new due time. c is rec's parsed
// delay-carry header. The result is false if rec is only a plain copy of a record that was rescheduled earlier.
func (c Copy) ChangesDue(rec *Record) bool {
	if !IsRescheduled(rec) {
		return false
	}
	of, kind := readDecimal(rec.Headers[len(rec.Headers)-2].Value)
	return kind == whole && of == c.Of
}

// VerdictRequest returns a record that makes the scheduler commit its partition at once. Later commits then
// also say whether each copy of a pending record has replaced its original (see offset.Set.Answers). The
// record is a cancel of a reserved name, so it has no other effect.
func VerdictRequest(topic string) Outgoing {
	return Outgoing{Topic: topic, Key: []byte(verdictRequest), Headers: appendText(nil, HeaderDelayCancel, verdictRequest)}
}

// IsVerdictRequest reports whether rec was made by VerdictRequest.
func IsVerdictRequest(rec *Record) bool {
	return string(rec.Key) == verdictRequest && string(Find(rec.Headers, HeaderDelayCancel)) == verdictRequest
}

// HeaderDelayChange says who cancelled, rescheduled or released a record, and why. The scheduler does not read it, and leaves
// it out of the records that it forwards or dead-letters.
const HeaderDelayChange = "delay-change"

// WithChanges returns the record with one delay-change header for each value, replacing those it had. If
// the record has a valid delay-carry header, the checksum in that header is recomputed.
func (o Outgoing) WithChanges(values ...[]byte) Outgoing {
	rec := &Record{Key: o.Key, Value: o.Value, Headers: o.Headers}
	c, isCopy := copyIn(rec)
	o.Headers = make([]Header, 0, len(values)+len(rec.Headers))
	for _, v := range values { // The new headers go first, because a delay-carry header must stay last.
		o.Headers = append(o.Headers, Header{Key: []byte(HeaderDelayChange), Value: v})
	}
	o.Headers = append(o.Headers, slices.DeleteFunc(slices.Clone(rec.Headers), func(h Header) bool { return isChange(h.Key) })...)
	if isCopy {
		signed := c.record(rec, o.Headers[:len(o.Headers)-1])
		o.Key = signed.Key
		o.Value = signed.Value
		o.Headers = signed.Headers
	}
	return o
}

func isChange(key []byte) bool { return string(key) == HeaderDelayChange }
