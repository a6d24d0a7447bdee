package delay

import (
	"bytes"
	"math"
	"strings"

	"delay-scheduler/delay/internal/dialect"
	"delay-scheduler/delay/internal/stacktrace"
)

// Letter holds the decoded headers of a dead letter, whichever framework wrote it. A missing or unreadable field
// has its zero value, or -1 if zero is valid for the field. Each string is one printable line of bounded length.
type Letter struct {
	Reason Reason // why it was dead-lettered; consumers may write reasons of their own
	Detail string
	// Class and Message describe the newest failure. An exception that only wraps another is replaced by its root cause.
	Class, Message string
	Died           int64 // when it was dead-lettered, in epoch ms: dlq-time, else the record's timestamp
	FirstFailure   int64 // epoch ms
	Attempts       int32 // failed attempts; -1 if unknown
	// TargetGroup is the consumer group to which a replay is delivered, from the target-group header.
	// A group in another framework's header is ignored, because such a group has no redelivery topic.
	TargetGroup string
	Born        Position // where the record was originally produced
	Route       Route
	Previous    Position // where the record was before the dead-letter topic
	Pointer     Position // where the full record is, if it was too large for the DLQ (see Message.Pointer)
	// Replays counts the record's earlier replays. ReplayedFrom and ReplayedAt describe the latest one.
	Replays      int32
	ReplayedFrom Position
	ReplayedAt   int64 // epoch ms
}

const maxReason = 64

// LatestTime is the last millisecond of the year 9999 UTC, in epoch ms.
const LatestTime = 253_402_300_799_999

// ReadLetter reads the headers of a dead letter.
func ReadLetter(rec *Record) Letter {
	var h history
	h.read(rec.Headers)
	h.dropOwnError()
	return h.letter(rec)
}

// Dated reports whether a dead letter has a valid dlq-time header.
func Dated(rec *Record) bool {
	var h history
	h.Add(dialect.Lookup(keyDLQTime), Find(rec.Headers, HeaderDLQTime))
	return h.date(dialect.DLQTime) != 0
}

func (h *history) letter(rec *Record) Letter {
	c := h.cause()
	l := Letter{
		Reason:       h.reason(),
		Detail:       detailLine(c.detail),
		Class:        textLine(c.Class, stacktrace.MaxClass),
		Message:      textLine(c.Message, stacktrace.MaxMessage),
		Died:         h.deadLetteredAt(rec),
		FirstFailure: h.date(dialect.FirstFailure),
		Attempts:     h.attempts(),
		Born:         h.originPosition(),
		Route:        h.route(rec),
		Previous:     h.previous(),
		Replays:      h.replays(),
		ReplayedFrom: h.position(dialect.ReplayedFrom),
		ReplayedAt:   h.date(dialect.ReplayTime),
	}
	l.TargetGroup = h.group()
	if rec.Value == nil {
		l.Pointer = h.position(dialect.DLQPointer)
	}
	return l
}

// group returns the target-group header. Groups in other frameworks' headers are ignored: they have no redelivery topic.
func (h *history) group() string {
	if t := h.Get(dialect.Group); t != nil && t.Spec.Dialect == dialect.Native {
		return h.line(dialect.Group, maxTopicName)
	}
	return ""
}

// deadLetteredAt returns the dlq-time header, or else the record's timestamp, in epoch ms; 0 if neither is valid.
func (h *history) deadLetteredAt(rec *Record) int64 {
	if at := h.date(dialect.DLQTime); at != 0 || rec.Timestamp < 0 || rec.Timestamp > LatestTime {
		return at
	}
	return rec.Timestamp
}

func (h *history) attempts() int32 { return max(h.count(dialect.Failures), h.count(dialect.LastRetry)) }

// reason returns the dlq-reason header. It does not allocate for a known reason.
func (h *history) reason() Reason {
	if t := h.Get(dialect.DLQReason); t != nil {
		for _, r := range reasons {
			if string(t.Bytes) == string(r) {
				return r
			}
		}
	}
	return Reason(h.line(dialect.DLQReason, maxReason))
}

func (h *history) line(f dialect.Field, limit int) string { return textLine(h.Values[f].Bytes, limit) }

