package pendingstore

import (
	"math"
	"slices"
	"time"

	"delay-scheduler/bucket"
)

const (
	minPrefetch = 256     // the fewest records worth a read through the log, unless they are already due
	maxPrefetch = 1 << 18 // the most records in one prefetch; bounds the time to select them
	// A prefetch leaves an eighth of the partition's memory free, for new records and for the index structures
	// of the prefetched ones.
	slackDivisor = 8
	// A prefetch fills up to fairFactor times the partition's part of the memory, because the others have by then sent some of
	// theirs. It may always add a quarter of that.
	fairFactor       = 1.6
	leastFairDivisor = 4

	// The first prefetch takes the records of firstReach ms, because it has only seconds to read them. Each one may reach
	// reachGrowth times as far as the last one did. maxReach only prevents an overflow.
	firstReach  = int64(10 * time.Minute / time.Millisecond)
	maxReach    = int64(365 * 24 * time.Hour / time.Millisecond)
	reachGrowth = 8
	// The next prefetch starts while a part of the last one's period is left: a quarter if it will be larger, and otherwise a
	// sixteenth, because the payloads of that part take memory that it could use.
	growingLeadDivisor = 4
	steadyLeadDivisor  = 16
)

// prefetchPeriod says how far ahead the next prefetch may reach, and how early it starts. Both are in ms, and grow together so
// that a larger read has more time. The zero value is for a first prefetch.
type prefetchPeriod struct{ reach, lead int64 }

// nextPeriod returns what follows a prefetch with the given reach, after which no payload is missing for covered ms.
func nextPeriod(reach, covered int64) prefetchPeriod {
	if covered >= reach {
		return prefetchPeriod{reach: min(reach*reachGrowth, maxReach), lead: reach / growingLeadDivisor}
	}
	return prefetchPeriod{reach: min(covered*reachGrowth, reach), lead: covered / steadyLeadDivisor}
}

// prefetchLead returns how long before the first missing payload is due a prefetch starts, in ms.
func (s *Store) prefetchLead(least time.Duration) int64 {
	return max(least.Milliseconds(), s.mem.period.lead)
}

// Prefetch appends to dst the records whose payloads should be refetched now, and reserves their memory until EndPass. It starts
// when such a record is due within lead, or earlier if memory holds the payloads of a long period. It then takes as many as fit,
// because even a small refetch may read the whole log.
func (s *Store) Prefetch(dst []bucket.Wanted, lead time.Duration) ([]bucket.Wanted, Result) {
	s.yieldPool()
	s.mem.account.SetDemand(s.demand() + s.due.drainingRecords())
	due, ok := s.index.FarDue()
	needed := ok && due-s.now <= s.prefetchLead(lead) && !s.indexHasLogOrder()
	dst = s.due.prefetchEvicted(dst, needed && due > s.now)
	if !needed {
		return dst, Skipped
	}
	period := s.mem.period
	s.mem.period = prefetchPeriod{}
	// Begin again with a short period if an eviction has left too little time for a long one. Also do so while a lane is left
	// out, because it gets no prefetch for the whole period, even if it recovers.
	if due-s.now < period.lead/8 || slices.ContainsFunc(s.due.active, s.backedUp) {
		period = prefetchPeriod{}
		if due-s.now > lead.Milliseconds() {
			return dst, Skipped
		}
	}
	soon := s.now + 2*lead.Milliseconds()
	n := s.prefetchCapacity(soon)
	if n < int64(s.cfg.Scale.Of(minPrefetch)) && due > s.now {
		s.cfg.Budget.Ask(due)
		return dst, NoMemory
	}
	if due > s.now { // Overdue payloads leave at once, so partitions can take turns with all of the memory.
		n = min(n, s.fairPrefetch())
	}
	reach := max(period.reach, firstReach)
	dst, result := s.promote(dst, s.mem.reserve(max(n, 0)), s.now+reach, soon)
	if next, ok := s.index.FarDue(); ok {
		covered := max(next-s.now, 0)
		s.mem.period = nextPeriod(reach, covered)
		if covered < reach { // Other partitions may have filled the memory with payloads that are due much later.
			s.cfg.Budget.Reclaim(s.now + max(firstReach, covered*reachGrowth))
		}
	}
	return dst, result
}

