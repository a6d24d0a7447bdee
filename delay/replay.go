package delay

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"delay-scheduler/delay/internal/dialect"
)

// Replay says how a dead letter is sent again.
type Replay struct {
	To   string   // the topic to send to
	From Position // where the dead letter is
	At   int64    // epoch ms
	// Retry sends the record through the scheduler. To must then be a retry topic, and the record is due after Delay.
	Retry bool
	Delay time.Duration
	// Source has the rules of To if that is a source. It may be nil, and matters only for records with an origin-time.
	Source *Rules
}

// errNoRecord is the error for a dead letter that has no payload to replay, such as one made by Message.Pointer.
var errNoRecord = errors.New("the dead letter does not contain the original record")

// replayHeaders is the maximum number of headers that a replay adds.
const replayHeaders = 7

var (
	keyDelayMS      = []byte(HeaderDelayMS)
	keyReplayCount  = []byte(HeaderReplayCount)
	keyReplayedFrom = []byte(HeaderReplayedFrom)
	keyReplayTime   = []byte(HeaderReplayTime)
)

// Make builds the record to replay. It keeps the key, the value, the application's headers and the original position. It
// removes the failure and dead-letter headers of all frameworks, so attempts count from zero. Any error wraps errNoRecord.
func (r Replay) Make(rec *Record) (Outgoing, error) {
	var h history
	h.read(rec.Headers)
	h.dropOwnError()
	if err := h.checkReplayable(rec); err != nil {
		return Outgoing{}, err
	}
	headers := make([]Header, 0, len(rec.Headers)+replayHeaders)
	for _, header := range rec.Headers {
		if isCommand(header.Key) && header.Value != nil { // Refuse to replay a cancel: consumers would get it as an ordinary record.
			return Outgoing{}, fmt.Errorf("%w: it is a rejected cancel (%s); cancel the record again", errNoRecord, header.Key)
		}
		if r.keeps(header.Key, &h) {
			headers = append(headers, header)
		}
	}
	if h.letterConflict(rec) == "" || r.Retry {
		headers = h.appendNativeOrigin(headers)
	} else {
		// The headers disagree about the original topic. Drop all failure headers, or the next failure could be misrouted.
		headers = slices.DeleteFunc(headers, func(h Header) bool { return dialect.Lookup(h.Key) != nil || isOriginalTimestamp(h.Key) })
	}
	if r.dueAtOnce(rec, &h) {
		headers = r.makeDue(rec, headers)
	}
	b := make([]byte, 0, 64+len(r.From.Topic))
	if r.Retry {
		headers, b = appendNumber(headers, b, keyDelayMS, max(ceilMilliseconds(r.Delay), 0))
	}
	headers, b = appendNumber(headers, b, keyReplayCount, min(int64(h.replays())+1, math.MaxInt32))
	headers, b = appendNumber(headers, b, keyReplayTime, r.At)
	from := len(b)
	b = appendPosition(b, r.From.Topic, r.From.Partition, r.From.Offset)
	headers = append(headers, Header{Key: keyReplayedFrom, Value: b[from:len(b):len(b)]})
	return Outgoing{Topic: r.To, Key: rec.Key, Value: rec.Value, Headers: headers}, nil
}

func (r *Replay) keeps(key []byte, h *history) bool {
	if t := dialect.Lookup(key); t != nil {
		switch t.Field {
		case dialect.OriginTopic, dialect.OriginPartition, dialect.OriginOffset, dialect.PreviousTopic:
			// Keep only the headers named original-* (ours) and original.*. Other frameworks' headers for the origin would make
			// those frameworks treat the record as failed. If the origin was read from such headers, drop original-* too:
			// appendNativeOrigin writes them anew.
			return t.Dialect == dialect.Dotted || t.Dialect == dialect.Native && !(h.HasForeignOrigin() && isOriginHeader(key))
		case dialect.Group:
			return t.Dialect == dialect.Native && r.Retry
		}
		return false
	}
	switch string(key) {
	case HeaderOriginalTimestamp:
		return !h.HasForeignOrigin() // A library writes it with original-topic, so without that it is another record's.
	case HeaderTargetTopic:
		return r.Retry || h.neverForwarded(r.To)
	case HeaderDelayMS, HeaderNextRetryTime, HeaderDeliverAt:
		return !r.Retry && h.neverForwarded(r.To)
	case HeaderDelayID, HeaderDelayDue, HeaderDelayHops, HeaderDLQName, HeaderDLQExpiresAt, HeaderDLQCarry, HeaderDLQRescheduled:
		return false
	case HeaderRetrySnooze, HeaderRetrySnoozes:
		return false
	case HeaderDelayDeadline, HeaderDelayDeadlineFor: // Drop the deadline: an operator who replays a record wants it delivered even if it has expired.
		return false
	}
	return !isLifecycle(key)
}

