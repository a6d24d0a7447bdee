package delay

import (
	"cmp"
	"math"
)

// The caps of what is said of a failure. Every retry carries it, and a topic may take
// records hardly larger than the one that failed.
const (
	maxErrorClass   = 256
	maxErrorMessage = 1 << 10
	maxErrorStack   = 8 << 10
	// failureHeaders is the most that a failure adds to a record's own headers.
	failureHeaders = 14
)

// Failure is why a consumer gives a record back. It knows which headers say so.
//
// They are replaced, never appended, so a record that has failed fifty times is no
// larger than one that has failed twice. All else stays byte for byte and in order.
type Failure struct {
	// Class, Message and Stack are cut to their caps. Empty: there is none, and what an
	// earlier failure said is taken out.
	Class, Message, Stack string
	At                    int64  // epoch ms; it becomes the time of the first failure if the record has none
	Group                 string // whom the retry is for; empty: whoever reads the topic
	// Topic is the business topic that the consumer reads. Headers may say that the record
	// was born in another one: an application that copies headers from what it reads to
	// what it writes brings them along. In the business topic such a past is a stranger's
	// and is forgotten; where retries come back it is kept, and the retry says where to.
	// Empty: whatever the headers say is believed.
	Topic string
	// Earlier are attempts that failed before this one without a header that counts them,
	// because they were made in place, and Since is when the first of them did (epoch ms).
	Earlier int32
	Since   int64
}

// Retry makes the record for a retry topic.
func (f *Failure) Retry(rec *Record, topic string) Outgoing {
	m := f.past(rec)
	headers := m.appendTo(m.keep(rec.Headers, isRequest), f, rec)
	return Outgoing{Topic: topic, Key: rec.Key, Value: rec.Value, Headers: m.appendRoute(headers, f, rec)}
}

// appendRoute adds the headers that bring a retry or a replay back to this consumer.
func (m *past) appendRoute(headers []Header, f *Failure, rec *Record) []Header {
	if !m.born {
		headers = appendOrigin(headers, placeOf(rec))
	}
	if f.Topic != "" && m.bornIn(rec) != f.Topic {
		headers = appendText(headers, HeaderTargetTopic, f.home())
	}
	return headers
}

// DeadLetter makes the record for a dead-letter topic.
func (f *Failure) DeadLetter(rec *Record, topic string, reason Reason) Outgoing {
	m := f.past(rec)
	headers := m.keep(rec.Headers, func(key []byte) bool { return isRequest(key) || isVerdict(key) })
	headers = appendVerdict(m.appendTo(headers, f, rec), reason, f.detail(), f.At)
	return Outgoing{Topic: topic, Key: rec.Key, Value: rec.Value, Headers: m.appendRoute(headers, f, rec)}
}

// Pointer makes the small record for a dead-letter topic that does not take the dead
// letter for its size: it says where the record is (see Message.Pointer).
func (f *Failure) Pointer(rec *Record, topic string, reason Reason) Outgoing {
	letter := *rec
	letter.Headers = f.DeadLetter(rec, topic, reason).Headers
	ref := Refusal{Reason: reason, Detail: f.detail()}
	return Pack(&letter, nil, nil).Pointer(placeOf(rec), topic, ref, f.At)
}

// Attempt is the number of this failed attempt, 1 for the first, as far as the record's
// headers can be read: what cannot be is no reason to lose the record or to condemn it.
func (f *Failure) Attempt(rec *Record) int32 {
	m := f.past(rec)
	return m.next(f)
}

// home is where the retry comes back to.
func (f *Failure) home() string {
	if f.Group == "" {
		return f.Topic
	}
	return RedeliveryTopic(f.Topic, f.Group)
}

// detail is the failure in one line.
func (f *Failure) detail() string {
	switch {
	case f.Class == "":
		return oneLine(f.Message, maxDetail)
	case f.Message == "":
		return oneLine(f.Class, maxDetail)
	}
	return oneLine(f.Class+": "+f.Message, maxDetail)
}

// past is what a record's headers say of its failures so far.
type past struct {
	failed   int32 // attempts
	first    int64 // epoch ms; 0: not known
	born     bool  // some header says where
	topic    *Header
	stranger bool             // it is the past of another record
	last     [originSlots]int // where the last header of each name is that is written once
}

