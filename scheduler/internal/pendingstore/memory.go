package pendingstore

import (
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
	average   int64 // moving average of a record's cost
	oversized int64 // offset of the one record that may exceed the budget by any amount
	full      bool  // the index may not grow
	pinned    bool  // no payload may be evicted (Store.PinPayloads)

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
