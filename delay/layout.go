package delay

import "strings"

// Layout lists the delay, retry and dead-letter topics of one business topic. See DefaultLayout and config.Config.Layout.
type Layout struct {
	// Delay lists the topics for delayed records.
	Delay []string
	// Retry lists the retry topics other than the fixed-delay ones in Ladder. Consumers and replays write to Retry[0].
	Retry []string
	// Ladder lists the fixed-delay retry topics. A record's n-th failure goes to the n-th topic.
	Ladder []string
	// DeadLetter is the topic for the dead letters of consumers.
	DeadLetter string
	// Dialect selects another framework's failure headers, which are written in addition to the scheduler's own.
	Dialect Dialect
}

// DefaultLayout returns the conventional topics: orders-delay, orders-retry and orders-dlq.
func DefaultLayout(business string) Layout {
	return Layout{Delay: []string{business + delaySuffix}, Retry: []string{RetryTopic(business)}, DeadLetter: DeadLetterTopic(business)}
}

// Role says whether a topic is a business topic or one of its related topics, such as its retry topic.
type Role uint8

// The roles of a topic, which Locate derives from the topic's name.
const (
	RoleBusiness Role = iota // any topic that is none of the others
	RoleDelay
	RoleRetry
	RoleLadder
)

// Locate derives the business topic and the role from a conventional topic name: orders-retry gives orders and
// RoleRetry. Any other topic is its own business topic. For names set in the configuration, use config.Config.Locate.
func Locate(topic string) (business string, role Role) {
	if base, ok := cutSuffix(topic, delaySuffix); ok {
		return base, RoleDelay
	}
	if base, ok := cutSuffix(topic, retrySuffix); ok {
		return base, RoleRetry
	}
	if i := strings.LastIndex(topic, ladderMark); i > 0 && isRung(topic[i+len(ladderMark):]) {
		return topic[:i], RoleLadder
	}
	return topic, RoleBusiness
}
