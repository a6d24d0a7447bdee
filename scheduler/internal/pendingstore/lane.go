package pendingstore

import (
	"math"
	"slices"
	"time"

	"delay-scheduler/bucket"
	"delay-scheduler/delay"
	"delay-scheduler/internal/offset"
	"delay-scheduler/scheduler/internal/admission"
)

// refusingAfter is how long the forwarder must refuse a lane's records before their payloads become the first to be dropped.
const refusingAfter = time.Second

// Lane is the queue of one source partition for one target.
type Lane struct {
	laneName

	Admission admission.Admission // nil: unlimited
	Limit     *admission.Limit    // the part of Admission that pauses and caps the rate; may be nil
	Excuser   admission.Excuser   // nil: attempts always count
	// Paused reports whether the target is paused, without offering it a record. It is nil if that cannot be known.
	Paused func() bool
	// Parked reports in the same way whether the forwarder has found the target failing. It is nil if that cannot be known.
	Parked func() bool

	id       uint32
	hash     uint64 // identifies the lane in commits
	pending  int    // records in any state
	due      int    // records that are ready, refetching, evicted or in flight
	inFlight int
	missing  int   // due records that wait for their payloads in the refetchSet
	soonest  int64 // earliest due time among the records added since Store.Announce last handled this lane; used to prefetch metadata
	active   bool  // the lane is in backlog.active, the list of lanes with queued records
	paused   bool  // the target is paused, so the index keeps the lane's records apart, without payloads

	// Partitioner must be the one that the forwarder uses for the target.
	Partitioner delay.Partitioner

	order   sendOrder
	strict  strictOrder
	overdue laneOverdue
	ready   readyQueue
	evicted evictedQueue

	indexedFrom int64 // none of the lane's records in the index is due earlier

	delivery   deliveryRate
	recordSize float64 // the approximate average of the pending records, in bytes

	// returnedUpTo is the last, in sending order, of the records that the forwarder returned unsent. It is valid if
	// hasReturned is true.
	returnedUpTo bucket.Key
	hasReturned  bool

	refusedSince time.Duration // boot time since which the forwarder has accepted no record; 0: not refusing
	probedAt     time.Duration // boot time at which a record was last refetched to probe the target
}

type laneName struct {
	Target string
	DLQ    bool // the lane's records go to the DLQ, which may also be another lane's ordinary target
	// Part is the failing target partition that this lane is for. It is zero for the target's main lane, which serves all other
	// partitions.
	Part     delay.Part
	released bool // an operator has released these held records; commits track them separately
	expired  bool // this DLQ lane is for valid records that cannot be sent before their deadline
	aside    bool // the lane has named records that the target's other records may pass; see Store.SetNamedAside
}

// Isolated reports whether the lane is for a single failing partition of its target.
func (l *Lane) Isolated() bool { return l.Part.Of != 0 }

// expectDue notes the due time of a record that is about to be indexed.
func (l *Lane) expectDue(due int64) {
	if l.pending == l.due || due < l.indexedFrom {
		l.indexedFrom = due
	}
}

// mayHaveIndexed reports whether the index may have a record of the lane that is due by a time.
func (l *Lane) mayHaveIndexed(until int64) bool { return l.pending > l.due && l.indexedFrom <= until }

// addPending counts a new record of the given size.
func (l *Lane) addPending(size int) {
	l.pending++
	l.recordSize += (float64(size) - l.recordSize) / float64(l.pending)
}

// removePending undoes addPending, for a record that is complete or moves to another lane.
func (l *Lane) removePending(due int64) {
	l.pending--
	if l.overdue.includes(due) {
		l.overdue.records--
	}
}

// recordCost estimates the memory that one of the lane's records takes with its payload.
func (l *Lane) recordCost() int64 { return bucket.Cost(int(l.recordSize)) }

func (l *Lane) dueBytes() int64 { return int64(l.due) * l.recordCost() }

// Ready counts the records that could be sent now.
func (l *Lane) Ready() int { return l.ready.len() }

// InFlight counts the records between Sent and Store.Finish.
func (l *Lane) InFlight() int { return l.inFlight }

// Waiting counts the due records that are not in flight.
func (l *Lane) Waiting() int { return l.due - l.inFlight }

// Sent marks the first n records from Store.Next as in flight. Pass 0 if none of the records was accepted for sending.
func (l *Lane) Sent(n int, boot time.Duration) {
	if n > 0 {
		l.inFlight += n
		l.ready.drop(n)
		l.refusedSince = 0
		l.probedAt = 0
	} else if l.refusedSince == 0 {
		l.refusedSince = boot
	}
}

