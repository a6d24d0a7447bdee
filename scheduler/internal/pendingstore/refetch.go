package pendingstore

import (
	"cmp"
	"maps"
	"math"
	"slices"
	"time"

	"delay-scheduler/bucket"
	"delay-scheduler/delay"
)

// Result is the outcome of Prefetch or Restore.
type Result uint8

// The results of Prefetch and Restore.
const (
	OK       Result = iota
	Skipped         // nothing was done, and the caller can go on
	NoMemory        // try again later
	Mismatch        // the log has another record at that offset than the one that was indexed
)

// Refetching counts the due records that wait for their payloads.
func (s *Store) Refetching() int { return len(s.due.refetching.missing) }

// Awaits reports whether the record at an offset is due and waits for its payload.
func (s *Store) Awaits(offset int64) bool {
	_, ok := s.due.refetching.missing[offset]
	return ok
}

// Awaited appends the due records that wait for their payloads to dst, in no order.
func (s *Store) Awaited(dst []bucket.Wanted) []bucket.Wanted {
	for offset, r := range s.due.refetching.missing {
		dst = append(dst, bucket.Wanted{Due: r.due, Offset: offset, Lane: r.lane})
	}
	return dst
}

// Outdated reports whether a payload that was requested earlier is certainly not needed now.
func (s *Store) Outdated(w bucket.Wanted) bool {
	if s.Awaits(w.Offset) {
		return false
	}
	due, indexed := s.index.NextDue()
	return !indexed || w.Due < due
}

// Saturated reports whether no refetched payload would fit, or only a few while the targets have enough to go on with.
func (s *Store) Saturated() bool {
	m := s.mem
	room := max(m.account.Free(), m.overdraftLeft(), m.oversizedLeft())
	fits := func(l *Lane) bool { return l.recordCost() <= room }
	if s.Refetching() > 0 && !slices.ContainsFunc(s.due.refetching.lanes, fits) {
		return true
	}
	var ready int64
	for _, l := range s.due.active {
		if !l.slow(s.due.boot) {
			ready += int64(l.Ready()) * l.recordCost()
		}
	}
	share := m.account.Share()
	return m.account.Free() < share/2 && ready > share/overdraftDivisor
}

// AwaitedLarge returns the size of one awaited payload if all are large and need more than the partition's share, and otherwise 0.
// room is the memory that such payloads can get in all partitions together.
func (s *Store) AwaitedLarge() (bytes, room int64) {
	var lendable int64
	for _, l := range s.due.refetching.lanes {
		if !s.due.hasLargeRecords(l) {
			return 0, 0
		}
		bytes = max(bytes, l.recordCost())
		if s.due.hasPriority(l) {
			lendable = max(lendable, s.due.lendable(l))
		}
	}
	if bytes <= s.mem.account.Share()-s.mem.account.Used() {
		return 0, 0
	}
	return bytes, s.mem.account.Free() + max(s.mem.oversizedLeft(), 0) + lendable
}

// RecordBytes estimates the size of a record.
func (s *Store) RecordBytes() int64 { return s.mem.average }

// PayloadSize estimates the size of a record's payload in the store, without packing it.
func PayloadSize(rec *delay.Record) int {
	const lengthBytes = 2 // of a header's key and value
	return len(rec.Key) + len(rec.Value) + delay.HeaderBytes(rec.Headers) + lengthBytes*len(rec.Headers)
}

// Restore gives a record its refetched payload. w identifies the record; if that is already due, w needs only its Offset.
func (s *Store) Restore(w bucket.Wanted, rec *delay.Record, req *delay.Request, ref *delay.Refusal) Result {
	r, awaited := s.due.refetching.missing[w.Offset]
	if !s.offsets.IsPending(w.Offset) { // The record was cancelled: it must not wait for memory, and its lane may be gone.
		s.Deleted(w.Offset)
		return Skipped
	}
	if awaited {
		w.Due = r.due
		w.Lane = r.lane
	}
	l := s.Lane(w.Lane)
	switch {
	case l != nil && l.expired && ref == nil && req.Expires > 0:
		ref = req.Expired()
	case l == nil, l.expired, (l.MeantFor() == "") != (ref != nil),
		ref != nil && w.Due != 0 && w.Due != rec.Timestamp,
		ref == nil && (l.MeantFor() != req.Target || w.Due != req.Due):
		if !awaited && w.Due <= s.popped { // The other pass may have restored the record, which may have changed its lane since.
			return Skipped
		}
		return Mismatch
	}
	m := delay.Pack(rec, req, ref)
	bytes := s.mem.cost(len(m)) - bucket.Cost(0)
	if slot := l.evicted.prefetched.find(w.Offset); slot != nil && !awaited {
		return s.due.fillPrefetched(l, slot, bucket.Key{Due: w.Due, Offset: w.Offset}, m)
	}
	if !s.chargeRefetched(l, w, bytes, awaited) {
		s.due.flushRefetched() // Sending the refetched records frees memory.
		if !awaited && s.postponePrefetch(w) {
			return Skipped
		}
		// The payload does not fit in memory. Return NoMemory, which makes the refetch wait, only if waiting delays no other due
		// record.
		if awaited && s.due.refetching.isFirst(w) || s.awaitsSends(l, w.Offset) ||
			!awaited && w.Due-s.now >= time.Second.Milliseconds() && s.Refetching() == 0 {
			return NoMemory
		}
		return Skipped
	}
	if s.Awaits(w.Offset) { // Check again: freeing memory above may have evicted this record.
		s.due.resolve(l, w.Offset, m)
	} else if !s.index.Fill(w, m) { // The record is no longer where the index had it; it is refetched when due.
		s.mem.refund(bytes)
	}
	return OK
}

