package produce

import (
	"cmp"
	"math/rand/v2"

	"delay-scheduler/delay"
)

// partitionOf is where a Java producer puts a key.
func partitionOf(key []byte, partitions int) int32 {
	return delay.KeyHash(key) % int32(partitions)
}

// keyless chooses the partition for records without a key: at random among those that
// take records now, the same until its batch is cut. If none does, any that does not refuse
// them at once.
func (t *topicState) keyless() *partitionState {
	if p := t.sticky; p != nil && p.available() {
		return p
	}
	start := rand.IntN(t.count)
	if p := t.first(start, (*partitionState).available); p != nil {
		t.sticky = p
		return p
	}
	if t.sticky == nil || t.sticky.failFast.err != nil {
		t.sticky = cmp.Or(t.first(start, func(p *partitionState) bool { return p.failFast.err == nil }), t.parts[start])
	}
	return t.sticky
}

// first is the first partition from start on of which that is true; nil: none.
func (t *topicState) first(start int, is func(*partitionState) bool) *partitionState {
	for i := range t.count {
		if p := t.parts[(start+i)%t.count]; is(p) {
			return p
		}
	}
	return nil
}

// available says whether the partition takes records as far as we know.
func (p *partitionState) available() bool {
	return p.node != nil && p.node.downSince.IsZero() && p.failure.since.IsZero() &&
		p.failFast.err == nil && !p.isolation.slow
}
