package pendingstore

import (
	"math"
	"sync/atomic"
	"time"

	"delay-scheduler/bucket"
)

const (
	// indexShare is the part of the budget that indexes may use. The rest is for payloads, without which
	// nothing can be sent.
	indexShare = 0.75
	// An index may always use a quarter of its partition's memory share. Otherwise one partition, full of records that
	// are due in days, could stop other partitions from being read.
	guaranteedIndexDivisor = 4
	// An index may grow by an eighth of its partition's memory share beyond a full budget. Payloads repay that as they are sent.
	indexDebtDivisor = 8
	// Overdue payloads may always use a quarter of the partition's memory share, even if the budget is full. Otherwise a failing
	// target's backlog could fill the budget and leave the other targets memory for only one record at a time.
	overdraftDivisor = 4
	// A rate-limited lane may reserve its partition's unused memory share, plus a quarter of the other free memory. Even n such
	// lanes then leave 3/(n+3) of that other memory for the remaining lanes.
	pacedPoolDivisor = 4
	// Memory is prepaid only for at least minPrepaid records, below which it saves nothing, and only if that takes at most an eighth
	// of the free memory, so that other partitions do not evict payloads because of it.
	minPrepaid     = 16
	prepaidDivisor = 8
	noOffset       = -1
)

// memory charges a store's memory use to the budget. Records with payloads, or about to get them, are charged one by one. The index
// and the queues are charged by their total size, once per loop iteration.
type memory struct {
	budget     *bucket.Budget
	account    *bucket.Account
	allIndexes *atomic.Int64 // the index bytes of all stores together

	index     int64 // charged for the index, the completed set and the queues
	reserved  int64 // charged for payloads that are being prefetched
	evicted   int64 // charged for evicted records' payloads that are being prefetched
	paced     int64 // charged for payloads that rate-limited lanes have requested
	prepaid   int64 // charged for payloads that are about to be added (Store.Prepay)
	batch     int64 // charged for a fetched batch while the reader waits (Store.ReserveBatch)
	headroom  int64 // charged but unused while a backlog is read and sent (Store.KeepHeadroom)
	found     int64 // charged for the ids that a search of the targets has found (Store.ChargeFound)
	average   int64 // moving average of a record's cost
	oversized int64 // offset of the one record that may exceed the budget by any amount
	full      bool  // the index may not grow
	pinned    bool  // no payload may be evicted (Store.PinPayloads)

	cheapPasses bool // the last pass was cheap (Store.ObservePass)

	allLoans       *Loans
	loans          loans // of lanes with priority
	oversizedLoans loans

	// indexDebt is how much the index has grown since the budget last had room. It leaves out the maps of the refetchSet, whose
	// size is in refetching and has a limit of its own.
	indexDebt, refetching int64

	period    prefetchPeriod // for which the next prefetch may fill the memory
	reclaimed int64          // the last Budget.Reclaim that was handled
}

func newMemory(b *bucket.Budget, allIndexes *atomic.Int64, all *Loans) *memory {
	return &memory{
		budget: b, account: b.Open(), allIndexes: allIndexes, average: 512, oversized: noOffset,
		allLoans: all, loans: newLoans(b, &all.priority), oversizedLoans: newLoans(b, &all.oversized),
	}
}

func (m *memory) close() {
	m.allIndexes.Add(-m.index)
	m.index = 0
	m.loans.close()
	m.oversizedLoans.close()
	m.account.Close()
}

// cost returns the memory that a record with a payload of this size takes, and updates the average record size.
func (m *memory) cost(size int) int64 {
	cost := bucket.Cost(size)
	m.average += (cost - m.average) / 64
	return cost
}

// fairPart returns the partition's part of the budget, among the partitions that compete for it.
func (m *memory) fairPart() int64 {
	return int64(m.account.DemandFraction() * float64(m.budget.Limit()))
}

func (m *memory) capacity() int64 { return m.account.Free() / m.average }

// tryCharge charges the budget if the bytes fit. Account.Take grants an empty account any amount, and all partitions could take
// that at once. So it gets no more than its overdraft.
func (m *memory) tryCharge(bytes int64) bool {
	if m.account.Used() == 0 && bytes > max(m.account.Free(), m.overdraftLeft()) {
		return false
	}
	fits := m.account.Take(bytes)
	if fits {
		m.indexDebt = 0
	}
	return fits
}