// neverForwarded reports whether the dead letter never reached a consumer and is being replayed to the topic it was first
// written to. Only such a replay keeps headers such as delay-ms; any other topic would take them as a new request for a delay.
func (h *history) neverForwarded(to string) bool {
	origin := h.Get(dialect.OriginTopic)
	return origin != nil && string(origin.Bytes) == to &&
		h.Get(dialect.Failures) == nil && h.Get(dialect.LastRetry) == nil && h.Get(dialect.ErrorClass) == nil && h.Get(dialect.ErrorMessage) == nil
}

// appendNativeOrigin appends the scheduler's original-* headers if only another framework's headers give the origin.
func (h *history) appendNativeOrigin(headers []Header) []Header {
	p := h.originPosition()
	switch {
	case p.IsZero() || !h.HasForeignOrigin():
		return headers
	case p.Offset < 0:
		return append(headers, Header{Key: keyOriginalTopic, Value: []byte(p.Topic)})
	}
	return appendOrigin(headers, Origin{Topic: p.Topic, Partition: p.Partition, Offset: p.Offset})
}

// checkReplayable returns errNoRecord if the dead letter holds only the position of a record stored
// elsewhere. Consumers would read a replay of its null value as a tombstone.
func (h *history) checkReplayable(rec *Record) error {
	if rec.Value != nil {
		return nil
	}
	if t := h.Get(dialect.DLQPointer); t != nil {
		return fmt.Errorf("%w: the record was too large for the dead-letter topic and is at %s", errNoRecord, show(t.Bytes))
	}
	if ref := checkPayload(&h.History, rec); ref != nil {
		return fmt.Errorf("%w: %s", errNoRecord, ref.Detail)
	}
	return nil
}

// Origin returns where the record was originally produced (see Letter.Born).
func (e *Envelope) Origin() Position { return e.history.originPosition() }

// Previous returns where the record was before the dead-letter topic (see Letter.Previous).
func (e *Envelope) Previous() Position { return e.history.previous() }

// FailedGroup returns the consumer group that failed on the record, from the headers of any framework, or "".
func (e *Envelope) FailedGroup() string { return string(e.history.Values[dialect.Group].Bytes) }

// CompareReplays orders records that Replay.Make has built. It returns 0 if they have the same topic, key, value, replay
// count and headers, apart from the headers that describe a failure or name the dead letter. Null differs from empty.
func CompareReplays(a, b *Outgoing) int {
	c := cmp.Or(cmp.Compare(a.Topic, b.Topic), compareNullable(a.Key, b.Key), compareNullable(a.Value, b.Value))
	x := fromCompared(a.Headers)
	y := fromCompared(b.Headers)
	for c == 0 && min(len(x), len(y)) > 0 {
		c = cmp.Or(bytes.Compare(x[0].Key, y[0].Key), compareNullable(x[0].Value, y[0].Value))
		x = fromCompared(x[1:])
		y = fromCompared(y[1:])
	}
	return cmp.Or(c, cmp.Compare(len(x), len(y)))
}

// fromCompared drops the leading headers that CompareReplays ignores.
func fromCompared(headers []Header) []Header {
	for i := range headers {
		if isOriginalTimestamp(headers[i].Key) {
			continue
		}
		if t := dialect.Lookup(headers[i].Key); t == nil || t.Field == dialect.ReplayCount {
			return headers[i:]
		}
	}
	return nil
}

