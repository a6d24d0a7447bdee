package delay

import "time"

const (
	// maxDeferred is the default max_delay. A record that a lower one refuses may wait this long.
	maxDeferred = 90 * 24 * time.Hour
	// whenDuePrefix begins the detail of a refusal that was deferred to the due time. Replays read it, so it must not change.
	whenDuePrefix = "when due: "
)

// Lenient returns a parser without the target rules, and with a max_delay of at least 90 days. It gives the due time and target
// of a record that was accepted under earlier rules. Nothing may be forwarded on its result alone.
func (p *Parser) Lenient() *Parser {
	if p.lenient == nil {
		rules := *p.rules
		rules.Allow = nil
		rules.Deny = nil
		rules.IsSource = nil
		rules.MaxDelay = max(rules.MaxDelay, maxDeferred)
		p.lenient = NewParser(p.topic, &rules)
	}
	p.lenient.nullsFrom = p.nullsFrom
	p.lenient.strictFrom = p.strictFrom
	return p.lenient
}

// Deferrable reports whether a target rule or max_delay can give this reason.
func (r Reason) Deferrable() bool {
	return r == ReasonTargetRefused || r == ReasonLoop || r == ReasonDelayOutOfRange
}

// WhenDue returns the refusal for a record that is dead-lettered at its due time instead of on reading.
func (r Refusal) WhenDue() *Refusal {
	r.Detail = whenDuePrefix + WithoutHint(r.Detail) // The rules have changed, so the producer is not the likely cause.
	return &r
}