func (m *memory) refund(bytes int64) { m.account.Release(bytes) }

// prepay charges the budget in advance for n records of average size, if memory is plentiful.
func (m *memory) prepay(n int) {
	bytes := int64(n) * m.average
	if n < minPrepaid || bytes > m.account.Free()/prepaidDivisor {
		return
	}
	if m.tryCharge(bytes) {
		m.prepaid += bytes
	}
}

// usePrepaid takes bytes from the prepaid memory. If too little is left, it refunds the rest, so that the caller can charge it.
func (m *memory) usePrepaid(bytes int64) bool {
	if m.prepaid < bytes {
		m.refundPrepaid()
		return false
	}
	m.prepaid -= bytes
	return true
}

func (m *memory) refundPrepaid() {
	if m.prepaid > 0 {
		m.refund(m.prepaid)
		m.prepaid = 0
	}
}

// chargeEntries charges the budget for n records without payloads. The charge may exceed the budget, because the records are
// already in memory.
func (m *memory) chargeEntries(n int) { m.account.Force(int64(n) * bucket.Cost(0)) }

// chargeIndexed charges a new record that has neither memory for its payload nor a place in the compact part of the index.
func (m *memory) chargeIndexed() {
	m.chargeEntries(1)
	m.indexDebt += bucket.Cost(0)
}

// release returns to the budget the memory of a record that is complete or loses its payload. The result is in bytes.
func (m *memory) release(e *bucket.Entry) int64 {
	m.endOverdraft(e.Offset)
	m.loans.repay(e.Offset)
	m.oversizedLoans.repay(e.Offset)
	cost := bucket.Cost(len(e.Message))
	m.refund(cost)
	return cost
}

// resize charges the budget for the difference in size when a payload is replaced. The charge may exceed the budget, because the
// new payload is already in memory.
func (m *memory) resize(from, to int) { m.account.Force(bucket.Cost(to) - bucket.Cost(from)) }

// borrow charges a payload to a full budget, as a loan.
func (m *memory) borrow(bytes, offset int64) {
	m.loans.add(offset, bytes)
	m.account.Force(bytes)
}

// overdraftLeft returns how much overdraw grants to any record.
func (m *memory) overdraftLeft() int64 {
	return m.account.Share()/overdraftDivisor - (m.account.Used() - m.index - m.headroom)
}

// oversizedLeft returns how much overdraw grants to one sendable record. Priority loans beyond their limit count too, because they
// may have displaced oversized payloads.
func (m *memory) oversizedLeft() int64 { return m.oversizedLoans.free() + min(m.loans.free(), 0) }

// overdraw charges an overdue record's payload to the memory budget although the budget is full, and reports whether it did. It
// does so while the partition's payloads take at most a quarter of its memory share. Beyond that it allows one record at a time,
// and only one that can be sent now (sendable), so that huge records are still delivered.
func (m *memory) overdraw(bytes, offset int64, sendable bool, boot time.Duration) bool {
	if bytes > m.overdraftLeft() {
		if m.oversized != noOffset || !sendable {
			return false
		}
		if bytes > m.oversizedLeft() && !m.allLoans.takeTurn(boot) {
			return false
		}
		m.oversized = offset
		m.oversizedLoans.add(offset, bytes)
	}
	m.account.Force(bytes)
	return true
}

// endOverdraft lets another record exceed the memory budget, if the record at this offset was the one allowed to.
func (m *memory) endOverdraft(offset int64) {
	if offset == m.oversized {
		m.oversized = noOffset
	}
}

// reserve charges the memory budget in advance for up to n records of average size, and returns how many fitted.
func (m *memory) reserve(n int64) int64 {
	for n > 0 && !m.tryCharge(n*m.average) {
		n /= 2
	}
	m.reserved = n * m.average
	return n
}

// keepReserved frees the reserved memory beyond that of n records, so that other partitions need not wait for the end of the pass.
func (m *memory) keepReserved(n int64) {
	if extra := m.reserved - n*m.average; extra > 0 {
		m.refund(extra)
		m.reserved -= extra
	}
}

// pacedCapacity returns how many payloads rate-limited lanes may reserve memory for.
func (m *memory) pacedCapacity() int {
	free := m.account.Free()
	own := min(max(m.account.Share()-m.account.Used(), 0), free)
	return int((own + (free-own)/pacedPoolDivisor) / m.average)
}

