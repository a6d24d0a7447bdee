package pendingstore

import (
	"sync/atomic"
	"time"

	"delay-scheduler/bucket"
)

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
