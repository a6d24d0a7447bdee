package targets

import (
	"slices"

	"delay-scheduler/service/cluster/state"
)

// Release 1.1.0 claims for a redelivery topic under that topic's own name, if a pattern such as sms-* matches it. So that such a
// topic keeps its limit during a rolling upgrade, its name is an alias of the bucket that counts its records here.

// addAlias makes a target an alias of its bucket, if 1.1.0 would limit it separately.
func (l *Limiter) addAlias(b *bucket, name, target string) {
	if target == name || l.buckets[name] != b || slices.Contains(b.aliases, target) {
		return
	}
	hasRoom := l.pages[b.page] < state.MaxClaims && l.targetSlots < maxBuckets
	if hasRoom && l.targets.LimitFor(target) >= 0 {
		b.aliases = append(b.aliases, target)
		l.pages[b.page]++
		l.targetSlots++
		b.grant = grant{} // It was granted without regard to the claims for the alias.
		b.announced = false
	}
}

// claimOf returns the upper bound of a peer's claims for a bucket and its aliases.
func (l *Limiter) claimOf(p *peer, name string) state.Claim {
	c := p.Claim(name)
	if b := l.buckets[name]; b != nil {
		for _, alias := range b.aliases {
			other := p.Claims[alias]
			c.Count = max(c.Count, other.Count)
			c.Need = max(c.Need, other.Need)
			c.Over = max(c.Over, other.Over)
			c.OverMillis = max(c.OverMillis, other.OverMillis)
			c.Ticket = max(c.Ticket, other.Ticket)
		}
	}
	return c
}
