package state

import (
	"slices"
	"strings"
)

const redeliverySuffix = "-redelivery"

// Pauses holds the stored pauses by target.
type Pauses map[string]Pause

// Apply pauses or resumes the entry's target. If the entry is a member's Report instead, Apply changes nothing and returns false.
func (p Pauses) Apply(e Entry) bool {
	switch {
	case e.Report != nil:
		return false
	case e.Pause != nil:
		p[e.Target] = *e.Pause
	default:
		delete(p, e.Target)
	}
	return true
}

// Of returns the pause that applies to a target. A redelivery topic without its own pause may be covered by its
// business topic's.
func (p Pauses) Of(target string) (Pause, bool) {
	if own, ok := p[target]; ok {
		return own, true
	}
	pause, ok := p[p.Covering(target)]
	return Pause{Since: pause.Since, Reason: pause.Reason, By: pause.By}, ok
}

// Covering returns the paused business topic whose pause also covers the given redelivery topic, or "" if there is none.
func (p Pauses) Covering(topic string) string {
	if len(p) == 0 || !strings.HasSuffix(topic, redeliverySuffix) {
		return ""
	}
	for end := len(topic) - len(redeliverySuffix); end > 0; {
		end = strings.LastIndexByte(topic[:end], '-')
		if end > 0 {
			if pause := p[topic[:end]]; pause.Redelivery && IsRedelivery(topic, topic[:end], pause.Except) {
				return topic[:end]
			}
		}
	}
	return ""
}

// IsRedelivery reports whether a topic is a redelivery topic of business, named BUSINESS-GROUP-redelivery. It returns false
// if the name also fits a business topic in except: orders-eu-billing-redelivery may belong to orders or to orders-eu.
func IsRedelivery(topic, business string, except []string) bool {
	head, ok := strings.CutSuffix(topic, redeliverySuffix)
	belongs := func(b string) bool { return len(head) > len(b)+1 && strings.HasPrefix(head, b) && head[len(b)] == '-' }
	return ok && belongs(business) && !slices.ContainsFunc(except, belongs)
}
