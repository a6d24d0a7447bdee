package delay

import (
	"slices"
	"strconv"

	"delay-scheduler/delay/internal/dialect"
	"delay-scheduler/delay/internal/stacktrace"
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

// letterWriter writes the headers that say where a dead letter was first produced and how it failed. It takes the
// values from the record's existing headers, or else from the record's source offset and attempt number.
type letterWriter struct {
	message Message
	history *history
	texts   [dialect.NumFields][]byte // by field; nil if unknown
	numbers [dialect.NumFields]int64  // by field; -1 if unknown
	written []byte                    // shared buffer for the encoded numbers
}

// collect fills s.texts and s.numbers with the values for the dead letter's headers. The arguments supply the
// origin and first failure time if the record's headers lack them.
func (s *letterWriter) collect(o Origin, attempt int32, now int64) {
	for f := range dialect.NumFields {
		t := s.history.Get(f)
		s.numbers[f] = numberOf(t)
		if t != nil && t.Spec.Encoding == dialect.Text {
			s.texts[f] = t.Bytes
		}
	}
	s.numbers[dialect.OriginPartition], s.numbers[dialect.OriginOffset] = s.history.originNumbers()
	if s.history.Get(dialect.OriginTopic) == nil {
		s.texts[dialect.OriginTopic] = []byte(o.Topic)
		s.numbers[dialect.OriginPartition] = int64(o.Partition)
		s.numbers[dialect.OriginOffset] = o.Offset
		s.numbers[dialect.OriginTime] = s.message.Timestamp()
	}
	if attempt > 0 {
		s.numbers[dialect.Failures] = int64(attempt) // the highest of the record's attempt counts, as chosen by the parser
	}
	if s.numbers[dialect.FirstFailure] < 0 {
		s.numbers[dialect.FirstFailure] = now
	}
}

// explain uses the dead-letter reason as the error class and detail as the error message, if the record has neither.
func (s *letterWriter) explain(reason Reason, detail string) {
	if s.texts[dialect.ErrorClass] == nil && s.texts[dialect.ErrorMessage] == nil {
		s.texts[dialect.ErrorClass] = []byte(reason)
		s.texts[dialect.ErrorMessage] = []byte(detail)
	}
}

// appendOrigin appends original-topic, original-partition and original-offset, unless the record has them.
func (s *letterWriter) appendOrigin(headers []Header, o Origin) []Header {
	if s.history.Get(dialect.OriginTopic) == nil && !s.history.HasNativeOrigin() {
		return appendOrigin(headers, o)
	}
	return s.appendTo(headers, dialect.Specs[:dialect.NativeOriginSpecs], dialect.Native)
}

// appendTo appends the dead-letter headers of framework d, such as Spring Kafka. It also appends the
// scheduler's own header for each value that the record has only in another framework's header.
func (s *letterWriter) appendTo(headers []Header, specs []dialect.Spec, d dialect.ID) []Header {
	for i := range specs {
		t := &specs[i]
		if !t.OnDeadLetter || t.Dialect != d && t.Dialect != dialect.Native || t.Dialect == dialect.Native && !s.history.OnlyForeign(t.Field) {
			continue
		}
		if v := s.value(t); v != nil {
			headers = append(headers, Header{Key: t.Key, Value: v})
		}
	}
	return headers
}

// value returns the bytes to write for header t, or nil if the value is unknown. If the value came from the
// record's own header of that name, the bytes are reused unchanged.
func (s *letterWriter) value(t *dialect.Spec) []byte {
	if s.history.UsesDialectOf(t) {
		if v := s.message.value(t); v != nil {
			return v
		}
	}
	if t.Field == dialect.ErrorStack {
		return stacktrace.Truncate(s.texts[t.Field], stacktrace.MaxStack)
	}
	if t.Encoding == dialect.Text {
		return stacktrace.Clip(s.texts[t.Field], textLimit(t.Field))
	}
	n := s.numbers[t.Field]
	if n < 0 {
		return nil
	}
	from := len(s.written)
	s.written = t.Append(s.written, n)
	return s.written[from:len(s.written):len(s.written)]
}

// value returns the value of header t, or nil if it is missing or null. The last such header wins, unless t.FirstWins is set.
func (m Message) value(t *dialect.Spec) (v []byte) {
	for p := m.parts(); p.headers > 0; {
		if h := p.header(); string(h.Key) == t.Name && h.Value != nil {
			v = h.Value
			if t.FirstWins {
				break
			}
		}
	}
	return v
}

// textLimit returns the length limit for a text field that is copied to another header.
func textLimit(f dialect.Field) int {
	if f == dialect.ErrorMessage {
		return stacktrace.MaxMessage
	}
	return stacktrace.MaxClass
}

// ErrorParts is a set of the texts that describe a failure.
type ErrorParts uint8

// The texts that describe a failure.
const (
	PartClass ErrorParts = 1 << iota
	PartMessage
	PartStack
	PartDetail
)

// ErrorHeaders returns, by name, the headers of all frameworks that hold one of those texts.
func ErrorHeaders() map[string]ErrorParts {
	parts := map[dialect.Field]ErrorParts{
		dialect.ErrorClass: PartClass, dialect.ErrorMessage: PartMessage, dialect.ErrorStack: PartStack, dialect.DLQDetail: PartDetail,
	}
	headers := map[string]ErrorParts{}
	for _, spec := range dialect.Specs {
		if part, ok := parts[spec.Field]; ok {
			headers[spec.Name] = part
		}
	}
	return headers
}

// IsRefusal reports whether the reason comes from the scheduler rather than from a consumer's failure.
func (r Reason) IsRefusal() bool {
	switch r {
	case ReasonMalformedHeader, ReasonDelayOutOfRange, ReasonTargetRefused, ReasonUnknownTopic,
		ReasonNotAuthorized, ReasonRecordTooLarge, ReasonLoop, ReasonExpired:
		return true
	}
	return false
}

// cause is the error for which a record was dead-lettered, as raw header bytes.
type cause struct {
	stacktrace.Exception
	detail []byte
}

// cause returns the error class and message from the record's headers. If the headers name only an exception that
// wraps another, it returns the root cause from the stack trace instead. Dead letters are grouped by this result.
func (h *history) cause() cause {
	c := cause{
		Exception: stacktrace.Exception{Class: h.Values[dialect.ErrorClass].Bytes, Message: h.Values[dialect.ErrorMessage].Bytes},
		detail:    h.Values[dialect.DLQDetail].Bytes,
	}
	stack := h.Values[dialect.ErrorStack].Bytes
	if len(stack) == 0 {
		return c
	}
	outer := stacktrace.Exception{Class: c.Class, Message: stacktrace.Clip(c.Message, stacktrace.MaxMessage)}
	inner, ok := outer.Cause(stack)
	if !ok {
		return c
	}
	c.Exception = inner
	// Mention the wrapping exception in the detail text, so that operators can still search for it.
	if len(c.detail) == 0 && (len(outer.Message) > 0 || outer.IsWrapper()) {
		c.detail = slices.Concat([]byte("wrapped in "), outer.Text())
	}
	return c
}
