package scheduler

import (
	"math"
	"time"

	"delay-scheduler/bucket"
	"delay-scheduler/scheduler/internal/pendingstore"
)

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
