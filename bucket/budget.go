package bucket

import (
	"math"
	"sort"
	"sync/atomic"
)

// Budget limits the memory that the pending records of all partitions may use together, in bytes. Half of it
// is divided among the open accounts as guaranteed shares. The other half is a pool, first come first served.
// So a partition with a burst can use more than half of the budget, but cannot starve another partition.
//
// The total exceeds the limit in only two cases. An empty account may always take one record of any size,
// since it could otherwise never make progress. Force charges for memory that is already allocated.
//
// All methods may be called concurrently.
type Budget struct {
	limit int64
	pool  int64 // the part of limit that is not divided into shares

	open   atomic.Int64 // the number of open accounts
	used   atomic.Int64 // the bytes that all accounts hold
	pooled atomic.Int64 // the bytes taken from the pool; an account's part is recomputed only in its own calls

	asked     atomic.Pointer[request]
	reclaimed atomic.Int64
	demand    atomic.Int64 // the sum over all accounts
}

// request remembers the earliest due time among the recent calls to Budget.Ask, which asks other partitions to free memory.
type request struct {
	due    int64
	serial uint64
	others int // how many later calls to Ask had a later due time than this request
}

// asksKept makes a request for memory (Budget.Ask) expire: it is forgotten after this many requests with later due times.
const asksKept = 64

// NewBudget returns a budget of limit bytes.
func NewBudget(limit int64) *Budget {
	return &Budget{limit: limit, pool: limit - limit/2}
}

// Limit returns the size of the budget in bytes.
func (b *Budget) Limit() int64 { return b.limit }

// Used returns the bytes that all accounts hold.
func (b *Budget) Used() int64 { return b.used.Load() }

// Ask tells other partitions that memory is needed for a payload that is due at the given time, in epoch ms.
// Partitions that hold payloads due later should evict some; they learn of the request from Asked. A caller that
// still needs memory must ask again.
func (b *Budget) Ask(due int64) {
	for {
		old := b.asked.Load()
		next := request{due: due, serial: 1}
		if old != nil {
			next.serial = old.serial + 1
			if due > old.due && old.others+1 < asksKept {
				next = request{due: old.due, serial: old.serial, others: old.others + 1}
			}
		}
		if b.asked.CompareAndSwap(old, &next) {
			return
		}
	}
}

// Asked returns the due time of the most urgent recent request for memory (see Ask), or math.MaxInt64 and 0 if there was none.
// serial changes whenever that request is replaced or repeated, so a caller need evict only once for each serial. Asked is one
// atomic load, so a loop may call it in every iteration.
//
// A request expires after 64 calls of Ask with later due times. The last of those calls replaces it.
func (b *Budget) Asked() (due int64, serial uint64) {
	r := b.asked.Load()
	if r == nil {
		return math.MaxInt64, 0
	}
	return r.due, r.serial
}

// Reclaim asks the partitions that exceed their shares to drop payloads that are due after a time, in epoch ms. Unlike Ask it is
// not urgent: the caller has enough memory to go on, but would read less with more.
func (b *Budget) Reclaim(after int64) { b.reclaimed.Store(after) }

// Reclaimed returns the time of the latest Reclaim, or 0.
func (b *Budget) Reclaimed() int64 { return b.reclaimed.Load() }

// Open returns a new account, for one partition. That shrinks the guaranteed share of every other account. An account that now
// exceeds its share keeps its memory, but gets no more until the common pool has room for the excess.
func (b *Budget) Open() *Account {
	b.open.Add(1)
	return &Account{budget: b}
}

// Account is one partition's part of a Budget. Any goroutine may call Used; only the partition's goroutine may
// call the other methods.
type Account struct {
	budget *Budget
	used   atomic.Int64 // written only by the partition's goroutine
	pooled int64        // this account's part of Budget.pooled
	demand int64        // this account's part of Budget.demand
	closed bool
}

// Used returns the bytes that the account holds.
func (a *Account) Used() int64 { return a.used.Load() }

// Take reserves n bytes and reports whether it could. It uses the account's guaranteed share of the budget first,
// and then the pool that all accounts have in common. It always fails on a closed account.
//
// A new account may not get its full share at once. Older accounts may still hold that memory, and their excess is charged to
// the pool only at their next Take or Release. Even then, Take lets the total exceed the budget's limit only for an
// empty account.
func (a *Account) Take(n int64) bool {
	if a.closed {
		return false
	}
	used := a.used.Load()
	if used == 0 {
		a.budget.used.Add(n)
		a.settle(n)
		return true
	}
	grown := a.beyondShare(used+n) - a.pooled
	if grown > 0 && !addBelow(&a.budget.pooled, grown, a.budget.pool) {
		return false
	}
	if !addBelow(&a.budget.used, n, a.budget.limit) {
		if grown > 0 {
			a.budget.pooled.Add(-grown)
		}
		return false
	}
	if grown < 0 { // The account's share has grown, so it needs less of the pool.
		a.budget.pooled.Add(grown)
	}
	a.pooled += grown
	a.used.Store(used + n)
	return true
}

