package produce

import (
	"cmp"
	"math/rand/v2"

	"delay-scheduler/delay"
)

// partitionOf returns the partition to write a record to, or -1 if any will do. Normally the record's key decides.
// A caller of a NewTracking producer can choose the partition instead, by setting Written.Partition in the record's Tag.
func (tt *topicTable) partitionOf(r *delay.Outgoing, partitions int) int {
	if tt.acks.onWritten != nil {
		if result, ok := r.Tag.(*Written); ok && result.Partition >= 0 {
			return int(result.Partition)
		}
	}
	return int(r.Placement.Partition(r.Key, int32(partitions)))
}

// keyless returns the partition for a record without a key. It picks a healthy partition at random, and sticks to it until
// that partition's batch is closed. If no partition is healthy, it prefers one that is not currently rejecting new records.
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

func (t *topicState) first(start int, is func(*partitionState) bool) *partitionState {
	for i := range t.count {
		if p := t.parts[(start+i)%t.count]; is(p) {
			return p
		}
	}
	return nil
}

func (p *partitionState) available() bool {
	return p.node != nil && p.node.downSince.IsZero() && !p.node.unreachable && p.failure.since.IsZero() &&
		p.failFast.err == nil && !p.isolation.slow
}