// reservePaced charges the budget in advance for n payloads that a rate-limited lane will refetch, if they fit. Without the
// reservation, all partitions would plan their refetches with the same free memory.
func (m *memory) reservePaced(n int) {
	if bytes := int64(n) * m.average; n > 0 && m.tryCharge(bytes) {
		m.paced += bytes
	}
}

func (m *memory) usePaced(bytes int64) bool {
	if m.paced < bytes {
		return false
	}
	m.paced -= bytes
	return true
}

// releasePaced frees the memory that was reserved for rate-limited lanes and not used, and returns its size in bytes.
func (m *memory) releasePaced() int64 {
	bytes := m.paced
	if bytes > 0 {
		m.refund(bytes)
		m.paced = 0
	}
	return bytes
}

func (m *memory) useReserved(bytes int64) bool {
	if m.reserved < bytes {
		return false
	}
	m.reserved -= bytes
	return true
}

// reserveEvicted charges the budget in advance for the payloads of evicted records, if they fit.
func (m *memory) reserveEvicted(bytes int64) {
	if m.tryCharge(bytes) {
		m.evicted += bytes
	}
}

func (m *memory) useEvicted(bytes int64) bool {
	if m.evicted < bytes {
		return false
	}
	m.evicted -= bytes
	return true
}

func (m *memory) releaseReserved() {
	m.refund(m.reserved + m.evicted)
	m.evicted = 0
	m.reserved = 0
}

// resizeIndex charges the memory budget for the index's current size, and calls evict to drop payloads if the index does not fit.
// If that frees too little, the budget is exceeded. size includes refetching.
func (m *memory) resizeIndex(size, refetching int64, evict func(bytes int64)) {
	grown := size - m.index
	m.indexDebt = max(m.indexDebt+grown-(refetching-m.refetching), 0)
	m.index = size
	m.refetching = refetching
	m.allIndexes.Add(grown)
	switch {
	case grown <= 0:
		m.refund(-grown)
	case !m.tryCharge(grown):
		evict(grown)
		if !m.tryCharge(grown) {
			m.account.Force(grown)
		}
	}
}

// indexOverdrawn reports whether the index has too much debt, while the budget is exceeded by more than the given bytes.
func (m *memory) indexOverdrawn(by int64) bool {
	return m.indexDebt > m.account.Share()/indexDebtDivisor && m.budget.Used() > m.budget.Limit()+by
}

// repayIndex counts memory that was freed for the index.
func (m *memory) repayIndex(freed int64) { m.indexDebt = max(m.indexDebt-freed, 0) }

// checkFull marks the store as full if its index may not grow.
func (m *memory) checkFull() {
	if m.indexBlocked(m.loans.limit) || !m.indexFits() {
		m.full = true
	}
}

// indexBlocked reports whether an overdrawn index must stop growing. It need not while it is within the partition's share, and
// payloads can make way for it. Loans to slow lanes would otherwise stop the reader, and make unread timers late.
func (m *memory) indexBlocked(by int64) bool {
	mayGrow := m.index <= m.account.Share() && !m.pinned
	return m.indexOverdrawn(by) && !mayGrow
}

func (m *memory) indexFits() bool {
	return float64(m.allIndexes.Load()) <= indexShare*float64(m.budget.Limit()) ||
		m.index <= m.account.Share()/guaranteedIndexDivisor
}

const (
	// When payloads must be dropped, at least 1/evictDivisor of the used memory is freed, so that the search for them is rare.
	evictDivisor = 16
	resumeBytes  = 256 << 10 // free memory needed before a full store accepts records again
)

type evictor struct {
	mem   *memory
	index *bucket.Index
	due   *backlog

	lastRequest   uint64 // serial number of the last request to free memory that was handled
	payloadsUntil int64  // payloads due after this time are not kept (KeepPayloadsUntil)
	readOnly      bool   // nothing may be sent now, so due payloads may be evicted too (SetSending)
	trimmed       bool   // payloads beyond payloadsUntil have been dropped
}