// Force reserves n bytes even beyond the limit. Use it for memory that is already allocated, and for a record
// that is larger than any share. It does nothing on a closed account.
func (a *Account) Force(n int64) {
	if a.closed {
		return
	}
	a.budget.used.Add(n)
	a.settle(a.used.Load() + n)
}

// Free returns the bytes that Take would grant now: what is left of the account's guaranteed share and of the
// common pool. The result is never negative, and ignores that an empty account may take one record of any size.
func (a *Account) Free() int64 {
	if a.closed {
		return 0
	}
	b := a.budget
	room := a.pooled + max(0, b.pool-b.pooled.Load())
	free := b.share() + room - a.used.Load()
	return max(0, min(free, b.limit-b.used.Load()))
}

// Release returns n bytes to the budget.
func (a *Account) Release(n int64) {
	if a.closed {
		return
	}
	a.settle(a.used.Load() - n)
	a.budget.used.Add(-n)
}

// settle stores the account's new usage. Bytes beyond its guaranteed share are charged to the common pool, even if that is full.
func (a *Account) settle(used int64) {
	beyond := a.beyondShare(used)
	if grown := beyond - a.pooled; grown != 0 {
		a.budget.pooled.Add(grown)
		a.pooled = beyond
	}
	a.used.Store(used)
}

func (a *Account) beyondShare(used int64) int64 {
	return max(0, used-a.budget.share())
}

// Share returns the bytes that the account is guaranteed now.
func (a *Account) Share() int64 { return a.budget.share() }

func (b *Budget) share() int64 { return (b.limit - b.pool) / max(1, b.open.Load()) }

// SetDemand sets for how many records the account competes for memory. It does nothing on a closed account.
func (a *Account) SetDemand(records int64) {
	if records != a.demand && !a.closed {
		a.budget.demand.Add(records - a.demand)
		a.demand = records
	}
}

// DemandFraction returns the account's fraction of all demand, but at least that of an equal division. It is 1 if there is no demand.
func (a *Account) DemandFraction() float64 {
	all := a.budget.demand.Load()
	if all == 0 {
		return 1
	}
	return max(float64(a.demand)/float64(all), 1/float64(max(a.budget.open.Load(), 1)))
}

// Close releases all of the account's memory and makes the other shares larger. Closing again does nothing.
func (a *Account) Close() {
	if a.closed {
		return
	}
	a.Release(a.used.Load())
	a.SetDemand(0)
	a.closed = true
	a.budget.open.Add(-1)
}

func addBelow(v *atomic.Int64, n, limit int64) bool {
	for {
		old := v.Load()
		if old+n > limit {
			return false
		}
		if v.CompareAndSwap(old, old+n) {
			return true
		}
	}
}

// The bytes that a record with a payload takes in memory, apart from the payload itself.
const (
	entryBytes = 16 // the size of an entry struct
	slotBytes  = 24 // the size of the slice header that points to the payload
	// completedBytes estimates the memory that an offset.Tracker needs for one pending record.
	completedBytes = 24
)

// Cost returns the bytes to charge to the memory budget for a record that is kept in memory with a message of the given size. It
// excludes the index's own overhead, which Index.Bytes counts.
func Cost(messageBytes int) int64 {
	return allocated(messageBytes) + entryBytes + slotBytes + completedBytes
}

// allocated returns the bytes that Go's allocator uses for an object of n bytes without pointers.
func allocated(n int) int64 {
	if n <= 0 {
		return 0
	}
	if n > maxClassBytes {
		return (int64(n) + pageBytes - 1) / pageBytes * pageBytes
	}
	return int64(classSizes[(n+classStep-1)/classStep])
}

// classSizes has the size class for each multiple of classStep, which saves a search for every record.
var classSizes = func() (sizes [maxClassBytes/classStep + 1]uint16) {
	for i := range sizes {
		sizes[i] = uint16(sizeClasses[sort.SearchInts(sizeClasses[:], i*classStep)])
	}
	return sizes
}()

// allocatedWithPointers is like allocated for an object with pointers, which gets a header above a certain size.
func allocatedWithPointers(n int) int64 {
	if n > headerFrom && n <= maxClassBytes-headerBytes {
		n += headerBytes
	}
	return allocated(n)
}

const (
	pageBytes   = 8192
	headerFrom  = 512
	headerBytes = 8

	classStep     = 8 // every size class is a multiple of this
	maxClassBytes = 32768
)

// sizeClasses are the allocation sizes of Go's runtime (internal/runtime/gc). A test checks them against the Go in use.
var sizeClasses = [...]int{
	8, 16, 24, 32, 48, 64, 80, 96, 112, 128, 144, 160, 176, 192, 208, 224, 240, 256,
	288, 320, 352, 384, 416, 448, 480, 512, 576, 640, 704, 768, 896, 1024, 1152, 1280,
	1408, 1536, 1792, 2048, 2304, 2688, 3072, 3200, 3456, 4096, 4864, 5376, 6144,
	6528, 6784, 6912, 8192, 9472, 9728, 10240, 10880, 12288, 13568, 14336, 16384,
	18432, 19072, 20480, 21760, 24576, 27264, 28672, 32768,
}
