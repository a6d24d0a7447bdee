package delay

import (
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
	"strings"
)

// The headers that name, cancel and expire a record. They are removed when a record is forwarded or replayed. If
// delay-name were kept, a record that came back to a source would cancel a newer record with the same name.
const (
	HeaderDelayName      = "delay-name"
	HeaderDelayCancel    = "delay-cancel"
	HeaderDelayExpiresAt = "delay-expires-at"
	HeaderDelayControl   = "delay-control"
)

// On a dead letter, delay-name, delay-cancel, delay-expires-at and delay-control are renamed to these headers.
const (
	HeaderDLQName      = "dlq-name"
	HeaderDLQCancel    = "dlq-cancel"
	HeaderDLQExpiresAt = "dlq-expires-at"
	HeaderDLQControl   = "dlq-control"
)

// MaxName is the length limit of a delay-name or delay-cancel header's value, in bytes.
const MaxName = 256

// EffectKind says what a record does to the pending records before it in its partition.
type EffectKind uint8

// The kinds of effect.
const (
	// NoEffect applies to an ordinary record, and to one whose name or cancel header is malformed.
	NoEffect EffectKind = iota
	// Replaces marks a record with a delay-name. It cancels the earlier pending record of that name, even if
	// the new record is itself invalid and is dead-lettered.
	Replaces
	// Cancels marks a cancel record, which cancels the pending record that it names. It is never forwarded or dead-lettered.
	Cancels
	// Controls marks a control record, which cancels records by offset. A control record is dead-lettered if it
	// is invalid (see ReadControl) or was written for another topic (see Control.For).
	Controls
)

// Effect describes how a record replaces or cancels earlier records. It depends only on the record's key and
// headers, never on the configuration. The caller decides whether a cancelled record must also have the same key.
type Effect struct {
	Kind EffectKind
	Name []byte // the value of delay-name or delay-cancel; it shares the record's memory
	// Extended is set if the record has a header that the original reading (see Parser.Released) ignores: delay-name, delay-cancel,
	// delay-expires-at, delay-control or delay-carry.
	Extended bool
	// Copy is set if the record is an earlier pending record appended again, as a valid delay-carry header
	// shows. Kind and Name then describe that earlier record.
	Copy bool
}

// EffectOf returns how a record replaces or cancels earlier records. Call it before Parser.Parse, which
// refuses cancel records and control records because they have no target.
func EffectOf(rec *Record) Effect { return effectOf(rec, false) }

func effectOf(rec *Record, keepsNulls bool) Effect {
	var f lifecycleFields
	headers := rec.Headers
	_, carried := copyIn(rec)
	if carried {
		headers = headers[:len(headers)-1]
	}
	for i := range headers {
		if headers[i].Value != nil || keepsNulls {
			f.take(&headers[i])
		}
	}
	if f.none() {
		return Effect{Copy: carried, Extended: carried}
	}
	e, _ := f.effect(rec)
	e.Copy = carried
	e.Extended = e.Extended || carried
	return e
}

// lifecycleFields holds a record's last delay-name, delay-cancel, delay-expires-at, delay-control and delay-carry
// header. A missing header is nil.
type lifecycleFields struct{ name, cancel, expires, control, carry *Header }

func (f *lifecycleFields) take(h *Header) {
	switch string(h.Key) {
	case HeaderDelayName:
		f.name = h
	case HeaderDelayCancel:
		f.cancel = h
	case HeaderDelayExpiresAt:
		f.expires = h
	case HeaderDelayControl:
		f.control = h
	case HeaderDelayCarry:
		f.carry = h
	}
}

// none reports whether the record has none of these headers, as most do.
func (f *lifecycleFields) none() bool {
	return f.name == nil && f.cancel == nil && f.expires == nil && f.control == nil && f.carry == nil
}

// effect returns the record's effect, or the problem that makes its name or cancel header invalid.
func (f *lifecycleFields) effect(rec *Record) (e Effect, problem string) {
	e.Extended = !f.none()
	h := f.name
	kind := Replaces
	if h == nil {
		h = f.cancel
		kind = Cancels
	}
	switch {
	case f.carry != nil:
		return e, whyCarryIsRefused(rec)
	case h == nil && f.control != nil:
		e.Kind = Controls
	case h == nil:
	case f.control != nil:
		return e, "the record has both " + string(h.Key) + " and " + HeaderDelayControl + ": remove " + HeaderDelayControl
	case f.name != nil && f.cancel != nil:
		return e, "the record has both " + HeaderDelayName + " and " + HeaderDelayCancel + ": use one; " + HeaderDelayName + " alone replaces"
	case len(h.Value) == 0:
		return e, string(h.Key) + " is empty: use a name of 1 to " + strconv.Itoa(MaxName) + " bytes"
	case len(h.Value) > MaxName:
		return e, string(h.Key) + " has " + strconv.Itoa(len(h.Value)) + " bytes: use a name of 1 to " + strconv.Itoa(MaxName) + " bytes"
	case rec.Key == nil:
		return e, string(h.Key) + " needs a record key: give a record and its cancel the same key, so that they share a partition"
	default:
		e.Kind = kind
		e.Name = h.Value
	}
	return e, ""
}