// allocate charges the memory budget for a payload, and reports whether it fit. If memory is short, it drops payloads that are due
// later. If that is not enough, it asks the other partitions to drop theirs.
func (v *evictor) allocate(bytes, due int64) bool {
	if v.mem.usePrepaid(bytes) || v.mem.tryCharge(bytes) {
		return true
	}
	v.evict(bytes, due)
	if v.mem.tryCharge(bytes) {
		return true
	}
	v.mem.budget.Ask(due)
	return false
}

// evict tries to free the given number of bytes by dropping payloads. It starts with paused, rate-limited or failing lanes. Next
// come indexed records due later than the time after. Last come due records that are queued behind an evicted record.
func (v *evictor) evict(bytes, after int64) {
	if v.mem.pinned {
		return
	}
	goal := max(bytes, v.mem.account.Used()/evictDivisor)
	if v.due.evictSlowLanes(goal) >= bytes {
		return
	}
	freed := v.evictIndexed(goal, after)
	if freed < bytes {
		freed += v.due.evictTails()
	}
	for _, l := range v.due.active {
		neededLater := l.order.rank(l.evicted.prefetched.last).Due >= after
		if freed < bytes && neededLater && v.due.mayEvictDue() {
			freed += v.due.dropPrefetched(l)
		}
	}
}

// evictIndexed drops the payloads of indexed records due after the given time, latest first, until goal bytes are freed.
func (v *evictor) evictIndexed(goal, after int64) int64 {
	if v.mem.pinned {
		return 0
	}
	freed, records := v.index.Evict(goal, after)
	v.mem.refund(freed)
	v.due.evictions.Add(float64(records))
	return freed
}

// chargeRefetched charges the budget for a refetched payload, and reports whether it fit. Set awaited if the record is due.
func (v *evictor) chargeRefetched(l *Lane, w bucket.Wanted, bytes int64, awaited bool) bool {
	if awaited && v.mem.usePaced(bytes) || v.mem.useReserved(bytes) || v.mem.tryCharge(bytes) {
		return true
	}
	if awaited && v.mem.useEvicted(bytes) {
		return true
	}
	if l.slow(v.due.boot) { // A paused, rate-limited or failing lane may not take memory from healthy lanes.
		v.due.evictSlowLanes(bytes)
		if v.mem.tryCharge(bytes) {
			return true
		}
	} else if v.allocate(bytes, w.Due) {
		return true
	}
	first := v.due.refetching.isFirst(w)
	mayBorrow := first || v.due.refetching.missing[w.Offset].strict
	if mayBorrow && v.due.lend(l, w.Offset, bytes) {
		return true
	}
	if charged := awaited && v.mem.overdraw(bytes, w.Offset, first, v.due.boot); charged || !first {
		return charged
	}
	// Only one payload at a time may exceed the memory budget. If that oversized payload's record is queued behind the record
	// being refetched, each waits for the other. So drop the oversized payload, and let the refetched one exceed the budget.
	e, ok := v.due.refetching.dropPayload(&v.due.lanes, v.mem.oversized)
	if ok {
		v.mem.release(&e)
		v.mem.chargeEntries(1)
	}
	return ok && v.mem.overdraw(bytes, w.Offset, first, v.due.boot)
}

func (v *evictor) yield() {
	due, serial := v.mem.budget.Asked()
	if serial == v.lastRequest {
		return
	}
	v.lastRequest = serial
	if goal := v.mem.account.Used() / evictDivisor; v.due.evictSlowLanes(goal) < goal && (v.index.PayloadHorizon().Due > due || v.index.Overlaps()) {
		v.evict(goal, due)
	}
}

// indexAfter returns the due time after which records may lose their payloads to make space for the index.
func (v *evictor) indexAfter(now int64) int64 {
	if v.readOnly {
		return -1
	}
	return now
}

func (v *evictor) skipsPayload(due int64) bool {
	if due <= v.payloadsUntil {
		return false
	}
	if !v.trimmed {
		v.trimmed = true
		freed, _ := v.index.Evict(math.MaxInt64, v.payloadsUntil)
		v.mem.refund(freed)
	}
	return true
}

// YieldMemory drops payloads from memory if another partition needs the space for a record that is due earlier.
func (s *Store) YieldMemory() { s.evictor.yield() }

