package delay

import (
	"delay-scheduler/delay/internal/dialect"
	"delay-scheduler/delay/internal/stacktrace"
)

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
