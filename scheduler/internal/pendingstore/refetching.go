package pendingstore

import (
	"maps"
	"math"
	"slices"

	"delay-scheduler/bucket"
	"delay-scheduler/delay"
)

// One record takes refetchingBytes in the maps of a refetchSet when they are full, and maxRefetchingBytes when they have just grown.
const (
	refetchingBytes    = 96
	maxRefetchingBytes = 160
)

// tie identifies records of a lane that may not overtake each other: those with the same due time, or all of a strict lane.
type tie struct {
	due  int64
	lane uint32
}

// anyDue is the due time in the tie of a strict lane.
const anyDue = math.MinInt64

func (l *Lane) tieOf(due int64) tie {
	if l.strict.on {
		return tie{anyDue, l.id}
	}
	return tie{due, l.id}
}

func (t tie) entry(offset int64) bucket.Entry {
	return bucket.Entry{Due: t.due, Offset: offset, Lane: t.lane}
}

// refetchSet holds due records that wait for their payloads to be refetched. Later records of the same tie wait here too.
// Others do not wait, and may overtake.
type refetchSet struct {
	missing map[int64]missingPayload // by offset
	ties    map[tie][]bucket.Entry   // in sending order; the first of each slice lacks its payload
	lanes   []*Lane                  // the lanes that have records in missing
	evicted int                      // how many records in missing came from a lane's evictedQueue, in sending order
	removed int                      // how many records have left the maps since those were made
}

func newRefetchSet() refetchSet {
	return refetchSet{missing: map[int64]missingPayload{}, ties: map[tie][]bucket.Entry{}}
}

// trim replaces the maps once half of their records have left. A map never shrinks, and even grows while its keys are replaced.
func (r *refetchSet) trim() {
	if r.removed <= max(len(r.missing), leastRefetching) {
		return
	}
	r.missing = maps.Collect(maps.All(r.missing))
	r.ties = maps.Collect(maps.All(r.ties))
	r.removed = 0
}

// bytes returns the size of the maps.
func (r *refetchSet) bytes() int64 {
	waiting := len(r.missing)
	return int64(waiting+min(r.removed, waiting)) * maxRefetchingBytes
}

type missingPayload struct {
	due     int64
	lane    uint32
	evicted bool
	strict  bool // it waits in the tie of its whole lane
}

func (m missingPayload) tie() tie {
	if m.strict {
		return tie{anyDue, m.lane}
	}
	return tie{m.due, m.lane}
}

// unordered counts the refetching records that have not come through an evictedQueue. Unless their lanes are strict, they are sent
// as their payloads arrive, in log order instead of due order.
func (r *refetchSet) unordered() int { return len(r.missing) - r.evicted }

func (r *refetchSet) add(l *Lane, e bucket.Entry, evicted bool) {
	r.addTo(l.tieOf(e.Due), l, e, evicted)
}

func (r *refetchSet) addTo(at tie, l *Lane, e bucket.Entry, evicted bool) {
	r.addMissing(l, e.Offset, missingPayload{due: e.Due, lane: l.id, evicted: evicted, strict: at.due == anyDue})
	r.ties[at] = append(r.ties[at], e)
}

func (r *refetchSet) addMissing(l *Lane, offset int64, m missingPayload) {
	r.missing[offset] = m
	l.missing++
	if l.missing == 1 {
		r.lanes = append(r.lanes, l)
	}
	if m.evicted {
		r.evicted++
		l.evicted.requested++
	}
}

// missingOf returns the records of the given lanes that wait for their payloads, by lane id and in sending order.
func (r *refetchSet) missingOf(lanes []*Lane) map[uint32][]bucket.Wanted {
	byLane := make(map[uint32][]bucket.Wanted, len(lanes))
	for _, l := range lanes {
		byLane[l.id] = nil
	}
	for offset, m := range r.missing {
		if wanted, ok := byLane[m.lane]; ok {
			byLane[m.lane] = append(wanted, bucket.Wanted{Due: m.due, Offset: offset, Lane: m.lane})
		}
	}
	for _, l := range lanes {
		rank := func(w bucket.Wanted) bucket.Key { return l.order.rank(bucket.Key{Due: w.Due, Offset: w.Offset}) }
		slices.SortFunc(byLane[l.id], func(a, b bucket.Wanted) int { return compareKeys(rank(a), rank(b)) })
	}
	return byLane
}

