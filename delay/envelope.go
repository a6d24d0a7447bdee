package delay

import (
	"bytes"
	"encoding/binary"

	"delay-scheduler/delay/internal/dialect"
	"delay-scheduler/delay/internal/stacktrace"
)

// Envelope decodes the fields of a dead letter on demand, so that a scan can filter cheaply. Reuse one
// Envelope for a whole scan: it caches header names and error classes, which mostly repeat within a
// topic.
type Envelope struct {
	rec     *Record
	history history
	why     cause
	whyRead bool
	names   [envelopeHeaders]knownHeader // the previous record's header names, by position
	classes map[string]string            // printable error classes, by raw value
}

type knownHeader struct {
	name string
	spec *dialect.Spec // nil if the header is not one of the known failure headers
}

const (
	envelopeHeaders = 48
	envelopeClasses = 1000
	envelopeName    = 64
)

// Take points the Envelope at rec, which must not change until the next call.
func (e *Envelope) Take(rec *Record) {
	e.rec = rec
	e.history = history{}
	e.whyRead = false
	for i := range rec.Headers {
		h := &rec.Headers[i]
		if i >= len(e.names) || len(h.Key) > envelopeName {
			e.history.add(h)
			continue
		}
		known := &e.names[i]
		if known.name != string(h.Key) {
			known.name = string(h.Key)
			known.spec = dialect.Lookup(h.Key)
		}
		if known.spec != nil && h.Value != nil {
			e.history.Add(known.spec, h.Value)
		}
	}
	e.history.dropOwnError()
}

// cause returns the error for which the current record was dead-lettered. It parses the stack trace only once.
func (e *Envelope) cause() *cause {
	if !e.whyRead {
		e.why = e.history.cause()
		e.whyRead = true
	}
	return &e.why
}

// Letter decodes all fields of the dead letter.
func (e *Envelope) Letter() Letter { return e.history.letter(e.rec) }

// Home returns the record's original topic and the consumer group in which it failed.
func (e *Envelope) Home() (topic, group string) {
	return e.history.originPosition().Topic, e.history.group()
}

// DeadLetteredAt returns when the record was dead-lettered, in epoch ms (see Letter.Died).
func (e *Envelope) DeadLetteredAt() int64 { return e.history.deadLetteredAt(e.rec) }

// Reason returns why the record was dead-lettered.
func (e *Envelope) Reason() Reason { return e.history.reason() }

// Attempts returns the number of failed attempts, or -1 if it is unknown.
func (e *Envelope) Attempts() int32 { return e.history.attempts() }

// Detail returns the dlq-detail header as one line, which explains why the record was dead-lettered.
func (e *Envelope) Detail() string { return detailLine(e.cause().detail) }

// Message returns the error message of the newest failure.
func (e *Envelope) Message() string { return textLine(e.cause().Message, stacktrace.MaxMessage) }

// Class returns the error class of the newest failure.
func (e *Envelope) Class() string {
	raw := e.cause().Class
	class, known := e.classes[string(raw)]
	if known {
		return class
	}
	class = textLine(raw, stacktrace.MaxClass)
	if len(e.classes) < envelopeClasses && len(raw) <= stacktrace.MaxClass {
		if e.classes == nil {
			e.classes = map[string]string{}
		}
		e.classes[string(raw)] = class
	}
	return class
}

// AppendCause appends a cache key for the error to b. Dead letters with equal keys have equal Reason, Class, Message and Detail.
func (e *Envelope) AppendCause(b []byte) []byte {
	c := e.cause()
	for _, part := range [...]struct {
		text  []byte
		limit int
	}{{e.history.Values[dialect.DLQReason].Bytes, maxReason}, {c.Class, stacktrace.MaxClass}, {c.Message, stacktrace.MaxMessage}} {
		text := part.text[:min(len(part.text), part.limit+1)] // the same truncation as in textLine
		b = append(binary.AppendUvarint(b, uint64(len(text))), text...)
	}
	if bytes.Contains(c.detail, []byte(readAt)) {
		return append(append(b, 1), e.Detail()...) // Detail removes the "read at" position, which differs for each record
	}
	return append(append(b, 0), c.detail[:min(len(c.detail), maxDetail+1)]...)
}
