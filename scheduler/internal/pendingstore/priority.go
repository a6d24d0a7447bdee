package pendingstore

import (
	"cmp"
	"math"
	"slices"

	"delay-scheduler/bucket"
)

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
	if l.waitsForTarget() || !b.hasLittleDue(l) {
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