// read returns whether the record has a delay-name and when it expires, or why those headers are invalid. For a malformed header
// it sets Refusal.FromRules, which says that another process may accept the record. The original reading ignores these headers.
func (f *lifecycleFields) read(rec *Record, order Integers) (named bool, expires int64, ref *Refusal) {
	e, problem := f.effect(rec)
	named = e.Kind == Replaces
	switch {
	case problem != "":
		return false, 0, malformedHere(problem)
	case e.Kind == Cancels:
		return false, 0, malformedHere("a record with " + HeaderDelayCancel + " is never forwarded")
	case e.Kind == Controls:
		return false, 0, malformedHere(whyControlIsRefused(rec))
	case f.expires == nil:
		return named, 0, nil
	}
	expires, kind, ref := (&numbers{order: order}).time(HeaderDelayExpiresAt, f.expires.Value)
	switch {
	case ref != nil:
		return named, 0, malformedHere(ref.Detail)
	case kind == overflow:
		return named, 0, outOfRange(HeaderDelayExpiresAt + " " + show(f.expires.Value) + " is beyond 2^63-1")
	}
	return named, expires, nil
}

// isLifecycle reports whether key is a header that matters only while a record is pending, such as delay-name or delay-carry.
func isLifecycle(key []byte) bool { return deadLetterKey(key) != "" || isChange(key) }

// isCommand reports whether a header key marks a dead letter as a rejected cancel record or control record.
// The key is normally dlq-cancel or dlq-control, but a stored dead letter can also have delay-cancel or delay-control.
func isCommand(key []byte) bool {
	switch string(key) {
	case HeaderDLQCancel, HeaderDLQControl, HeaderDelayCancel, HeaderDelayControl:
		return true
	}
	return false
}

// deadLetterKey returns the name that a header gets on a dead letter, such as dlq-name for delay-name, or "" if unchanged.
func deadLetterKey(key []byte) string {
	switch string(key) {
	case HeaderDelayName:
		return HeaderDLQName
	case HeaderDelayCancel:
		return HeaderDLQCancel
	case HeaderDelayExpiresAt:
		return HeaderDLQExpiresAt
	case HeaderDelayControl:
		return HeaderDLQControl
	case HeaderDelayCarry:
		return HeaderDLQCarry
	case HeaderDelayRescheduled:
		return HeaderDLQRescheduled
	}
	return ""
}

// onDeadLetter renames a header such as delay-name to dlq-name, so that a dead letter copied to a source cancels nothing.
func onDeadLetter(h Header) Header {
	if key := deadLetterKey(h.Key); key != "" {
		h.Key = []byte(key)
	}
	return h
}

const (
	// MaxControlOffsets is the most offsets that one control record may list for cancelling.
	MaxControlOffsets = 1024
	// controlCancel is the value of a control record's delay-control header: the operation, "cancel", and format version 1.
	controlCancel   = "cancel1"
	maxControlBytes = 32 << 10
	// noTopicID is the all-zero topic id, as Kafka prints it for a topic without an id.
	noTopicID = "AAAAAAAAAAAAAAAAAAAAAA"
)

// Control is the value of a control record, which cancels records of its own partition by offset. The value
// names that partition, so a control record that is mirrored or copied elsewhere cancels nothing.
type Control struct {
	Topic     string  `json:"topic"`
	TopicID   string  `json:"topic_id"` // as Kafka's tools print it
	Partition int32   `json:"partition"`
	Offsets   []int64 `json:"offsets"` // ascending
}

// Record returns the control record that cancels the records at c.Offsets. It must be written to c.Partition.
func (c *Control) Record() Outgoing {
	value, _ := json.Marshal(c) // Marshalling strings and numbers cannot fail.
	return Outgoing{Topic: c.Topic, Value: value, Headers: appendText(nil, HeaderDelayControl, controlCancel)}
}

