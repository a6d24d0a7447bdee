package delay

import (
	"bytes"
	"strings"

	"delay-scheduler/delay/internal/dialect"
)

// Route says whether a dead letter should be replayed somewhere other than its original topic.
type Route struct {
	// Target is the target-topic header, to which a replay goes instead of the original topic. It may be empty.
	Target string `json:"target_topic,omitempty"`
	// Doubt, if set, says why the replay destination (Target, or else the original topic) cannot be trusted.
	Doubt string `json:"target_doubt,omitempty"`
}

// Route returns where the dead letter should be replayed, if that is not its original topic, and any reason
// to distrust the destination.
func (e *Envelope) Route() Route { return e.history.route(e.rec) }

// letterConflict describes how a dead letter's headers disagree about its original topic, or returns "". For a dead
// letter that the scheduler wrote, it also compares the headers with the source topic that the record came from.
func (h *history) letterConflict(rec *Record) string {
	p := h.previous()
	if p.Topic == "" || p.Offset < 0 {
		return describeConflict(h.Conflict(rec.Topic, false))
	}
	why := describeConflict(h.Conflict(p.Topic, false))
	if t := h.Get(dialect.DLQDetail); why == "" && t != nil {
		// The headers agree with each other, but may contradict the source's business_topic setting, which this code cannot see.
		// If they did, the scheduler described the conflict in the dlq-detail header, so take the text from there.
		if found, _, ok := bytes.Cut(t.Bytes, []byte(conflictAdvice)); ok {
			return oneLine(string(found), maxDetail)
		}
	}
	return why
}

func (h *history) route(rec *Record) Route {
	conflict := h.letterConflict(rec)
	value := Find(rec.Headers, HeaderTargetTopic)
	// In a dead letter that another framework wrote, a target-topic header is left over from an earlier delivery. Ignore it.
	leftover := h.Get(dialect.DLQReason) == nil && (conflict != "" || !h.HasNativeOrigin())
	if len(value) == 0 || leftover || h.returnsToSource() {
		return Route{Doubt: conflict}
	}
	r := Route{Target: oneLine(string(shorten(value, maxTopicName+1)), maxTopicName)}
	if r.Target == h.originPosition().Topic && h.group() == "" && conflict == "" {
		return Route{}
	}
	switch reason := h.reason(); {
	case r.Target != string(value) || !ValidTopic(r.Target) || strings.HasPrefix(r.Target, "__"):
		r.Doubt = HeaderTargetTopic + " " + show(value) + " is illegal or internal"
	case reason == ReasonTargetRefused, reason == ReasonLoop, reason == ReasonMalformedHeader, reason == ReasonDelayOutOfRange:
		// The scheduler refused this record. A replay straight to its target would bypass targets.allow and the due time.
		r.Doubt = "the request for " + HeaderTargetTopic + " " + show(value) + " was refused with " + string(reason)
	}
	return r
}

// returnsToSource reports whether the record was dead-lettered straight from its delay topic, without a
// delivery. Such a record is replayed to the delay topic, so that the scheduler checks its due time and target.
func (h *history) returnsToSource() bool {
	origin := h.originPosition().Topic
	if previous := h.previous(); origin == "" || previous.Offset >= 0 && previous.Topic != "" && previous.Topic != origin {
		return false
	}
	if _, role := Locate(origin); role != RoleBusiness {
		return role == RoleDelay
	}
	return h.neverForwarded(origin) && h.reason() != ReasonMaxRetryExceeded
}

// conflictAdvice is the fix that dlq-detail suggests when a record's headers disagree about its original topic.
const conflictAdvice = ": do not copy failure headers to other records, or set " + HeaderTargetTopic

// conflict describes how a record's headers disagree about its original topic, or returns "". The parameter topic is where
// the record was read. If r.BusinessTopic is set, the headers are compared with that topic instead.
func (r *Rules) conflict(h *dialect.History, topic string) string {
	if r.BusinessTopic == "" {
		return describeConflict(h.Conflict(topic, false))
	}
	return describeConflict(h.Conflict(r.BusinessTopic, true))
}

// describeConflict names two headers that disagree about a record's origin. It returns "" for nils.
func describeConflict(a, b *dialect.Value) string {
	if a == nil {
		return ""
	}
	return a.Spec.Name + " " + show(a.Bytes) + " conflicts with " + b.Spec.Name + " " + show(b.Bytes)
}
