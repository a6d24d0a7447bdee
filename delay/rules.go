package delay

import (
	"strings"
	"time"
)

// Rules is the configuration of one source. It is immutable, so all partitions of the source may share
// it.
type Rules struct {
	// Delay is the fixed delay for records without a due time header. It applies if HasDelay is set.
	Delay    time.Duration
	HasDelay bool
	// Ladder maps each of the source's fixed-delay retry topics, such as payments.retry.30s, to its delay, which replaces Delay.
	Ladder map[string]time.Duration
	// OriginTime makes delays count from the origin-time header instead of the record's timestamp.
	OriginTime bool
	// Integers is the encoding of binary numbers in headers.
	Integers Integers
	// MaxDelay limits the time from a record's timestamp (or origin-time) to its due time.
	MaxDelay time.Duration
	// MaxLateness is how long after its due time a record expires. 0 means never.
	MaxLateness time.Duration
	// Allow and Deny are globs of target names, from the source's settings or else the global ones. An empty Allow allows all.
	Allow, Deny []string
	// AllowSources permits a target that is itself a source. A record may be forwarded to sources at most MaxHops times.
	AllowSources bool
	MaxHops      int
	// IsSource reports whether a topic is a source. If it is nil, no topic is a source. Parsers cache its results.
	IsSource func(topic string) bool
	// Retry makes this a retry source. AcceptBare lets it accept records without any scheduling or failure header.
	Retry, AcceptBare bool
	// BusinessTopic overrides the business topic that is derived from the source's name.
	BusinessTopic string
	// DeadLetterTopic overrides the dead-letter topic that is derived from the source's name.
	DeadLetterTopic string
	// KeepSchedulingHeaders leaves target-topic and the due time headers on forwarded records.
	KeepSchedulingHeaders bool
	// Dialect selects another framework whose dead-letter headers and retry counter are written beside the scheduler's own.
	Dialect Dialect
	// SourceTimestamp gives a forwarded record the timestamp of the source record instead of the time of sending.
	SourceTimestamp bool
	// Partitioner chooses the target partition of forwarded records. See PartitionerFor.
	Partitioner Partitioner
}

// DeadLetter returns the dead-letter topic for one of this source's topics.
func (r *Rules) DeadLetter(topic string) string {
	if r.DeadLetterTopic != "" {
		return r.DeadLetterTopic
	}
	return DeadLetterTopic(r.Business(topic))
}

// Business returns the business topic of a source topic: BusinessTopic if set, or else the name without its suffix.
func (r *Rules) Business(topic string) string {
	base, _ := r.baseName(topic)
	return base
}

// delayOf returns the fixed delay for records in topic that have no delay or due time header.
func (r *Rules) delayOf(topic string) time.Duration {
	if d, ok := r.Ladder[topic]; ok {
		return d
	}
	return r.Delay
}

// baseName returns the business topic of a source topic, or false if neither BusinessTopic nor a suffix gives one.
func (r *Rules) baseName(topic string) (string, bool) {
	if r.BusinessTopic != "" {
		return r.BusinessTopic, true
	}
	base, role := Locate(topic)
	return base, role != RoleBusiness
}

func cutSuffix(topic, suffix string) (string, bool) {
	if len(topic) <= len(suffix) {
		return topic, false
	}
	return strings.CutSuffix(topic, suffix)
}

// isRung reports whether s can end the name of a fixed-delay retry topic: a duration such as 30s or 1h30m, or a number.
func isRung(s string) bool {
	if s == "" || s[0] < '0' || s[0] > '9' {
		return false
	}
	for _, unit := range strings.FieldsFunc(s, func(c rune) bool { return c >= '0' && c <= '9' }) {
		switch unit {
		case "ms", "s", "m", "h", "d":
		default:
			return false
		}
	}
	return true
}