// Deleted tells the store that the log no longer has a record that it wanted to refetch. The record completes
// as Lost when it is due, because waiting for it would block the watermark for ever.
func (s *Store) Deleted(offset int64) {
	if r, ok := s.due.refetching.missing[offset]; ok {
		s.due.resolve(s.Lane(r.lane), offset, nil)
		s.complete(bucket.Entry{Due: r.due, Offset: offset, Lane: r.lane}, Lost)
		delete(s.deleted, offset)
	} else if offset >= s.logStart && s.offsets.IsPending(offset) {
		s.deleted[offset] = struct{}{}
	}
}

// EndPass ends a refetch pass. It frees the unused memory that Prefetch reserved, and queues refetched due records for sending.
func (s *Store) EndPass() {
	s.mem.releaseReserved()
	s.due.flushInOrder(func(*Lane) bool { return true })
}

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
	behind := s.allBehind()
	if behind {
		s.evictor.evictIndexed(math.MaxInt64, s.now)
	}
	due, ok := s.index.FarDue()
	needed := ok && due-s.now <= s.prefetchLead(lead) && !s.indexHasLogOrder() && !behind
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

// allBehind reports whether every target is sending a backlog that does not fit. Payloads in the index then only take its memory,
// and are dropped when they fall due.
func (s *Store) allBehind() bool {
	var bytes int64
	for _, l := range s.due.lanes.byID {
		if l == nil || l.DLQ {
			continue
		}
		if !s.due.drainsEvicted(l) || !s.backedUp(l) {
			return false
		}
		bytes += int64(l.evicted.keys.Len()) * l.recordCost()
	}
	return bytes > max(s.mem.account.Free(), 0) && s.mayEvictDue()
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

// A backlog fills the memory, the refetchSet and the partition's pass, and frees them only as fast as its target accepts records.
// A lane with little due has priority: it gets a bounded amount of each in addition.
const (
	// A lane has little due with a quarter of the partition's largest backlog, or with fewRecords.
	littleDivisor = 4
	fewRecords    = 16
	// A lane gets priority for payloads of up to an eighth of the loan limit at a time, so that a slow one blocks little of it.
	priorityDivisor = 8
	// A payload above a sixteenth of the loan limit is large. It displaces no others: in flight to slow targets, a few would use it up.
	largeDivisor = 16
	// maxPriority is the most records in one priority pass, and how many may wait for it beyond the limit of the refetchSet.
	maxPriority = 256
	// A priority pass has to be short, so it reads at up to maxSeeks places. Offsets within seekDistance count as one place.
	maxSeeks     = 32
	seekDistance = 16
)

// measure finds the largest backlog that competes for refetches, and the size of the payloads that cannot be sent yet.
func (b *backlog) measure() {
	b.unsendable = 0
	for _, l := range b.active {
		if l.waitsForTarget() {
			b.unsendable += int64(l.Ready()) * l.recordCost()
		}
	}
	b.largest = 0
	for _, lanes := range [...][]*Lane{b.active, b.refetching.lanes} {
		for _, l := range lanes {
			records := l.due
			if l.slow(b.boot) { // Its evicted records take nothing from other lanes.
				records -= l.evicted.keys.Len()
			}
			b.largest = max(b.largest, int64(records)*l.recordCost())
		}
	}
}

func (b *backlog) hasLittleDue(l *Lane) bool {
	bytes := l.dueBytes()
	few := l.due <= b.scale.Of(fewRecords) && bytes <= b.mem.loans.limit/2
	return few || bytes <= b.largest/littleDivisor
}

// priorityCount returns for how many more payloads a lane has priority.
func (b *backlog) priorityCount(l *Lane) int {
	if l.tenant != nil || l.waitsForTarget() || !b.hasLittleDue(l) {
		return 0
	}
	most := max(b.mem.loans.limit/priorityDivisor/l.recordCost(), 1)
	return max(int(most)-l.Ready()-l.inFlight, 0)
}

func (b *backlog) hasPriority(l *Lane) bool { return b.priorityCount(l) > 0 }

// lendable returns how much a lane with priority may borrow. One whose target is unavailable leaves half of the limit, because it
// may never repay.
func (b *backlog) lendable(l *Lane) int64 {
	if l.unavailable() {
		return b.mem.loans.available(math.MaxInt64)
	}
	return b.mem.loans.available(l.dueBytes())
}

// lend charges an awaited payload that does not fit in the budget, if its lane has priority for it, and reports whether it did.
func (b *backlog) lend(l *Lane, offset, bytes int64) bool {
	if b.priorityCount(l) <= b.refetching.position(offset) {
		return false
	}
	if bytes > b.lendable(l) && !b.displace(l, bytes) {
		return false
	}
	b.mem.borrow(bytes, offset)
	return true
}

func (b *backlog) hasLargeRecords(l *Lane) bool {
	return l.recordCost() > b.mem.loans.limit/largeDivisor
}

// displaceable returns how much memory a lane may take from those that cannot send their payloads. Many slow lanes with little
// due can use up all loans, because they look like healthy ones until the forwarder refuses their records.
func (b *backlog) displaceable(by *Lane) (bytes int64) {
	mayBeSlow := by.refusedSince != 0 || by.inFlight > 0
	if mayBeSlow || b.hasLargeRecords(by) || !b.mayEvictDue() {
		return 0
	}
	return b.unsendable
}

// displace evicts such payloads, and reports whether that freed the given bytes.
func (b *backlog) displace(by *Lane, bytes int64) bool {
	if b.displaceable(by) < bytes {
		return false
	}
	b.requeue()
	for _, l := range b.active {
		if l == by || !l.waitsForTarget() {
			continue
		}
		needed := int(bytes/l.recordCost()) + 1
		bytes -= b.evictBeyond(l, l.Ready()-needed, math.MaxInt64)
		if bytes <= 0 {
			return true
		}
	}
	return false
}

// priorityRefill returns how many evicted payloads a lane may request even if the refetchSet is full.
func (b *backlog) priorityRefill(l *Lane) int {
	own := max(min(b.capacity, b.scale.Of(maxPriority))/len(b.active), 1)
	return min(own, b.priorityCount(l)) - l.missing
}

// indexHidesPriority reports whether a lane with little due may have due records in the index, behind another's backlog.
func (b *backlog) indexHidesPriority(until int64) bool {
	if len(b.lanes.byName) < 2 {
		return false
	}
	b.measure() // Beside an outdated backlog, all lanes may seem to have little due.
	return slices.ContainsFunc(b.lanes.byID, func(l *Lane) bool {
		return l != nil && l.mayHaveIndexed(until) && b.hasLittleDue(l)
	})
}

// AwaitsPriority reports whether a lane with priority waits for a payload.
func (s *Store) AwaitsPriority() bool {
	return slices.ContainsFunc(s.due.refetching.lanes, s.due.hasPriority)
}

// AwaitedPriority returns the records for a priority pass: the next ones of each lane that has priority and memory for them. Lanes
// with less due come first.
func (s *Store) AwaitedPriority() (wanted []bucket.Wanted) {
	b := &s.due
	lanes := slices.DeleteFunc(slices.Clone(b.refetching.lanes), func(l *Lane) bool { return s.priorityFit(l) == 0 })
	if len(lanes) == 0 {
		return nil
	}
	slices.SortFunc(lanes, func(x, y *Lane) int { return cmp.Compare(x.dueBytes(), y.dueBytes()) })
	missing := b.refetching.missingOf(lanes)
	bytes := int64(0)
	for _, l := range lanes {
		n := min(s.priorityFit(l), l.missing)
		wanted = append(wanted, missing[l.id][:n]...)
		bytes += int64(n) * l.recordCost()
		if bytes >= b.mem.loans.limit/2 {
			break
		}
	}
	return withinSeeks(wanted[:min(len(wanted), s.cfg.Scale.Of(maxPriority))])
}

// priorityFit is like priorityCount, but leaves out the payloads that would be fetched in vain for lack of memory.
func (s *Store) priorityFit(l *Lane) int {
	free := max(s.mem.account.Free(), s.mem.overdraftLeft(), s.due.lendable(l), s.due.displaceable(l))
	return min(s.due.priorityCount(l), int(free/l.recordCost()))
}

// withinSeeks returns the longest prefix of wanted that takes at most maxSeeks.
func withinSeeks(wanted []bucket.Wanted) []bucket.Wanted {
	places := map[int64]struct{}{}
	for i, w := range wanted {
		places[w.Offset/seekDistance] = struct{}{}
		if len(places) > maxSeeks {
			return wanted[:i]
		}
	}
	return wanted
}

// EndPriorityPass queues the refetched records of the lanes with little due for sending.
func (s *Store) EndPriorityPass() { s.due.flushInOrder(s.due.hasLittleDue) }