// ChargeIndex charges the memory budget for all data structures other than payloads, at their current size. Call it once per loop
// iteration.
func (s *Store) ChargeIndex() {
	s.due.trim()
	var size int64
	if s.offsets.Pending() > 0 || s.entries > 0 {
		size = s.index.Bytes() + s.hours.bytes() + s.names.bytes() + s.offsets.Bytes() + s.due.bytes() + s.awaitingDLQ.bytes()
	}
	s.mem.resizeIndex(size, s.due.refetching.bytes(), func(bytes int64) { s.evictor.evict(bytes, s.evictor.indexAfter(s.now)) })
	// Due payloads make way last, because they would be sent next. But stopping the reader would make all targets wait for theirs.
	if s.mem.indexOverdrawn(0) && s.mem.indexFits() {
		s.mem.repayIndex(s.evictDue())
	}
	s.mem.checkFull()
}

// evictDue drops due payloads for the index, beginning with those that would be sent last.
func (s *Store) evictDue() (freed int64) {
	if !s.mayEvictDue() {
		return 0
	}
	if s.HasDue() {
		return s.evictor.evictIndexed(s.mem.indexDebt, -1)
	}
	return s.due.evictBacklogs()
}

// mayEvictDue reports whether a working target's due payloads may be dropped. One that Kafka has deleted would be lost.
func (s *Store) mayEvictDue() bool { return !s.mem.pinned && s.offsets.Low() >= s.logStart }

// SetSending tells the store whether due records may be sent. While they may not, even due records can lose their payloads to make
// space for the index.
func (s *Store) SetSending(sending bool) { s.evictor.readOnly = !sending }

// Full reports whether the store is out of memory. No record may then be added until Resume succeeds.
func (s *Store) Full() bool { return s.mem.full }

// Resume lets a full store accept records again, if enough memory is free or can be freed. It reports whether it did.
func (s *Store) Resume() bool {
	if s.mem.account.Used() > 0 {
		bytes := min(resumeBytes, s.cfg.Budget.Limit()/8)
		if !s.mem.indexFits() {
			return false
		}
		if s.evictor.allocate(bytes, s.now) {
			s.mem.refund(bytes)
		}
		if s.mem.indexBlocked(0) {
			return false
		}
	}
	s.mem.full = false
	return true
}

// KeepPayloadsUntil makes Add skip payloads that are due after a time, in epoch ms.
func (s *Store) KeepPayloadsUntil(due int64) { s.evictor.payloadsUntil = due }

const (
	// Each kind of loan may exceed the budget by an eighth, and by at most maxLoanBytes, in all partitions together.
	loanDivisor  = 8
	maxLoanBytes = 8 << 20
	// Beyond that, one oversized payload is granted every oversizedInterval, so that unanswered sends stop no other partition.
	oversizedInterval = 250 * time.Millisecond
)

// Loans counts what the stores of a budget have charged to it although it was full. The zero value is ready for use.
type Loans struct {
	priority, oversized atomic.Int64 // bytes
	nextOversized       atomic.Int64 // boot time
}

// Bytes returns the size of all loans.
func (l *Loans) Bytes() int64 { return l.priority.Load() + l.oversized.Load() }

// takeTurn reports whether the caller may have an oversized payload beyond the limit.
func (l *Loans) takeTurn(boot time.Duration) bool {
	next := l.nextOversized.Load()
	return int64(boot) >= next && l.nextOversized.CompareAndSwap(next, int64(boot+oversizedInterval))
}

// loans tracks one store's loans of one kind. They stop counting when the budget has room for them, which a backlog makes as it
// is sent.
type loans struct {
	budget   *bucket.Budget
	limit    int64
	all      *atomic.Int64   // the bytes lent in all stores
	byOffset map[int64]int64 // nil if empty
}

func newLoans(budget *bucket.Budget, all *atomic.Int64) loans {
	return loans{budget: budget, limit: min(budget.Limit()/loanDivisor, maxLoanBytes), all: all}
}

func (l *loans) free() int64 {
	excess := max(l.budget.Used()-l.budget.Limit(), 0)
	return l.limit - min(l.all.Load(), excess)
}

// available returns how much a lane with priority may borrow. It must leave as much as it has due, up to half of the limit. So any number of
// slow lanes leave enough for one that has less due.
func (l *loans) available(dueBytes int64) int64 { return l.free() - min(dueBytes, l.limit/2) }

func (l *loans) any() bool { return len(l.byOffset) > 0 }