func (f *Failure) past(rec *Record) past {
	var h fields
	h.collect(rec.Headers)
	var m past
	if f.Topic != "" && rec.Topic == f.Topic && h.originalTopic != nil && string(h.originalTopic.Value) != f.Topic {
		m.stranger = true
		return m
	}
	m.topic = h.originalTopic
	m.failed = max(lenientCount(h.count), lenientCount(h.attempt))
	if h.firstFailure != nil {
		if at, kind, ref := readTime(HeaderFirstFailureTime, h.firstFailure.Value); ref == nil && kind == whole {
			m.first = at
		}
	}
	for i := range rec.Headers {
		key := rec.Headers[i].Key
		if slot := originSlot(key); slot >= 0 {
			m.last[slot] = i
			m.born = m.born || saysOrigin(key)
		}
	}
	return m
}

// next is the number of the attempt that has failed now.
func (m *past) next(f *Failure) int32 {
	return int32(min(int64(m.failed)+int64(f.Earlier)+1, math.MaxInt32))
}

// bornIn is the topic that the retry will say it was born in.
func (m *past) bornIn(rec *Record) string {
	switch {
	case m.topic != nil:
		return string(m.topic.Value)
	case m.born:
		return "" // it tells an offset and not of what
	}
	return rec.Topic
}

// keep gives the headers that stay, with room for those of the failure.
func (m *past) keep(headers []Header, drop func(key []byte) bool) []Header {
	kept := make([]Header, 0, len(headers)+failureHeaders)
	for i, h := range headers {
		switch slot := originSlot(h.Key); {
		case slot >= 0 && (m.stranger || m.last[slot] != i):
			// Of a name that is repeated the last value counts, and it has one on output.
		case slot < 0 && (isFailure(h.Key) || drop(h.Key)):
		case m.stranger && string(h.Key) == HeaderRetryExcused:
		default:
			kept = append(kept, h)
		}
	}
	return kept
}

// appendTo writes what is said of the failure.
func (m *past) appendTo(headers []Header, f *Failure, rec *Record) []Header {
	headers, _ = appendNumber(headers, nil, []byte(HeaderRetryCount), int64(m.next(f)))
	headers = appendText(headers, HeaderLastErrorClass, shorten(f.Class, maxErrorClass))
	headers = appendText(headers, HeaderLastErrorMsg, shorten(f.Message, maxErrorMessage))
	headers = appendText(headers, HeaderErrorStack, shorten(f.Stack, maxErrorStack))
	headers = appendText(headers, HeaderPreviousTopic, rec.Topic)
	first := cmp.Or(m.first, f.Since, f.At)
	headers, _ = appendNumber(headers, nil, []byte(HeaderFirstFailureTime), first)
	return appendText(headers, HeaderTargetGroup, f.Group)
}

func appendText(headers []Header, name, value string) []Header {
	if value == "" {
		return headers
	}
	return append(headers, Header{Key: []byte(name), Value: []byte(value)})
}

// shorten cuts what is too long without splitting a character.
func shorten[T string | []byte](s T, limit int) T {
	if len(s) > limit {
		return cut(s, limit)
	}
	return s
}

func placeOf(rec *Record) Origin {
	return Origin{Topic: rec.Topic, Partition: rec.Partition, Offset: rec.Offset}
}

func lenientCount(h *Header) int32 {
	if h == nil {
		return 0
	}
	n, kind := readInteger(h.Value)
	switch {
	case kind == overflow || kind == whole && n > math.MaxInt32:
		return math.MaxInt32
	case kind != whole || n < 0:
		return 0
	}
	return int32(n)
}

// isRequest says whether a header asked for the delivery that failed: left over, it would
// ask for another.
func isRequest(key []byte) bool {
	switch string(key) {
	case HeaderTargetTopic, HeaderDelayMS, HeaderNextRetryTime, HeaderDeliverAt:
		return true
	}
	return isLifecycle(key)
}

// isFailure says whether a header is written anew by each failure. The scheduler's own
// count goes into ours.
func isFailure(key []byte) bool {
	switch string(key) {
	case HeaderRetryCount, HeaderRetryAttempt, HeaderLastErrorClass, HeaderLastErrorMsg, HeaderErrorStack,
		HeaderPreviousTopic, HeaderFirstFailureTime, HeaderTargetGroup:
		return true
	}
	return false
}

// originSlots is how many headers are written once.
const originSlots = 4

// originSlot numbers them; -1: it is none.
func originSlot(key []byte) int {
	switch string(key) {
	case HeaderOriginalTopic:
		return 0
	case HeaderOriginalPartition:
		return 1
	case HeaderOriginalOffset:
		return 2
	case HeaderInitialOffset:
		return 3
	}
	return -1
}
