package delay

import (
	"bytes"
	"slices"
	"strconv"
	"strings"
)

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
