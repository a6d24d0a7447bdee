package delay

import (
	"bytes"
	"math"
	"strings"
)

// Letter is what the headers of a dead letter tell, whichever dialect they are in. What
// they do not tell, or not so that it can be read, is empty, zero, or -1 where zero would
// mean something. Texts are one bounded line each, fit for a terminal.
type Letter struct {
	Reason Reason // any word, if a consumer has its own
	Detail string
	// Class and Message are of the newest failure, or of the root cause in its stack trace if the
	// headers name no cause.
	Class, Message string
	Died           int64 // epoch ms: dlq-time, else the record's timestamp
	FirstFailure   int64 // epoch ms
	Attempts       int32 // that failed; -1: not told
	// TargetGroup is who gets the record back. A group that another framework names has no
	// redelivery topic, so it is none.
	TargetGroup string
	Born        Position // where the record was first written
	Route       Route
	Previous    Position // the hop before the dead-letter topic
	Pointer     Position // the record that a pointer stands for (Message.Pointer)
	// What a replay has set when the record had died before.
	Replays      int32
	ReplayedFrom Position
	ReplayedAt   int64 // epoch ms
}

const maxReason = 64

// LatestTime is the last that can be written as a date of four digits a year, in UTC; epoch ms.
const LatestTime = 253_402_300_799_999

// ReadLetter reads the headers of a dead letter.
func ReadLetter(rec *Record) Letter {
	var h history
	h.read(rec.Headers)
	h.forgetVerdict()
	return h.letter(rec)
}

// Dated reports whether a dead letter has a valid dlq-time.
func Dated(rec *Record) bool {
	var h history
	h.take(termNamed[HeaderDLQTime], Find(rec.Headers, HeaderDLQTime))
	return h.date(deathTime) != 0
}

// letter gives all that the headers of a record tell.
func (h *history) letter(rec *Record) Letter {
	c := h.cause()
	l := Letter{
		Reason:       h.reason(),
		Detail:       detailLine(c.detail),
		Class:        textLine(c.class, maxToldClass),
		Message:      textLine(c.message, maxToldMessage),
		Died:         h.died(rec),
		FirstFailure: h.date(firstFailure),
		Attempts:     h.attempts(),
		Born:         h.birthplace(),
		Route:        h.route(rec),
		Previous:     h.previous(),
		Replays:      h.replays(),
		ReplayedFrom: h.place(replayedFrom),
		ReplayedAt:   h.date(replayedAt),
	}
	l.TargetGroup = h.group()
	if rec.Value == nil {
		l.Pointer = h.place(pointsTo)
	}
	return l
}

// group is the consumer group that it failed for. One that another framework names has no
// redelivery topic, so it is none.
func (h *history) group() string {
	if t := h.of(failedGroup); t != nil && t.term.dialect == NoDialect {
		return h.line(failedGroup, maxTopicName)
	}
	return ""
}

// died is when, in epoch ms; 0: nothing says it.
func (h *history) died(rec *Record) int64 {
	if at := h.date(deathTime); at != 0 || rec.Timestamp < 0 || rec.Timestamp > LatestTime {
		return at
	}
	return rec.Timestamp
}

func (h *history) attempts() int32 { return max(h.tally(failures), h.tally(lastRetry)) }

// reason costs nothing where it is a known one.
func (h *history) reason() Reason {
	if t := h.of(deathReason); t != nil {
		for _, r := range reasons {
			if string(t.value) == string(r) {
				return r
			}
		}
	}
	return Reason(h.line(deathReason, maxReason))
}

// line gives a text as one that can be shown.
func (h *history) line(f fact, limit int) string { return textLine(h.told[f].value, limit) }

func textLine(text []byte, limit int) string {
	// A byte too many has the cut marked.
	return oneLine(string(text[:min(len(text), limit+1)]), limit)
}

// detailLine is why it died, without the position that the scheduler has put at the end: that
// differs from one record to the next of the same cause, and is told as the previous one.
func detailLine(detail []byte) string {
	text := textLine(detail, maxDetail)
	if i := strings.LastIndex(text, readAt); i >= 0 {
		if p, err := ParsePosition(text[i+len(readAt):]); err == nil && p.Offset >= 0 {
			return text[:i]
		}
	}
	return text
}

// tally gives a count; -1: there is none.
func (h *history) tally(f fact) int32 {
	t := h.of(f)
	if t == nil {
		return -1
	}
	n, kind, ref := t.count()
	if ref != nil {
		return -1
	}
	return int32(min(max(saturated(n, kind)-t.term.ahead, 0), math.MaxInt32))
}

// replays is how often the record was replayed. Not every dialect counts that.
func (h *history) replays() int32 {
	n := max(h.tally(replays), 0)
	if n == 0 && (h.of(replayedFrom) != nil || h.of(replayedAt) != nil) {
		return 1
	}
	return n
}

// date gives a time in epoch ms; 0: there is none.
func (h *history) date(f fact) int64 {
	t := h.of(f)
	if t == nil {
		return 0
	}
	at, kind, ref := t.time()
	if ref != nil || kind != whole || at > LatestTime {
		return 0
	}
	return at
}

// place reads a header that names a position.
func (h *history) place(f fact) Position {
	t := h.of(f)
	if t == nil || len(t.value) > maxPosition {
		return Position{}
	}
	p, _ := ParsePosition(string(t.value))
	return p
}

// birthplace is where the record was born, as far as one dialect tells it.
func (h *history) birthplace() Position {
	topic := h.of(bornTopic)
	if topic == nil || len(topic.value) > maxTopicName {
		return Position{}
	}
	p := Position{Topic: string(topic.value), Partition: -1, Offset: -1}
	if !ValidTopic(p.Topic) {
		return Position{}
	}
	partition, offset := h.birth(bornPartition).number(), h.birth(bornOffset).number()
	if partition >= 0 && partition <= math.MaxInt32 && offset >= 0 {
		p.Partition, p.Offset = int32(partition), offset
	}
	return p
}

// previous is the hop before, and the whole position where the scheduler has put it at the
// end of its detail.
func (h *history) previous() Position {
	if t := h.of(deathDetail); t != nil {
		end := t.value[max(0, len(t.value)-len(readAt)-maxPosition):]
		if i := bytes.LastIndex(end, []byte(readAt)); i >= 0 {
			if p, err := ParsePosition(string(end[i+len(readAt):])); err == nil {
				return p
			}
		}
	}
	return h.place(previousTopic)
}

// NumberIn reads the number of a header that is known to have one, if it is not in text.
func NumberIn(h Header) (int64, bool) {
	t := termNamed[string(h.Key)]
	switch {
	case t == nil || t.form == asText:
		return 0, false
	case t.form != asDecimal:
		n, kind := readBigEndian(h.Value)
		return n, kind == whole
	case printable(h.Value):
		return 0, false
	}
	n, kind := readInteger(h.Value)
	return n, kind == whole
}
