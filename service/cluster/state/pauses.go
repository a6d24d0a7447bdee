package state

import (
	"slices"
	"strings"

	"delay-scheduler/internal/tenant"
)

const redeliverySuffix = "-redelivery"

// Decisions is what operators have stored in the state topic. The zero value has none, and can only be read.
type Decisions struct {
	Pauses  Pauses
	Tenants *TenantPauses
	Resumes map[string]Resume // set only by Topic.Decisions
}

// NewDecisions returns Decisions without any pause.
func NewDecisions() Decisions { return Decisions{Pauses: Pauses{}, Tenants: &TenantPauses{}} }

// Apply applies a pause or resume of a target or a tenant. It ignores a report.
func (d Decisions) Apply(e Entry) {
	d.Pauses.Apply(e)
	d.Tenants.Apply(e)
}

// Of returns the pause of a topic, as Pauses.Of does, or the own pause of TOPIC/TENANT.
func (d Decisions) Of(target string) (Pause, bool) {
	topic, name, _ := tenant.Split(target)
	if pause := d.Tenants.Of(topic, name); pause != nil {
		return *pause, true
	}
	return d.Pauses.Of(target)
}

// Pauses holds the stored pauses by target.
type Pauses map[string]Pause

// Apply pauses or resumes the entry's target. If the entry is a member's Report instead, Apply changes nothing and returns false.
// It leaves a tenant's entry to TenantPauses.
func (p Pauses) Apply(e Entry) bool {
	switch {
	case e.Report != nil:
		return false
	case e.IsTenant():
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
	if len(p) == 0 || strings.Contains(topic, "/") || !strings.HasSuffix(topic, redeliverySuffix) {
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
