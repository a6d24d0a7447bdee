package delay

import (
	"slices"
	"strconv"

	"delay-scheduler/delay/internal/dialect"
)

const (
	// Size limits, in bytes, for the key and headers that Message.Pointer keeps of an oversized record.
	maxPointerKey     = 1 << 10
	maxPointerHeader  = 256
	maxPointerHeaders = 4 << 10
	// leastDetail is the minimum room, in bytes, for the text of a dlq-detail header, even if a long topic name follows it.
	leastDetail = 128
	// readAt is the text in dlq-detail before the topic/partition/offset at which the scheduler read the record.
	readAt = "; read at "
)

// DeadLetter builds the record for the dead-letter topic, with headers allocated from space. It keeps the key, value and
// headers, and adds the reason. If no header says where the record was first produced, it adds the source topic, partition
// and offset. If r.Dialect selects a framework such as Spring Kafka, it adds that framework's failure headers too.
func (m Message) DeadLetter(r *Rules, o Origin, topic string, ref Refusal, now int64, space *Space) Outgoing {
	p := m.parts()
	headers := space.freeHeaders(p.headers)
	out := Outgoing{Topic: topic, Key: p.key, Value: p.value}
	var past history
	for p.headers > 0 {
		h := p.header()
		past.add(&h)
		if !isDLQHeader(h.Key) && !isChange(h.Key) {
			headers = append(headers, onDeadLetter(h))
		}
	}
	d := dialect.ID(r.Dialect)
	// If the record's headers disagree about its original topic, leave them unchanged, so that a replay can detect the conflict.
	conflict := r.conflict(&past.History, o.Topic) != ""
	if conflict {
		d = dialect.Native
	}
	if d != dialect.Native {
		headers = slices.DeleteFunc(headers, func(h Header) bool {
			t := dialect.Lookup(h.Key)
			return t != nil && t.OnDeadLetter && t.Dialect == d
		})
	}
	past.dropOwnError()
	detail := fitDetail(ref.Detail, maxDetail)
	if past.Get(dialect.OriginTopic) != nil || past.HasNativeOrigin() {
		detail = withPosition(ref.Detail, readAt, o)
	}
	headers = appendDLQHeaders(headers, ref.Reason, detail, now)
	s := letterWriter{message: m, history: &past, written: make([]byte, 0, 64)}
	s.collect(p.firstAt(o), p.attempt, now)
	s.explain(ref.Reason, detail)
	if !conflict {
		headers = s.appendOrigin(headers, p.firstAt(o))
	}
	out.Headers = space.keep(s.appendTo(headers, dialect.Specs[dialect.NativeOriginSpecs:], d))
	return out
}

// Pointer builds a small substitute for a dead letter that the dead-letter topic rejects as too large.
// It has the record's position and no value, and keeps the key and headers only if they are small.
func (m Message) Pointer(o Origin, topic string, ref Refusal, now int64) Outgoing {
	p := m.parts()
	out := Outgoing{Topic: topic}
	if len(p.key) <= maxPointerKey {
		out.Key = p.key
	}
	var past history
	room := maxPointerHeaders
	headers := make([]Header, 0, addedHeaders+1)
	for p.headers > 0 {
		h := p.header()
		past.add(&h)
		size := len(h.Key) + len(h.Value)
		fits := size > 0 && size <= min(maxPointerHeader, room) // Empty headers would take no room, however many there are.
		if !fits || isDLQHeader(h.Key) || isChange(h.Key) {
			continue
		}
		room -= size
		headers = append(headers, onDeadLetter(h))
	}
	what := "; too large for the dead-letter topic (" + strconv.Itoa(len(p.value)) + " bytes of value), it is at "
	headers = appendDLQHeaders(headers, ref.Reason, withPosition(ref.Detail, what, o), now)
	s := letterWriter{message: m, history: &past}
	s.collect(p.firstAt(o), p.attempt, now)
	headers = s.appendOrigin(headers, p.firstAt(o))
	out.Headers = append(headers, Header{Key: keyDLQPointer, Value: appendPosition(nil, o.Topic, o.Partition, o.Offset)})
	return out
}

// isOriginHeader reports whether key is original-topic, original-partition or original-offset. These three are added
// only to a record that has none of them, because a mix of old and new values would point at an unrelated record.
func isOriginHeader(key []byte) bool {
	switch string(key) {
	case HeaderOriginalTopic, HeaderOriginalPartition, HeaderOriginalOffset:
		return true
	}
	return false
}

// isDLQHeader reports whether key is a dlq-* header that is replaced each time the record is dead-lettered.
func isDLQHeader(key []byte) bool {
	switch string(key) {
	case HeaderDLQReason, HeaderDLQDetail, HeaderDLQTime, HeaderDLQPointer:
		return true
	}
	return false
}

// withPosition appends the record's topic/partition/offset to detail, and truncates detail if the result would be too long.
func withPosition(detail, what string, o Origin) string {
	position := what + string(appendPosition(nil, o.Topic, o.Partition, o.Offset))
	return fitDetail(detail, max(maxDetail-len(position), leastDetail)) + position
}

func appendDLQHeaders(headers []Header, reason Reason, detail string, now int64) []Header {
	b := make([]byte, 0, len(reason)+len(detail)+digits(now))
	b = append(b, reason...)
	headers = append(headers, Header{Key: keyDLQReason, Value: slices.Clip(b)})
	from := len(b)
	b = append(b, detail...)
	headers = append(headers, Header{Key: keyDLQDetail, Value: b[from:len(b):len(b)]})
	headers, _ = appendNumber(headers, b, keyDLQTime, now)
	return headers
}

func appendOrigin(headers []Header, o Origin) []Header {
	b := make([]byte, 0, len(o.Topic)+digits(int64(o.Partition))+digits(o.Offset))
	b = append(b, o.Topic...)
	headers = append(headers, Header{Key: keyOriginalTopic, Value: slices.Clip(b)})
	headers, b = appendNumber(headers, b, keyOriginalPartition, int64(o.Partition))
	headers, _ = appendNumber(headers, b, keyOriginalOffset, o.Offset)
	return headers
}
