package delay

import (
	"bytes"
	"strings"
)

// Route is what a dead letter says about its destination, beyond its original topic.
type Route struct {
	// Target is the target-topic that replaces the original topic; empty if there is none.
	Target string `json:"target_topic,omitempty"`
	// Doubt is why Target, or without a Target the original topic, cannot be trusted.
	Doubt string `json:"target_doubt,omitempty"`
}

// Route is as in Letter.
func (e *Envelope) Route() Route { return e.past.route(e.rec) }

// letterConflict is conflict for a dead letter. If the scheduler wrote it, the source topic
// decides, as it did for the retry.
func (h *history) letterConflict(rec *Record) string {
	p := h.previous()
	if p.Topic == "" || p.Offset < 0 {
		return h.conflict(rec.Topic)
	}
	why := h.conflict(p.Topic)
	if t := h.of(deathDetail); why == "" && t != nil {
		// Only the scheduler knew the source's business topic, so its finding stands.
		if found, _, ok := bytes.Cut(t.value, []byte(conflictAdvice)); ok {
			return oneLine(string(found), maxDetail)
		}
	}
	return why
}

func (h *history) route(rec *Record) Route {
	conflict := h.letterConflict(rec)
	value := Find(rec.Headers, HeaderTargetTopic)
	// Other frameworks keep the target-topic of an earlier delivery; our writers remove it.
	leftover := h.of(deathReason) == nil && (conflict != "" || !h.bornByUs())
	if len(value) == 0 || leftover || h.returnsToSource() {
		return Route{Doubt: conflict}
	}
	r := Route{Target: oneLine(string(shorten(value, maxTopicName+1)), maxTopicName)}
	if r.Target == h.birthplace().Topic && h.group() == "" && conflict == "" {
		return Route{}
	}
	switch reason := h.reason(); {
	case r.Target != string(value) || !ValidTopic(r.Target) || strings.HasPrefix(r.Target, "__"):
		r.Doubt = HeaderTargetTopic + " " + show(value) + " is illegal or internal"
	case reason == ReasonTargetRefused, reason == ReasonLoop, reason == ReasonMalformedHeader, reason == ReasonDelayOutOfRange:
		// Writing to the target would bypass targets.allow and the due time.
		r.Doubt = "the request for " + HeaderTargetTopic + " " + show(value) + " was refused with " + string(reason)
	}
	return r
}

// returnsToSource reports whether the dead letter is a request that never left its delay
// topic. It is replayed there, so that the scheduler checks its due time and target.
func (h *history) returnsToSource() bool {
	born := h.birthplace().Topic
	if previous := h.previous(); born == "" || previous.Offset >= 0 && previous.Topic != "" && previous.Topic != born {
		return false
	}
	if _, role := Locate(born); role != RoleBusiness {
		return role == RoleDelay
	}
	return h.unsent(born) && h.reason() != ReasonMaxRetryExceeded
}
