package delay

import (
	"bytes"
	"encoding/binary"
)

// Envelope is a dead letter that is read only as far as somebody asks, for whoever looks for
// a few among many. It is used for one after the other: those of a topic mostly have the
// same headers in the same order, and die of few things.
type Envelope struct {
	rec     *Record
	past    history
	why     cause
	whyRead bool
	names   [envelopeHeaders]knownHeader // of the letter before
	classes map[string]string            // as they can be shown
}

type knownHeader struct {
	name string
	term *term // nil: it tells nothing
}

const (
	envelopeHeaders = 48
	envelopeClasses = 1000
	// envelopeName is how long a name may be that is remembered.
	envelopeName = 64
)

// Take puts the next record in. It is aliased until the one after it.
func (e *Envelope) Take(rec *Record) {
	e.rec, e.past, e.whyRead = rec, history{}, false
	for i := range rec.Headers {
		h := &rec.Headers[i]
		if i >= len(e.names) || len(h.Key) > envelopeName {
			e.past.add(h)
			continue
		}
		known := &e.names[i]
		if known.name != string(h.Key) {
			known.name = string(h.Key)
			known.term = termNamed[known.name]
		}
		if known.term != nil {
			e.past.take(known.term, h.Value)
		}
	}
	e.past.forgetVerdict()
}

// cause reads the stack trace at most once for each record.
func (e *Envelope) cause() *cause {
	if !e.whyRead {
		e.why, e.whyRead = e.past.cause(), true
	}
	return &e.why
}

// Letter reads all of it.
func (e *Envelope) Letter() Letter { return e.past.letter(e.rec) }

// Home is the topic where it was born, and the consumer group that it failed for.
func (e *Envelope) Home() (topic, group string) { return e.past.birthplace().Topic, e.past.group() }

// Died is as in Letter, like the methods that follow.
func (e *Envelope) Died() int64 { return e.past.died(e.rec) }

// Reason is why it died.
func (e *Envelope) Reason() Reason { return e.past.reason() }

// Attempts are those that failed.
func (e *Envelope) Attempts() int32 { return e.past.attempts() }

// Detail is why in words.
func (e *Envelope) Detail() string { return detailLine(e.cause().detail) }

// Message is that of the newest failure.
func (e *Envelope) Message() string { return textLine(e.cause().message, maxToldMessage) }

// Class is that of the newest failure.
func (e *Envelope) Class() string {
	raw := e.cause().class
	class, known := e.classes[string(raw)]
	if known {
		return class
	}
	class = textLine(raw, maxToldClass)
	if len(e.classes) < envelopeClasses && len(raw) <= maxToldClass {
		if e.classes == nil {
			e.classes = map[string]string{}
		}
		e.classes[string(raw)] = class
	}
	return class
}

// AppendCause appends what reason, class, message and detail are made from. Where it is the
// same, so are they, and nothing has to be read of the second one.
func (e *Envelope) AppendCause(b []byte) []byte {
	c := e.cause()
	for _, part := range [...]struct {
		text  []byte
		limit int
	}{{e.past.told[deathReason].value, maxReason}, {c.class, maxToldClass}, {c.message, maxToldMessage}} {
		text := part.text[:min(len(part.text), part.limit+1)] // as textLine does
		b = append(binary.AppendUvarint(b, uint64(len(text))), text...)
	}
	if bytes.Contains(c.detail, []byte(readAt)) {
		return append(append(b, 1), e.Detail()...) // without the position, which is another each time
	}
	return append(append(b, 0), c.detail[:min(len(c.detail), maxDetail+1)]...)
}