// amongOthers reports whether both this store and another one have a loan.
func (l *loans) amongOthers() bool {
	var own int64
	for _, bytes := range l.byOffset {
		own += bytes
	}
	return own > 0 && own < l.all.Load()
}

func (l *loans) add(offset, bytes int64) {
	if l.byOffset == nil {
		l.byOffset = map[int64]int64{}
	}
	l.byOffset[offset] += bytes
	l.all.Add(bytes)
}

// repay ends a record's loan, if it has one.
func (l *loans) repay(offset int64) {
	bytes, ok := l.byOffset[offset]
	if !ok {
		return
	}
	l.all.Add(-bytes)
	delete(l.byOffset, offset)
	if len(l.byOffset) == 0 {
		l.byOffset = nil
	}
}

func (l *loans) close() {
	for offset := range l.byOffset {
		l.repay(offset)
	}
}

const (
	// headroomDivisor makes the headroom a third of the partition's memory share. For all partitions, that is a sixth of the budget.
	headroomDivisor = 3
	// A pass is cheap if it reads at most 1/cheapWasteDivisor more than it needs. Smaller passes then cost hardly more reads.
	cheapWasteDivisor = 4
)

// KeepHeadroom leaves a part of the budget unused while the reader lags and a backlog is sent or waits for it, while several lanes
// have a backlog, or while one passes through the payload cache. In the last case it takes up to the whole share while passes are cheap.
//
// Reading, sending and refetching then all allocate at full speed, and payloads that are dropped out of log order leave the
// allocator's pages partly used. With a full budget, the garbage collector cannot keep the process within its limit.
// Headroom comes only from free memory, because evicting for it would free no page.
func (s *Store) KeepHeadroom(lagging bool) {
	m := s.mem
	step := m.account.Share() / headroomDivisor
	var wanted int64
	cached := s.cfg.Cache != nil && s.SendsOverdueInOrder()
	m.cheapPasses = m.cheapPasses && cached
	switch {
	case m.cheapPasses:
		wanted = max(m.shareBesideIndexes(), step)
	case cached, lagging && s.waitsForReader(), lagging && s.sendsBacklog(), s.hasSeveralBacklogs():
		wanted = step
	}
	more := min(wanted-m.headroom, step)
	switch {
	case more < 0:
		m.refund(-more)
		m.headroom = wanted
	case more > 0 && m.tryCharge(more):
		m.headroom += more
	}
}

// shareBesideIndexes returns the partition's share, less an equal part of all indexes. Those must not lack memory for headroom.
func (m *memory) shareBesideIndexes() int64 {
	taken := 2 * float64(m.allIndexes.Load()) / float64(m.budget.Limit())
	return int64(float64(m.account.Share()) * (1 - taken))
}

// ObservePass tells the store how many records a pass has read, from Kafka or the cache, and how many payloads it has restored.
func (s *Store) ObservePass(read, restored int64) {
	s.mem.cheapPasses = restored > 0 && read <= restored+restored/cheapWasteDivisor
}

// waitsForReader reports whether overdue records are being read for due order. It holds before the memory is full.
func (s *Store) waitsForReader() bool { return s.cfg.DueOrder && s.evictor.readOnly && s.HasDue() }

// sendsBacklog reports whether many due records wait for targets that are not paused, limited or failing.
func (s *Store) sendsBacklog() bool {
	waiting := 0
	for _, l := range s.due.active {
		if !l.slow(s.due.boot) {
			waiting += l.Waiting()
		}
	}
	if s.mem.headroom > 0 { // Payloads would at once take headroom that is given up in a short dip.
		return waiting > 0
	}
	return waiting >= s.cfg.Scale.Of(largeBacklog) || int64(waiting)*s.mem.average > s.mem.account.Share()
}

// hasSeveralBacklogs reports whether several lanes have a backlog, and those would take more than the headroom. A backlog counts
// if it is from an outage, or waits for a slow target and has lost payloads.
func (s *Store) hasSeveralBacklogs() bool {
	lanes := len(s.overdue)
	var bytes int64
	for _, l := range s.overdue {
		bytes += l.overdueBytes()
	}
	for _, l := range s.due.active {
		waitsEvicted := l.evicted.keys.Len() > 0 && l.slow(s.due.boot)
		if waitsEvicted && !l.overdue.listed {
			lanes++
			bytes += l.dueBytes()
		}
	}
	return lanes > 1 && bytes > s.mem.account.Share()/headroomDivisor
}