// demand returns the number of indexed records if the partition needs a prefetch soon, and otherwise 0.
func (s *Store) demand() int64 {
	if due, ok := s.index.FarDue(); !ok || due-s.now > firstReach {
		return 0
	}
	return int64(s.index.Len() - s.index.Paused())
}

// fairPrefetch returns the most records to prefetch while partitions compete for memory. If one took all that is free, it would
// save a few reads of its log, and cost each of the others many.
func (s *Store) fairPrefetch() int64 {
	m := s.mem
	part := int64(fairFactor * m.account.DemandFraction() * float64(m.budget.Limit()-m.allIndexes.Load()))
	payloads := m.account.Used() - m.index
	return max(max(part-payloads, part/leastFairDivisor)/m.average, int64(s.cfg.Scale.Of(minPrefetch)))
}

// yieldPool drops distant payloads beyond the partition's share, if another partition's prefetch lacked memory. Eviction moves
// records in the index, so it is done between passes.
func (s *Store) yieldPool() {
	after := s.cfg.Budget.Reclaimed()
	if after == s.mem.reclaimed {
		return
	}
	s.mem.reclaimed = after
	if excess := s.mem.account.Used() - s.mem.account.Share(); excess > 0 {
		s.evictor.evictIndexed(excess, max(after, s.now+firstReach))
	}
}

// prefetchCapacity returns how many payloads fit in memory, after dropping those that should make way.
func (s *Store) prefetchCapacity(soon int64) int64 {
	account := s.mem.account
	slack := (account.Used() + account.Free()) / slackDivisor
	if short := 2*slack - account.Free(); short > 0 && s.due.evictSlowLanes(short) < short && s.index.Overlaps() {
		// Drop payloads that are not due soon: a target that was just resumed may need the memory for earlier records.
		s.evictor.evictIndexed(math.MaxInt64, soon)
	}
	return min((account.Free()-slack)/s.mem.average, int64(s.cfg.Scale.Of(maxPrefetch)))
}

// promote appends the earliest n records without payloads that are due by until. It replaces those that are not worth
// prefetching with others that are due by soon.
func (s *Store) promote(dst []bucket.Wanted, n, until, soon int64) ([]bucket.Wanted, Result) {
	result := Skipped
	first := len(dst)
	awaited := s.awaitedInOrder()
	n -= awaited
	for left := s.cfg.Scale.Of(maxPrefetch); n > 0 && left > 0; {
		at := len(dst)
		dst = s.index.Promote(min(int(n), left), until, dst)
		promoted := len(dst) - at
		if promoted == 0 {
			break
		}
		if !s.mem.useReserved(int64(promoted) * bucket.Cost(0)) {
			s.mem.chargeEntries(promoted)
		}
		dst = dst[:at+len(slices.DeleteFunc(dst[at:], s.skipsPrefetch))]
		n = s.mem.reserved/s.mem.average - awaited - int64(len(dst)-first)
		left -= promoted
		result = OK
		until = soon
	}
	s.mem.keepReserved(awaited + int64(len(dst)-first))
	return dst, result
}

// backedUp reports whether so many of a lane's due records wait that it needs no further payloads.
func (s *Store) backedUp(l *Lane) bool {
	n := l.evicted.keys.Len()
	return n > 0 && l.slow(s.due.boot) || max(n, l.evicted.requested) > s.due.capacity
}

// skipsPrefetch reports whether a record is not worth prefetching: it is cancelled or deleted, or its lane is backed up.
func (s *Store) skipsPrefetch(w bucket.Wanted) bool {
	if l := s.Lane(w.Lane); s.backedUp(l) {
		l.evicted.skippedBelow = max(l.evicted.skippedBelow, w.Due+1)
		return true
	}
	return w.Offset < s.logStart || s.cancelled(w.Offset)
}

// postponePrefetch leaves a record whose payload does not fit to a later prefetch, together with all that are due after it. It
// reports whether it did. Waiting for memory instead could take hours, and delay the earlier records of the same pass.
func (s *Store) postponePrefetch(w bucket.Wanted) bool {
	if w.Due-s.now <= firstReach {
		return false
	}
	// Evict whole seconds. The records that stay in a second are moved, and can then miss their payloads.
	s.evictor.evictIndexed(math.MaxInt64, w.Due-w.Due%time.Second.Milliseconds()-1)
	return true
}