// Confirmation returns a record which says that the records at c.Offsets were cancelled before they were sent. It is a
// VerdictRequest with a control record's value. So it cancels nothing in any release, and is no dead letter in a mirrored topic.
func (c *Control) Confirmation() Outgoing {
	out := VerdictRequest(c.Topic)
	out.Value = c.Record().Value
	return out
}

// Confirmed returns the offsets that a Confirmation lists. It returns nil for any other record, and for another topic's.
func Confirmed(rec *Record, topicID string) []int64 {
	if !IsVerdictRequest(rec) {
		return nil
	}
	c, err := readControlValue(rec)
	if err != nil || !c.For(topicID) {
		return nil
	}
	return c.Offsets
}

// ReadControl parses and validates a control record, which cancels records by offset. It does not check the
// topic id; call Control.For for that.
func ReadControl(rec *Record) (*Control, error) {
	if op := Find(rec.Headers, HeaderDelayControl); string(op) != controlCancel {
		return nil, fmt.Errorf("the operation %s is unknown", show(op))
	}
	return readControlValue(rec)
}

func readControlValue(rec *Record) (*Control, error) {
	c := &Control{Partition: -1}
	if len(rec.Value) > maxControlBytes || json.Unmarshal(rec.Value, c) != nil {
		return nil, errors.New("the value is not a list of positions")
	}
	if c.Topic != rec.Topic || c.Partition != rec.Partition {
		return nil, fmt.Errorf("it was written for partition %d of topic %s", c.Partition, show([]byte(c.Topic)))
	}
	if n := len(c.Offsets); n == 0 || n > MaxControlOffsets {
		return nil, fmt.Errorf("it has %d offsets instead of 1 to %d", n, MaxControlOffsets)
	}
	last := int64(-1)
	for _, offset := range c.Offsets {
		if offset <= last || offset >= rec.Offset {
			return nil, fmt.Errorf("offset %d is out of order or not below the control record", offset)
		}
		last = offset
	}
	return c, nil
}

// For reports whether the control record was written for the topic with the given id. If either id is missing, as
// on brokers too old for topic ids, For returns true.
func (c *Control) For(topicID string) bool {
	return c.TopicID == topicID || c.TopicID == noTopicID || topicID == noTopicID
}

func whyControlIsRefused(rec *Record) string {
	why := "it was written for another topic id"
	if _, err := ReadControl(rec); err != nil {
		why = err.Error()
	}
	return HeaderDelayControl + " cancels nothing: " + why + "; cancel by position with scheduler pending cancel"
}

// Position identifies a record. Its text form is topic/partition/offset.
type Position struct {
	Topic     string
	Partition int32
	// Offset is -1 where only the topic is known.
	Offset int64
}

// ErrPosition is the error for text that is not a valid position.
var ErrPosition = errors.New("want topic/partition/offset, such as orders-dlq/0/42")

const maxPosition = maxTopicName + len("/2147483647/9223372036854775807")

// ParsePosition parses topic/partition/offset. A topic alone gives partition and offset -1.
func ParsePosition(s string) (Position, error) {
	topic, place, whole := strings.Cut(s, "/")
	if !ValidTopic(topic) {
		return Position{}, fmt.Errorf("%q: %w", shorten(s, maxPosition), ErrPosition)
	}
	if !whole {
		return Position{Topic: topic, Partition: -1, Offset: -1}, nil
	}
	first, second, _ := strings.Cut(place, "/")
	partition, err := strconv.ParseUint(first, 10, 31)
	if err != nil {
		return Position{}, fmt.Errorf("%q: %w", s, ErrPosition)
	}
	offset, err := strconv.ParseUint(second, 10, 63)
	if err != nil {
		return Position{}, fmt.Errorf("%q: %w", s, ErrPosition)
	}
	return Position{Topic: topic, Partition: int32(partition), Offset: int64(offset)}, nil
}

// IsZero reports whether the position is empty.
func (p Position) IsZero() bool { return p.Topic == "" }

// String returns topic/partition/offset, or only the topic if the offset is unknown.
func (p Position) String() string {
	if p.Topic == "" || p.Offset < 0 {
		return p.Topic
	}
	return string(appendPosition(nil, p.Topic, p.Partition, p.Offset))
}

// MarshalText implements encoding.TextMarshaler.
func (p Position) MarshalText() ([]byte, error) { return []byte(p.String()), nil }

// UnmarshalText implements encoding.TextUnmarshaler.
func (p *Position) UnmarshalText(b []byte) (err error) {
	if len(b) == 0 {
		*p = Position{}
		return nil
	}
	*p, err = ParsePosition(string(b))
	return err
}
