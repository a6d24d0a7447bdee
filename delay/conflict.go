package delay

import "bytes"

// failedIn tracks the topics that a record's headers say it failed in. They disagree when a
// service copied the headers of its input to its output, and the output failed in turn.
type failedIn struct {
	appended  telling // the last in header order
	prepended telling // the first of SmallRye, which puts new headers in front
	other     telling // the last that is not original-topic
}

func (f *failedIn) take(t *term, topic []byte) {
	if len(topic) == 0 || len(stem(topic)) < len(topic) {
		return // Retry topics may be shared, so they do not identify a record.
	}
	claim := telling{t, topic}
	switch {
	case t.dialect != SmallRye && t.dialect != smallRyeRetry:
		f.appended = claim
	case f.prepended.term == nil:
		f.prepended = claim
	}
	if t.name != HeaderOriginalTopic {
		f.other = claim
	}
}

// conflictAdvice follows the description of a conflict in dlq-detail.
const conflictAdvice = ": do not copy failure headers to other records, or set " + HeaderTargetTopic

// conflict is history.conflict for a topic of this source. With a configured business topic, the
// topic counts as named after it.
func (r *Rules) conflict(h *history, topic string) string {
	if r.BusinessTopic == "" {
		return h.conflict(topic)
	}
	return h.conflictIn(r.BusinessTopic, true)
}

// conflict describes headers that disagree about the origin of a record read from topic. It
// is empty if they agree, or if topic is named after the origin and so confirms it.
func (h *history) conflict(topic string) string {
	return h.conflictIn(topic, false)
}

// conflictIn takes the topic that holds the record or, with business, the business topic of that.
func (h *history) conflictIn(topic string, business bool) string {
	born := h.of(bornTopic)
	if born == nil {
		return ""
	}
	origin, f := stem(born.value), &h.failedIn
	for _, claim := range [...]*telling{&f.appended, &f.prepended, &f.other} {
		if claim.term == nil || belongsTo(claim.value, origin) {
			continue
		}
		here := stem([]byte(topic))
		confirmed := (business || len(here) < len(topic)) && belongsTo(claim.value, here)
		// A header that is not the newest may itself be the inherited one.
		if belongsTo(here, origin) || !confirmed && (claim == &f.other || !h.namesAnotherRecord(claim)) {
			continue
		}
		return born.term.name + " " + show(born.value) + " conflicts with " + claim.term.name + " " + show(claim.value)
	}
	return ""
}

// namesAnotherRecord reports whether a claim contradicts the origin in any topic. A dialect that
// repeats its header, or a name such as orders-failed, may only show a chain of failure topics.
// An original-topic without an offset was set on purpose, as a route.
func (h *history) namesAnotherRecord(claim *telling) bool {
	born := h.of(bornTopic)
	return claim.term.fact == bornTopic && claim.term.dialect != born.term.dialect &&
		h.birth(bornOffset) != nil && !bytes.HasPrefix(claim.value, born.value)
}

// belongsTo reports whether topic is the business topic, one of its redelivery topics, or a
// mirror of it (A.orders).
func belongsTo(topic, business []byte) bool {
	if rest, ok := bytes.CutPrefix(topic, business); ok && bytes.HasSuffix(rest, []byte(redeliverySuffix)) && rest[0] == '-' {
		return true
	}
	alias, ok := bytes.CutSuffix(topic, business)
	return ok && (len(alias) == 0 || alias[len(alias)-1] == '.')
}

// stem cuts a name before the word that marks a retry, delay or dead-letter topic:
// orders-retry-0, orders_retry_2000 and orders.DLT all give orders.
func stem(topic []byte) []byte {
	from := 0
	for i := 0; i <= len(topic); i++ {
		if i < len(topic) && topic[i] != '-' && topic[i] != '.' && topic[i] != '_' {
			continue
		}
		switch string(topic[from:i]) {
		case "retry", "RETRY", "retries", "delay", "dlq", "DLQ", "dlt", "DLT":
			return topic[:max(from-1, 0)]
		}
		from = i + 1
	}
	return topic
}