// addIfTied queues a record if an earlier one of the same tie waits for its payload, and reports whether it did.
func (r *refetchSet) addIfTied(l *Lane, e bucket.Entry) bool {
	at := l.tieOf(e.Due)
	tied, ok := r.ties[at]
	if ok {
		r.ties[at] = append(tied, e)
	}
	return ok
}

// isFirst reports whether a record is the first waiting one of its tie, and so can be sent once it has its payload.
func (r *refetchSet) isFirst(w bucket.Wanted) bool {
	m, ok := r.missing[w.Offset]
	return ok && r.ties[m.tie()][0].Offset == w.Offset
}

// position returns how many records of its tie precede a record that waits for its payload.
func (r *refetchSet) position(offset int64) int {
	m := r.missing[offset]
	if m.strict {
		return countBefore(r.ties[m.tie()], bucket.Key{Due: m.due, Offset: offset})
	}
	return slices.IndexFunc(r.ties[m.tie()], func(e bucket.Entry) bool { return e.Offset == offset })
}

func (r *refetchSet) forget(l *Lane, offset int64) {
	m, ok := r.missing[offset]
	if !ok {
		return
	}
	l.missing--
	if l.missing == 0 {
		r.lanes = slices.DeleteFunc(r.lanes, func(other *Lane) bool { return other == l })
	}
	if m.evicted {
		r.evicted--
		l.evicted.requested--
	}
	delete(r.missing, offset)
	r.removed++
}

// resolve gives a waiting record its refetched payload m, or removes the record if m is nil. It removes and returns the records
// that can now be sent.
func (r *refetchSet) resolve(l *Lane, offset int64, m delay.Message) []bucket.Entry {
	at := r.missing[offset].tie()
	i := r.position(offset)
	r.forget(l, offset)
	tied := r.ties[at]
	tied[i].Message = m
	if m == nil {
		tied = slices.Delete(tied, i, i+1)
	}
	n := slices.IndexFunc(tied, func(e bucket.Entry) bool { return e.Message == nil })
	if n < 0 {
		delete(r.ties, at)
		return tied
	}
	r.ties[at] = tied[n:]
	return tied[:n]
}

// dropPayload makes a queued record wait for its payload again, and returns the entry with the dropped payload.
func (r *refetchSet) dropPayload(lanes *laneTable, offset int64) (bucket.Entry, bool) {
	for at, tied := range r.ties {
		for i, e := range tied {
			if e.Offset == offset {
				tied[i].Message = nil
				r.addMissing(lanes.byID[at.lane], offset, missingPayload{due: e.Due, lane: at.lane, strict: at.due == anyDue})
				return e, true
			}
		}
	}
	return bucket.Entry{}, false
}

// removeFrom removes a lane's ties from a due time on, and calls removed for each record. That of a strict lane is always removed.
func (r *refetchSet) removeFrom(l *Lane, due int64, removed func(*bucket.Entry)) {
	for at, tied := range r.ties {
		if at.lane != l.id || at.due < due && at.due != anyDue {
			continue
		}
		for i := range tied {
			r.forget(l, tied[i].Offset)
			removed(&tied[i])
		}
		delete(r.ties, at)
	}
}

// firstByLane returns each lane's first waiting record, by lane id.
func (r *refetchSet) firstByLane(lanes *laneTable) map[uint32]bucket.Key {
	first := make(map[uint32]bucket.Key, len(r.lanes))
	for at, tied := range r.ties {
		if k, ok := first[at.lane]; !ok || lanes.byID[at.lane].order.less(tied[0].Key(), k) {
			first[at.lane] = tied[0].Key()
		}
	}
	return first
}

func (r *refetchSet) hasBefore(l *Lane, k bucket.Key) bool {
	for at, tied := range r.ties {
		if at.lane == l.id && l.order.less(tied[0].Key(), k) {
			return true
		}
	}
	return false
}
