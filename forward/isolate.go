package forward

import (
	"cmp"
	"maps"
	"slices"
	"strconv"
	"sync/atomic"
	"time"

	"delay-scheduler/bucket"
	"delay-scheduler/delay"
	"delay-scheduler/internal/kafkaio"
)

// maxIsolated is how many failing target partitions may have their own lanes. It is limited because each needs its own probes. If
// a further partition fails, the forwarder stops sending to that partition's whole topic.
const maxIsolated = 96

// isolatedSet lists the failing partitions of an otherwise healthy target. It is immutable, so a
// pointer comparison shows whether a port has seen the latest version.
type isolatedSet struct{ parts []delay.Part }

// Apart returns the target's isolated partitions: those that are failing while others are healthy. Send their
// records with SendPart, so that they do not delay the healthy partitions. If the list changes, Send accepts nothing
// until Apart is called again.
func (p *Port) Apart(target string) []delay.Part {
	p.seen = nil
	if current := p.f.lanes.isolated.Load(); current != nil {
		p.seen = (*current)[target]
	}
	if p.seen == nil {
		return nil
	}
	return p.seen.parts
}

// SendPart is like Send, for entries that go to one failing partition of a target; see Apart.
func (p *Port) SendPart(target string, part delay.Part, entries []bucket.Entry) int {
	return p.send(entries, func(f *Forwarder, sizes []int64, at time.Duration) reservation {
		f.mu.Lock()
		defer f.mu.Unlock()
		l := f.lane(target, p, at)
		if l == nil {
			f.lanes.waitForLane(p)
			return reservation{}
		}
		own := l.part(part.Index)
		if own == nil {
			own = f.lanes.addSuspect(l, part, at)
		}
		if own == nil {
			return f.reserveFor(l, p, sizes, at)
		}
		own.usedAt = at
		return f.reserveFor(own, p, sizes, at)
	})
}

// addSuspect creates the lane of a partition that the caller of SendPart says is failing, perhaps as a previous process found.
// The lane first sends only a few test records. addSuspect returns nil if the partition cannot be isolated now.
func (t *laneTable) addSuspect(l *sharedLane, part delay.Part, at time.Duration) *sharedLane {
	if l.state != healthy || l.isDLQ {
		return nil
	}
	own := t.addPartition(l, part, at)
	if own != nil {
		own.state = recovering
		t.publishIsolated(l)
	}
	return own
}

// part returns the separate lane of one of the target's partitions, or nil. Only a partition that has failed gets one.
func (l *sharedLane) part(index int32) *sharedLane {
	i := slices.IndexFunc(l.parts, func(own *sharedLane) bool { return own.partition.Index == index })
	if i < 0 {
		return nil
	}
	return l.parts[i]
}

// submitted reports whether every Send call that began before a failure has handed its records to the producer. The failure may be
// that of lane l or of one of the target's partitions. Calls that began later are ignored, because a busy target may always have
// one in progress for its healthy partitions.
func (l *sharedLane) submitted() bool {
	if l.submitting.Load() > 0 {
		return false
	}
	return !slices.ContainsFunc(cmp.Or(l.parent, l).parts, func(own *sharedLane) bool {
		if own.before != nil && own.before.Load() > 0 {
			return true
		}
		return l.parent == nil && own.submitting.Load() > 0
	})
}

// resetSubmitting starts a new count of the Send calls that have not handed their records to the producer yet. It returns the
// old counter, which the calls already in progress still use.
func (l *sharedLane) resetSubmitting() (before *atomic.Int32) {
	before = l.submitting
	l.submitting = new(atomic.Int32)
	return before
}

// isolate returns a separate lane for the failing partition that err names, so that the target's other partitions keep sending. It
// returns nil if:
//   - err is not a transient error of one partition;
//   - no other partition of the target is healthy;
//   - there are too many lanes; or
//   - l is for a dead-letter topic, whose records wait in one queue for all partitions.
func (t *laneTable) isolate(l *sharedLane, err *kafkaio.Error, at time.Duration) *sharedLane {
	if err.Class != kafkaio.Transient || l.isDLQ {
		return nil
	}
	part := err.Part
	own := l.part(part.Index)
	others := int32(0)
	for _, other := range l.parts {
		if other != own && other.state != healthy {
			others++
		}
	}
	if others+1 >= part.Of {
		return nil
	}
	if own == nil {
		return t.addPartition(l, part, at)
	}
	if own.partition.Of != part.Of { // The topic has gained partitions, so this partition now gets other keys.
		own.partition.Of = part.Of // Do not write partition.Index, which probes read without the lock.
		t.publishIsolated(l)
	}
	return own
}

// addPartition creates the lane of one partition of target l. It returns nil if there are too many lanes.
func (t *laneTable) addPartition(l *sharedLane, part delay.Part, at time.Duration) *sharedLane {
	own := newLane(l.target, at)
	own.name = l.target + "/" + strconv.Itoa(int(part.Index)) // cannot collide with a topic name
	own.state = healthy
	own.parent = l
	own.partition = part
	own.meter = l.meter
	l.parts = append(l.parts, own) // Append before t.evict runs: it never drops a lane with partition lanes, so l survives.
	if t.partitions >= maxIsolated || !t.makeRoom() {
		l.parts = l.parts[:len(l.parts)-1]
		return nil
	}
	t.byName[own.name] = own
	t.partitions++
	return own
}

// publishIsolated updates the list of a target's failing partitions, which Port.Apart returns. Port.Send accepts nothing until
// its caller has read the new list. That keeps records for those partitions out of the lane of the whole target.
func (t *laneTable) publishIsolated(parent *sharedLane) {
	var parts []delay.Part
	for _, own := range parent.parts {
		if own.state != healthy {
			parts = append(parts, own.partition)
		}
	}
	all := map[string]*isolatedSet{}
	if current := t.isolated.Load(); current != nil {
		all = maps.Clone(*current)
	}
	delete(all, parent.target)
	parent.isolated = nil
	if len(parts) > 0 {
		parent.isolated = &isolatedSet{parts}
		all[parent.target] = parent.isolated
	}
	if len(all) == 0 {
		t.isolated.Store(nil)
		return
	}
	t.isolated.Store(&all)
}

func (t *laneTable) removePartition(own *sharedLane) {
	parent := own.parent
	parent.parts = slices.DeleteFunc(parent.parts, func(l *sharedLane) bool { return l == own })
	t.partitions--
	t.publishIsolated(parent)
}
