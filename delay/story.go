package delay

import (
	"encoding/binary"
	"strconv"
	"unicode/utf8"
)

// story is what a dead letter tells of its record: what the record's headers do, and what
// we know where they say nothing.
type story struct {
	message Message
	past    *history
	texts   [facts][]byte // nil: not known
	numbers [facts]int64  // -1: not known
	written []byte        // the numbers that were written, one behind another
}

// compose puts together what is known.
func (s *story) compose(o Origin, attempt int32, now int64) {
	for f := range facts {
		t := s.past.of(f)
		if f <= bornOffset {
			t = s.past.birth(f)
		}
		if s.numbers[f] = t.number(); t != nil && t.term.form == asText {
			s.texts[f] = t.value
		}
	}
	if s.past.of(bornTopic) == nil {
		s.texts[bornTopic] = []byte(o.Topic)
		s.numbers[bornPartition], s.numbers[bornOffset], s.numbers[bornTime] = int64(o.Partition), o.Offset, s.message.Timestamp()
	}
	if attempt > 0 {
		s.numbers[failures] = int64(attempt) // the highest of all counts
	}
	if s.numbers[firstFailure] < 0 {
		s.numbers[firstFailure] = now
	}
}

// explain gives the reason of the death where no failure is told.
func (s *story) explain(reason Reason, detail string) {
	if s.texts[errorClass] == nil && s.texts[errorMessage] == nil {
		s.texts[errorClass], s.texts[errorMessage] = []byte(reason), []byte(detail)
	}
}

// appendBirth appends our headers that say where the record was born, unless it has them.
func (s *story) appendBirth(headers []Header, o Origin) []Header {
	if s.past.of(bornTopic) == nil && !s.past.bornByUs() {
		return appendOrigin(headers, o)
	}
	return s.appendTo(headers, terms[:termsOfBirth], NoDialect)
}

// appendTo appends those of the terms that are ours, for what our headers did not tell, and
// those of a dialect.
func (s *story) appendTo(headers []Header, of []term, d Dialect) []Header {
	for i := range of {
		t := &of[i]
		if !t.dead || t.dialect != d && t.dialect != NoDialect || t.dialect == NoDialect && !s.past.lacks(t.fact) {
			continue
		}
		if v := s.value(t); v != nil {
			headers = append(headers, Header{Key: t.key, Value: v})
		}
	}
	return headers
}

// value is what a header says; nil: nothing. What its own dialect has told stays as it
// was.
func (s *story) value(t *term) []byte {
	if s.past.tells(t) {
		if v := s.message.value(t); v != nil {
			return v
		}
	}
	if t.fact == errorStack {
		return cutStack(s.texts[t.fact], maxToldStack)
	}
	if t.form == asText {
		return cutText(s.texts[t.fact], t.fact.limit())
	}
	n := s.numbers[t.fact]
	if n < 0 {
		return nil
	}
	from := len(s.written)
	s.written = t.append(s.written, n)
	return s.written[from:len(s.written):len(s.written)]
}

// append writes a number as the dialect does.
func (t *term) append(b []byte, n int64) []byte {
	n += t.ahead
	switch t.form {
	case asInt32:
		return binary.BigEndian.AppendUint32(b, uint32(min(n, 1<<31-1)))
	case asInt64:
		return binary.BigEndian.AppendUint64(b, uint64(n))
	}
	return strconv.AppendInt(b, n, 10)
}

// value finds the header of a name that counts; nil: there is none, or it is null.
func (m Message) value(t *term) (v []byte) {
	for p := m.parts(); p.headers > 0; {
		if h := p.header(); string(h.Key) == t.name {
			if v = h.Value; t.first {
				break
			}
		}
	}
	return v
}

// The limits of what is told again in other headers than those it came in.
const (
	maxToldClass   = 256
	maxToldMessage = 1 << 10
	maxToldStack   = 8 << 10
)

func (f fact) limit() int {
	if f == errorMessage {
		return maxToldMessage
	}
	return maxToldClass
}

// cutText shortens a text without splitting a character.
func cutText(v []byte, limit int) []byte {
	if len(v) <= limit {
		return v
	}
	for i := limit; i > limit-utf8.UTFMax; i-- {
		if utf8.RuneStart(v[i]) {
			return v[:i:i]
		}
	}
	return v[:limit:limit]
}