func textLine(text []byte, limit int) string {
	// Pass one byte more than limit, so that oneLine sees that the text is too long and marks it as truncated.
	return oneLine(string(text[:min(len(text), limit+1)]), limit)
}

// detailLine returns the dlq-detail header without the topic/partition/offset at its end, so that dead letters
// with the same cause get the same text.
func detailLine(detail []byte) string {
	text := textLine(detail, maxDetail)
	if i := strings.LastIndex(text, readAt); i >= 0 {
		if p, err := ParsePosition(text[i+len(readAt):]); err == nil && p.Offset >= 0 {
			return text[:i]
		}
	}
	return text
}

// count returns the number in a counter header, or -1 if it is missing or unreadable. A retry counter is
// converted to a number of failures (see dialect.Spec.Bias).
func (h *history) count(f dialect.Field) int32 {
	t := h.Get(f)
	if t == nil {
		return -1
	}
	n, kind, ref := countOf(t)
	if ref != nil {
		return -1
	}
	return int32(min(max(saturated(n, kind)-t.Spec.Bias, 0), math.MaxInt32))
}

// replays returns how often the record was replayed. A record with replay headers but no count was replayed once.
func (h *history) replays() int32 {
	n := max(h.count(dialect.ReplayCount), 0)
	if n == 0 && (h.Get(dialect.ReplayedFrom) != nil || h.Get(dialect.ReplayTime) != nil) {
		return 1
	}
	return n
}

// date returns a time field in epoch ms, or 0 if it is missing or invalid.
func (h *history) date(f dialect.Field) int64 {
	t := h.Get(f)
	if t == nil {
		return 0
	}
	at, kind, ref := timeOf(t)
	if ref != nil || kind != whole || at > LatestTime {
		return 0
	}
	return at
}

// position parses the header for f as topic/partition/offset. It returns the zero Position if the header is missing.
func (h *history) position(f dialect.Field) Position {
	t := h.Get(f)
	if t == nil || len(t.Bytes) > maxPosition {
		return Position{}
	}
	p, _ := ParsePosition(string(t.Bytes))
	return p
}

// originPosition returns where the record was originally produced, as far as its headers say.
func (h *history) originPosition() Position {
	topic := h.Get(dialect.OriginTopic)
	if topic == nil || len(topic.Bytes) > maxTopicName {
		return Position{}
	}
	p := Position{Topic: string(topic.Bytes), Partition: -1, Offset: -1}
	if !ValidTopic(p.Topic) {
		return Position{}
	}
	partition, offset := h.originNumbers()
	if partition >= 0 && partition <= math.MaxInt32 && offset >= 0 {
		p.Partition = int32(partition)
		p.Offset = offset
	}
	return p
}

// previous returns where the record was read before it was dead-lettered, from the dlq-detail, dlq-pointer or previous-topic header.
func (h *history) previous() Position {
	if t := h.Get(dialect.DLQDetail); t != nil {
		end := t.Bytes[max(0, len(t.Bytes)-len(readAt)-maxPosition):]
		if i := bytes.LastIndex(end, []byte(readAt)); i >= 0 {
			if p, err := ParsePosition(string(end[i+len(readAt):])); err == nil {
				return p
			}
		}
	}
	previous := h.position(dialect.PreviousTopic)
	// The scheduler's pointer gives the position that its dead letter would have in dlq-detail.
	if at := h.position(dialect.DLQPointer); !at.IsZero() && at.Topic != previous.Topic && at != h.originPosition() {
		return at
	}
	return previous
}

// NumberIn decodes the binary value of a numeric failure header, such as Spring Kafka's original offset. It
// returns false if the value is text, or if the header is not a known numeric one.
func NumberIn(h Header) (int64, bool) {
	t := dialect.Lookup(h.Key)
	switch {
	case t == nil || t.Encoding == dialect.Text:
		return 0, false
	case t.Field <= dialect.OriginOffset && printable(h.Value): // see originNumbers
		return 0, false
	case t.Encoding != dialect.Decimal:
		n, kind := readBigEndian(h.Value)
		return n, kind == whole
	case printable(h.Value):
		return 0, false
	}
	n, kind := readInteger(h.Value)
	return n, kind == whole
}