func compareNullable(a, b []byte) int {
	switch {
	case a == nil && b != nil:
		return -1
	case a != nil && b == nil:
		return 1
	}
	return bytes.Compare(a, b)
}

var keyReplayDue = []byte(HeaderDeliverAt)

// FailedOnSending reports whether a dead letter's reason and detail say that the brokers rejected the record, or that the rules
// refused it when it was to be sent. The scheduler sends only due records, so such a record has served its delay.
func FailedOnSending(reason Reason, detail string) bool {
	if reason.Deferrable() && strings.HasPrefix(detail, whenDuePrefix) {
		return true
	}
	switch reason {
	case ReasonUnknownTopic, ReasonNotAuthorized, ReasonRecordTooLarge:
		return true
	case ReasonTargetRefused:
		// The target rules give this reason too, on reading. Only the brokers' answer follows the name after a colon.
		rest, named := strings.CutPrefix(detail, HeaderTargetTopic+` "`)
		_, rest, _ = strings.Cut(rest, `"`)
		return named && strings.HasPrefix(rest, ": ")
	}
	return false
}

// DueAtOnce reports whether the replay returns a dead letter to its source without the delay, which it has served.
func (r Replay) DueAtOnce(e *Envelope) bool { return r.dueAtOnce(e.rec, &e.history) }

func (r *Replay) dueAtOnce(rec *Record, h *history) bool {
	if r.Retry || !ValidTopic(string(Find(rec.Headers, HeaderTargetTopic))) {
		return false
	}
	toSource := h.returnsToSource() && h.originPosition().Topic == r.To
	return toSource && FailedOnSending(h.reason(), string(Find(rec.Headers, HeaderDLQDetail)))
}

// makeDue replaces the scheduling headers of a replayed record by ones that make it due now. They take precedence over
// the source's own delay. rec is the dead letter.
func (r *Replay) makeDue(rec *Record, headers []Header) []Header {
	headers = withoutHeaders(headers, HeaderDelayMS, HeaderNextRetryTime, HeaderDeliverAt)
	if Find(headers, HeaderTargetTopic) == nil {
		headers = append(headers, Header{Key: []byte(HeaderTargetTopic), Value: Find(rec.Headers, HeaderTargetTopic)})
	}
	now := Header{Key: keyReplayDue, Value: strconv.AppendInt(nil, r.At, 10)}
	noDelay := Header{Key: keyDelayMS, Value: []byte("0")}
	// A source with base: origin-time counts both delay-ms and max_delay from that header. There, a delay of 0 can exceed
	// max_lateness, and the current time can exceed max_delay.
	switch origin := Find(headers, HeaderOriginTime); {
	case origin == nil:
		return append(headers, now)
	case r.Source == nil || !r.Source.OriginTime:
		return append(headers, noDelay)
	case r.withinMaxDelay(origin):
		return append(headers, now)
	case r.Source.MaxLateness == 0:
		return append(headers, noDelay)
	}
	return append(withoutHeaders(headers, HeaderOriginTime), now)
}

func (r *Replay) withinMaxDelay(originTime []byte) bool {
	n := numbers{order: r.Source.Integers}
	at, _, ref := n.time(HeaderOriginTime, originTime)
	return ref == nil && r.At-at <= r.Source.MaxDelay.Milliseconds()
}

func withoutHeaders(headers []Header, names ...string) []Header {
	return slices.DeleteFunc(headers, func(h Header) bool { return slices.Contains(names, string(h.Key)) })
}

// RenewDue moves the due time of a record that Replay.Make has made due at once to now, in epoch ms. Otherwise the time that
// the record waits for a rate limit would count against max_lateness.
func RenewDue(out *Outgoing, now int64) {
	for i := range out.Headers {
		if bytes.Equal(out.Headers[i].Key, keyReplayDue) {
			out.Headers[i].Value = strconv.AppendInt(nil, now, 10)
		}
	}
}
