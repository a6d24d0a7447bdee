package scheduler

import (
	"math"
	"math/bits"
	"time"

	"delay-scheduler/bucket"
	"delay-scheduler/scheduler/internal/pendingstore"
)

// Delays are counted in a histogram with four classes for each power of two. Delays below 2^riskMinBits ms (a minute) share the
// first class, and those from 2^riskMaxBits ms (two years) share the last.
const (
	riskMinBits = 16
	riskMaxBits = 36
	riskClasses = 4*(riskMaxBits-riskMinBits) + 1
	riskSlots   = 16
)

// retentionRisk counts the records of a partition that Kafka may delete before they are due. It is a histogram by delay and due
// time, so it takes at most 112 KiB, needs no call when a record completes, and can apply a new retention.ms without reading the log
// again. The zero value is ready to use.
//
// The count is never too low, but can be too high. A record that has ended is counted until a riskRecount removes it.
// After retention.ms changes, a slot with delays on both sides of the new value is counted whole.
type retentionRisk struct {
	retention int64 // ms; 0: unlimited or unknown
	// classes has a ring buffer for each range of delays, which counts records by due time. A ring spans at least twice its delay,
	// so a slot's records are due before the slot is reused.
	classes [riskClasses]*[riskSlots]riskSlot

	reported int64 // the last count
	recount  riskRecount
}

// riskSlot summarizes records with similar delays and due times. Times are in ms.
type riskSlot struct {
	all, atRisk dueCount
	longest     int64
}

// dueCount counts records, and bounds their due times and offsets.
type dueCount struct {
	n               int64
	first, last     int64
	lowest, highest int64
}

func (c *dueCount) add(offset, due int64) {
	if c.n == 0 {
		c.first = due
		c.lowest = offset
	}
	c.n++
	c.first = min(c.first, due)
	c.last = max(c.last, due)
	c.lowest = min(c.lowest, offset)
	c.highest = max(c.highest, offset)
}

// add counts a pending record that is not due yet. Overdue records are left out, because retention.ms must already exceed the
// longest delay by enough to allow for lateness.
func (r *retentionRisk) add(offset, timestamp, due, now int64) {
	if due <= now || timestamp < 0 || due <= timestamp {
		return
	}
	delay := due - timestamp
	class, shift := riskClass(delay)
	if r.classes[class] == nil {
		r.classes[class] = new([riskSlots]riskSlot)
	}
	s := &r.classes[class][(due>>shift)%riskSlots]
	s.all.add(offset, due)
	s.longest = max(s.longest, delay)
	if r.exceeded(delay) {
		s.atRisk.add(offset, due)
	}
}

func (r *retentionRisk) exceeded(delay int64) bool { return r.retention > 0 && delay > r.retention }

// riskClass returns the histogram class of a delay. Each slot of that class covers 2^shift ms of due times.
func riskClass(delay int64) (class, shift int) {
	if delay < 1<<riskMinBits {
		return 0, riskMinBits - 3
	}
	delay = min(delay, 1<<riskMaxBits-1)
	n := bits.Len64(uint64(delay))
	leading := delay >> (n - 3) // the three leading bits: 4 to 7
	return 1 + 4*(n-1-riskMinBits) + int(leading-4), n - 3
}

func (r *retentionRisk) reset() { *r = retentionRisk{retention: r.retention} }

// count returns how many records Kafka may delete before they are due under this retention, and their longest delay in
// ms. It forgets the records that are due by now.
func (r *retentionRisk) count(retention time.Duration, now int64) (records, longest int64) {
	changed := r.retention != retention.Milliseconds()
	r.retention = retention.Milliseconds()
	for class, ring := range &r.classes {
		if ring == nil {
			continue
		}
		used := false
		for i := range ring {
			s := &ring[i]
			if s.all.last <= now {
				*s = riskSlot{}
				continue
			}
			used = true
			switch {
			case changed && r.exceeded(s.longest):
				s.atRisk = s.all
			case changed || s.atRisk.last <= now:
				s.atRisk = dueCount{}
			}
			if s.atRisk.n > 0 {
				records += s.atRisk.n
				longest = max(longest, s.longest)
			}
		}
		if !used {
			r.classes[class] = nil
		}
	}
	return records, longest
}

const (
	recountEvery = 10 * time.Second
	// A recount reads about recountSample index entries for a slot, and recountStep in one turn of the loop.
	recountSample = 1 << 12
	recountStep   = 1 << 15
)

// riskRecount removes the records that have ended before their due time from a retentionRisk. A cancel knows only its record's
// offset, not its slot, so the slots at risk are compared with the index instead.
type riskRecount struct {
	basis     recountBasis // when the last recount began
	left      int          // the slots that it has yet to visit
	notBefore time.Duration
}

// recountBasis changes whenever a recount may give another result.
type recountBasis struct {
	retention, position int64
	pending             int
}

func (r *retentionRisk) basis(store *pendingstore.Store) recountBasis {
	return recountBasis{retention: r.retention, position: store.Offsets().Next(), pending: store.Offsets().Pending()}
}

// outdated reports whether the last count may include records that a recount would remove.
func (r *retentionRisk) outdated(store *pendingstore.Store) bool {
	return r.reported > 0 && (r.recount.left > 0 || r.recount.basis != r.basis(store))
}

func (r *retentionRisk) describe(st *PartitionStatus, store *pendingstore.Store, retention time.Duration, now int64, boot time.Duration) {
	r.reported, st.AtRiskDelay = r.count(retention, now)
	if r.outdated(store) && boot >= r.recount.notBefore {
		r.advanceRecount(store, boot)
		r.reported, st.AtRiskDelay = r.count(retention, now)
	}
	st.AtRisk = min(r.reported, int64(st.Pending))
}

func (r *retentionRisk) advanceRecount(store *pendingstore.Store, boot time.Duration) {
	c := &r.recount
	if c.left == 0 {
		c.basis = r.basis(store)
		c.left = riskClasses * riskSlots
	}
	for read := 0; c.left > 0 && read < recountStep; {
		c.left--
		if ring := r.classes[c.left/riskSlots]; ring != nil {
			read += ring[c.left%riskSlots].atRisk.recount(store)
		}
	}
	if c.left == 0 {
		c.notBefore = boot + recountEvery
	}
}

// recount lowers c to the pending records within its due times and offsets, and returns how many index entries it read. If they
// are too many to count, it only finds out whether any is left.
func (c *dueCount) recount(store *pendingstore.Store) (read int) {
	if c.n == 0 {
		return 0
	}
	var found dueCount
	visit := func(k bucket.Key) {
		if c.lowest <= k.Offset && k.Offset <= c.highest {
			found.add(k.Offset, k.Due)
		}
	}
	read, all := store.SampleDue(c.first, c.last, recountSample, visit)
	mayBeEmpty := found.n == 0 && !store.Offsets().IsPending(c.highest)
	if !all && mayBeEmpty {
		read, all = store.SampleDue(c.first, c.last, math.MaxInt32, visit)
	}
	if all {
		found.n = min(found.n, c.n)
		*c = found
	}
	return read
}