const (
	// MaxSlowdown is how many times as long reading may take because it waits for the sender. It bounds how much later a record at
	// the end of the log is found. The reader does not wait at all for targets that are slower than that.
	MaxSlowdown = 4
	// A target that has acknowledged nothing for keepUpSilence does not keep up.
	keepUpSilence = 500 * time.Millisecond
	// ratePeriod is how long a lane's current rate is measured.
	ratePeriod = 400 * time.Millisecond
	// The sender has enough to do with half of the partition's memory share. For all partitions, that is a quarter of the budget.
	sendableDivisor = 2
)

// deliveryRate measures a lane's acknowledged records per second, one ratePeriod at a time. Times are on the boot clock.
type deliveryRate struct {
	last        float64 // in the last period; 0 during the first
	records     int     // in the current period
	began       time.Duration
	deliveredAt time.Duration
}

// resume begins a new measurement if the lane has been idle, because that time says nothing about its target.
func (r *deliveryRate) resume(boot time.Duration) {
	if r.deliveredAt == 0 || boot-r.deliveredAt >= keepUpSilence {
		*r = deliveryRate{began: boot}
	}
}

func (r *deliveryRate) count(boot time.Duration) {
	if elapsed := boot - r.began; elapsed >= ratePeriod {
		*r = deliveryRate{last: float64(r.records) / elapsed.Seconds(), began: boot}
	}
	r.records++
	r.deliveredAt = boot
}

func (r *deliveryRate) perSecond(boot time.Duration) float64 {
	switch {
	case r.records == 0, boot-r.deliveredAt >= keepUpSilence:
		return 0
	case r.last > 0:
		return r.last
	}
	return float64(r.records) / (boot - r.began).Seconds()
}

// sendRate returns how fast a lane's target accepts records, or 0 if the reader must not wait for it.
func (b *backlog) sendRate(l *Lane) float64 {
	if l.slow(b.boot) {
		return 0
	}
	return l.delivery.perSecond(b.boot)
}

// SenderKeepsUp reports whether due records wait for targets that keep up with the reader, and the boot time at which to ask
// again. readRate is how many records the reader takes in a second if it does not wait.
func (s *Store) SenderKeepsUp(readRate float64) (until time.Duration, ok bool) {
	until = s.due.boot + keepUpSilence
	all := 0.0
	for _, l := range s.due.active {
		if rate := s.due.sendRate(l); rate > 0 {
			all += rate
			until = min(until, l.delivery.deliveredAt+keepUpSilence)
		}
	}
	return until, all > 0 && all*MaxSlowdown >= readRate
}

// SenderIsBusy reports whether so many due records wait for such targets that reading more would only fill the memory.
func (s *Store) SenderIsBusy() bool {
	sendable := 0
	for _, l := range s.due.active {
		if s.due.sendRate(l) > 0 {
			sendable += l.Waiting()
		}
	}
	enough := s.mem.account.Share() / sendableDivisor
	if int64(sendable)*s.mem.average > enough {
		return true
	}
	inIndex := sendable >= s.cfg.Scale.Of(largeBacklog) // Pop has left the other due records there.
	return inIndex && s.mem.account.Used()-s.mem.headroom-s.mem.batch > enough
}

// ReserveBatch charges the budget for a fetched batch of n records that waits outside the store, and reports whether it fit.
func (s *Store) ReserveBatch(n int) bool {
	bytes := int64(n) * s.mem.average
	if !s.evictor.allocate(bytes, s.now) {
		return false
	}
	s.mem.batch += bytes
	return true
}

// ChargeFound sets the memory of the ids that a search of the targets has found. It is not index, which would stop the reader.
func (s *Store) ChargeFound(bytes int64) {
	grown := bytes - s.mem.found
	s.mem.found = bytes
	if grown < 0 {
		s.mem.refund(-grown)
	} else if grown > 0 && !s.evictor.allocate(grown, s.now) {
		s.mem.account.Force(grown)
	}
}

// ReleaseBatch undoes ReserveBatch.
func (s *Store) ReleaseBatch() {
	if s.mem.batch > 0 {
		s.mem.refund(s.mem.batch)
		s.mem.batch = 0
	}
}