// Refusing reports whether the forwarder has refused all of the lane's records for at least refusingAfter.
func (l *Lane) Refusing(boot time.Duration) bool {
	return l.refusedSince != 0 && boot-l.refusedSince >= refusingAfter
}

// unavailable reports whether the target refuses the lane's records, and is known to refuse the next one too.
func (l *Lane) unavailable() bool {
	if l.refusedSince == 0 {
		return false
	}
	if l.Paused != nil && l.Paused() {
		return true
	}
	return l.Parked != nil && l.Parked()
}

func (l *Lane) state() admission.State {
	switch {
	case l.paused:
		return admission.Blocked
	case l.Admission == nil:
		return admission.Unlimited
	}
	return l.Admission.State()
}

func (l *Lane) limited() bool { return l.paused || l.Limit.Withholding() }

// slow reports whether the lane is paused, rate-limited or failing. Other lanes then have priority for memory.
func (l *Lane) slow(boot time.Duration) bool {
	return l.state() != admission.Unlimited || l.Refusing(boot)
}

// waitsForTarget reports whether the lane has payloads that it may not send yet, and so needs no more.
func (l *Lane) waitsForTarget() bool {
	restricted := l.refusedSince != 0 || l.state() != admission.Unlimited
	return restricted && l.Ready() > 0
}

func (l *Lane) queued() int { return l.ready.len() + l.evicted.len() }

// entries returns the queues of the lane's due records, except that of the evicted ones.
func (l *Lane) entries() [][]bucket.Entry {
	return [][]bucket.Entry{l.ready.front, l.ready.rest[l.ready.head:], l.evicted.refetched, l.evicted.tail}
}

func (l *Lane) flushRefetched() {
	if len(l.evicted.refetched) > 0 {
		l.ready.insert(l.evicted.refetched, l.order)
		l.evicted.refetched = nil
	}
}

func (l *Lane) flushRefetchedBefore(end bucket.Key) {
	var before []bucket.Entry
	l.evicted.refetched = slices.DeleteFunc(l.evicted.refetched, func(e bucket.Entry) bool {
		if !l.order.less(e.Key(), end) {
			return false
		}
		before = append(before, e)
		return true
	})
	if len(before) > 0 {
		l.ready.insert(before, l.order)
	}
}

// trackedDue returns the due time by which commits describe a record of this lane. For records that go straight to the DLQ it is
// the constant offset.Refused, because their real due times depend on the configuration.
func (l *Lane) trackedDue(due int64) int64 {
	if l.DLQ && !l.released {
		return offset.Refused
	}
	return due
}

func (n laneName) withPart(p delay.Part) laneName {
	n.Part = p
	return n
}

func (l *Lane) isPartOf(whole *Lane) bool { return l.withPart(whole.Part) == whole.laneName }

// laneTable gives each lane a number. It reuses the numbers of empty lanes, so even if a producer invents many target names, the
// table never has more lanes than there were pending records.
type laneTable struct {
	byName   map[laneName]*Lane
	byID     []*Lane
	free     []uint32
	isolated []*Lane
	last     *Lane // caches the last lookup
	created  func(*Lane)
	scale    Scale
}

func (t *laneTable) get(name laneName) *Lane {
	if t.last != nil && t.last.laneName == name {
		return t.last
	}
	if l, ok := t.byName[name]; ok {
		t.last = l
		return l
	}
	l := &Lane{laneName: name, hash: offset.LaneOf(name.Target), soonest: math.MaxInt64, ready: readyQueue{scale: t.scale}}
	if name.released {
		l.hash = offset.HeldLane
	}
	if n := len(t.free); n > 0 {
		l.id = t.free[n-1]
		t.free = t.free[:n-1]
		t.byID[l.id] = l
	} else {
		l.id = uint32(len(t.byID))
		t.byID = append(t.byID, l)
	}
	t.byName[name] = l
	if l.Isolated() {
		t.isolated = append(t.isolated, l)
	}
	t.created(l)
	return l
}

func (t *laneTable) removeIfEmpty(l *Lane) {
	if l.pending > 0 {
		return
	}
	if t.last == l {
		t.last = nil
	}
	if l.Isolated() {
		t.isolated = slices.DeleteFunc(t.isolated, func(other *Lane) bool { return other == l })
	}
	delete(t.byName, l.laneName)
	t.byID[l.id] = nil
	t.free = append(t.free, l.id)
}
