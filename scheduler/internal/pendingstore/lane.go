package pendingstore

import (
	"cmp"
	"math"
	"slices"
	"time"

	"delay-scheduler/bucket"
	"delay-scheduler/delay"
	"delay-scheduler/internal/offset"
	"delay-scheduler/scheduler/internal/admission"
)

// refusingAfter is how long the forwarder must refuse a lane's records before their payloads become the first to be dropped.
const refusingAfter = time.Second

// Lane is the queue of one source partition for one target.
type Lane struct {
	laneName

	Admission admission.Admission // nil: unlimited
	Limit     *admission.Limit    // the part of Admission that pauses and caps the rate; may be nil
	Excuser   admission.Excuser   // nil: attempts always count
	Rate      TenantRate          // nil unless the lane is a tenant's, and that has a rate
	// Paused reports whether the target is paused, without offering it a record. It is nil if that cannot be known.
	Paused func() bool
	// Parked reports in the same way whether the forwarder has found the target failing. It is nil if that cannot be known.
	Parked func() bool

	id          uint32
	hash        uint64 // identifies the lane in commits
	pending     int    // records in any state
	due         int    // records that are ready, refetching, evicted or in flight
	inFlight    int
	missing     int   // due records that wait for their payloads in the refetchSet
	soonest     int64 // earliest due time among the records added since Store.Announce last handled this lane; used to prefetch metadata
	announcedAt int64 // when Store.Announce last handled this lane, in epoch ms
	active      bool  // the lane is in backlog.active, the list of lanes with queued records
	paused      bool  // the target is paused, so the index keeps the lane's records apart, without payloads

	// Partitioner must be the one that the forwarder uses for the target.
	Partitioner delay.Partitioner

	order   sendOrder
	strict  strictOrder
	overdue laneOverdue
	urgent  laneUrgent
	ready   readyQueue
	evicted evictedQueue

	tenants    *tenants      // the records that were sorted out of this lane; nil: none
	sorting    bool          // its records go to their tenants, so its Admission does not slow it
	stuckSince time.Duration // boot time since which it has had records that it could not send; kept only with tenants

	indexedFrom int64 // none of the lane's records in the index is due earlier

	expiries   expiries
	delivery   deliveryRate
	recordSize float64 // the approximate average of the pending records, in bytes

	// returnedUpTo is the last, in sending order, of the records that the forwarder returned unsent. It is valid if
	// hasReturned is true.
	returnedUpTo bucket.Key
	hasReturned  bool

	refusedSince time.Duration // boot time since which the forwarder has accepted no record; 0: not refusing
	probedAt     time.Duration // boot time at which a record was last refetched to probe the target
}

type laneName struct {
	Target string
	DLQ    bool // the lane's records go to the DLQ, which may also be another lane's ordinary target
	// Part is the failing target partition that this lane is for. It is zero for the target's main lane, which serves all other
	// partitions.
	Part       delay.Part
	released   bool         // an operator has released these held records; commits track them separately
	expired    bool         // this DLQ lane is for valid records that are due after their deadline
	expiredFor string       // this DLQ lane is for records that have expired while they waited for that target
	aside      bool         // the lane has named records that the target's other records may pass; see Store.SetNamedAside
	tenant     *tenantQueue // the lane is that tenant's; see Store.SortByTenant
}

// MeantFor returns the target to which the lane's records could be sent until now, or "" if they were refused when they were read.
func (n laneName) MeantFor() string {
	if n.DLQ {
		return n.expiredFor
	}
	return n.Target
}

// homeName returns the name of the lane that the records of this one come from, or its own.
func (n laneName) homeName() laneName {
	n.aside = false
	n.tenant = nil
	return n
}

// Tenant returns the name of the tenant whose lane this is, and the lane that its records come from. Other lanes return themselves.
func (l *Lane) Tenant() (name string, home *Lane) {
	if l.tenant == nil {
		return "", l
	}
	return l.tenant.name, l.tenant.group.home
}

// IsTenants reports whether the lane is a tenant's.
func (l *Lane) IsTenants() bool { return l.tenant != nil }

// Offer describes the lane's next records for its Admission.
func (l *Lane) Offer(next []bucket.Entry, now int64, boot time.Duration) admission.Offer {
	_, home := l.Tenant()
	o := admission.Offer{Records: next, Waiting: max(home.Backlog(), len(next)), Refusing: l.Refusing(boot), Now: now}
	if l.tenant != nil {
		o.WithheldAt = l.tenant.withheldAt
	}
	return o
}

func (l *Lane) rateAgain() time.Duration {
	if l.Rate == nil {
		return 0
	}
	return l.Rate.Again()
}

func (l *Lane) expectTurn(waiting int) {
	if l.Rate != nil {
		l.Rate.Expect(waiting)
	}
}

func (l *Lane) stuckFor(boot time.Duration) time.Duration { return boot - cmp.Or(l.stuckSince, boot) }

// Isolated reports whether the lane is for a single failing partition of its target.
func (l *Lane) Isolated() bool { return l.Part.Of != 0 }

// expectDue notes the due time of a record that is about to be indexed.
func (l *Lane) expectDue(due int64) {
	if l.pending == l.due || due < l.indexedFrom {
		l.indexedFrom = due
	}
}

// mayHaveIndexed reports whether the index may have a record of the lane that is due by a time.
func (l *Lane) mayHaveIndexed(until int64) bool { return l.pending > l.due && l.indexedFrom <= until }

// addPending counts a new record of the given size.
func (l *Lane) addPending(size int) {
	l.pending++
	l.recordSize += (float64(size) - l.recordSize) / float64(l.pending)
}

// removePending undoes addPending, for a record that is complete or moves to another lane.
func (l *Lane) removePending(due int64) {
	l.pending--
	if l.overdue.includes(due) {
		l.overdue.records--
	}
}

// expiries summarises the deadlines in the headers of a lane's records, past and present. Times are in epoch ms. It is zero if there are none.
type expiries struct {
	first, last int64
	slack       int64 // the least time from a due time to its deadline
}

func (e *expiries) add(other expiries) {
	switch {
	case e.last == 0:
		*e = other
	case other.last != 0:
		*e = expiries{first: min(e.first, other.first), last: max(e.last, other.last), slack: min(e.slack, other.slack)}
	}
}

// NextExpiry returns a time, not before now, until which no header lets a record expire that is due from due on and has not expired yet.
func (l *Lane) NextExpiry(due, now int64) int64 {
	_, home := l.Tenant()
	e := home.expiries
	if e.last < now {
		return math.MaxInt64
	}
	return max(e.first, due+e.slack, now)
}

// recordCost estimates the memory that one of the lane's records takes with its payload.
func (l *Lane) recordCost() int64 { return bucket.Cost(int(l.recordSize)) }

func (l *Lane) dueBytes() int64 { return int64(l.due) * l.recordCost() }

// Ready counts the records that could be sent now.
func (l *Lane) Ready() int { return l.ready.len() }

// InFlight counts the records between Sent and Store.Finish.
func (l *Lane) InFlight() int { return l.inFlight }

// Waiting counts the due records that are not in flight.
func (l *Lane) Waiting() int { return l.due - l.inFlight }

// Backlog is Waiting, with the records that were sorted out of the lane for tenants that are not paused.
func (l *Lane) Backlog() int { return l.Waiting() + l.tenants.unpaused() }

// Sent marks the first n records from Store.Next as in flight. Pass 0 if none of the records was accepted for sending.
func (l *Lane) Sent(n int, boot time.Duration) {
	if n > 0 {
		l.inFlight += n
		l.ready.drop(n)
		l.endRefusing()
	} else if l.refusedSince == 0 {
		l.refusedSince = boot
	}
}

// endRefusing is also for a lane whose next records have left without a send. A refusing lane refetches one record a second, which
// is too slow to get through a backlog of those.
func (l *Lane) endRefusing() {
	l.refusedSince = 0
	l.probedAt = 0
}

// Refusing reports whether the forwarder has refused all of the lane's records for at least refusingAfter.
func (l *Lane) Refusing(boot time.Duration) bool {
	return l.refusedSince != 0 && boot-l.refusedSince >= refusingAfter
}

// unavailable reports whether the target refuses the lane's records, and is known to refuse the next one too.
func (l *Lane) unavailable() bool {
	if l.refusedSince == 0 {
		return false
	}
	if l.Paused != nil && l.Paused() {
		return true
	}
	return l.Parked != nil && l.Parked()
}

func (l *Lane) state() admission.State {
	switch {
	case l.paused:
		return admission.Blocked
	case l.tenant != nil:
		return admission.Paced
	case l.sorting:
		return admission.Unlimited
	}
	return l.admissionState()
}

func (l *Lane) admissionState() admission.State {
	if l.Admission == nil {
		return admission.Unlimited
	}
	return l.Admission.State()
}

// prefetch returns how many payloads a paced lane needs in memory.
func (l *Lane) prefetch(boot time.Duration) int {
	if l.tenant != nil {
		return l.tenant.prefetch()
	}
	return l.Admission.Prefetch(boot)
}

func (l *Lane) limited() bool { return l.paused || l.Limit.Withholding() }

// slow reports whether the lane is paused, rate-limited or failing. Other lanes then have priority for memory.
func (l *Lane) slow(boot time.Duration) bool {
	return l.state() != admission.Unlimited || l.Refusing(boot)
}

// waitsForTarget reports whether the lane has payloads that it may not send yet, and so needs no more.
func (l *Lane) waitsForTarget() bool {
	restricted := l.refusedSince != 0 || l.state() != admission.Unlimited
	return restricted && l.Ready() > 0
}

func (l *Lane) queued() int { return l.ready.len() + l.evicted.len() }

// entries returns the queues of the lane's due records, except that of the evicted ones.
func (l *Lane) entries() [][]bucket.Entry {
	return [][]bucket.Entry{l.ready.front, l.ready.rest[l.ready.head:], l.evicted.refetched, l.evicted.tail}
}

func (l *Lane) flushRefetched() {
	if len(l.evicted.refetched) > 0 {
		l.ready.insert(l.evicted.refetched, l.order)
		l.evicted.refetched = nil
	}
}

func (l *Lane) flushRefetchedBefore(end bucket.Key) {
	var before []bucket.Entry
	l.evicted.refetched = slices.DeleteFunc(l.evicted.refetched, func(e bucket.Entry) bool {
		if !l.order.less(e.Key(), end) {
			return false
		}
		before = append(before, e)
		return true
	})
	if len(before) > 0 {
		l.ready.insert(before, l.order)
	}
}

// trackedDue returns the due time by which commits describe a record of this lane. For records that go straight to the DLQ it is
// the constant offset.Refused, because their real due times depend on the configuration.
func (l *Lane) trackedDue(due int64) int64 {
	if l.DLQ && !l.released {
		return offset.Refused
	}
	return due
}

func (n laneName) withPart(p delay.Part) laneName {
	n.Part = p
	return n
}

func (n laneName) withAside(aside bool) laneName {
	n.aside = aside
	return n
}

// laneTable gives each lane a number. It reuses the numbers of empty lanes, so even if a producer invents many target names, the
// table never has more lanes than there were pending records.
type laneTable struct {
	byName   map[laneName]*Lane
	byID     []*Lane
	free     []uint32
	isolated []*Lane
	last     *Lane // caches the last lookup
	created  func(*Lane)
	scale    Scale
}

func (t *laneTable) get(name laneName) *Lane {
	if t.last != nil && t.last.laneName == name {
		return t.last
	}
	if l, ok := t.byName[name]; ok {
		t.last = l
		return l
	}
	l := &Lane{laneName: name, hash: offset.LaneOf(name.Target), soonest: math.MaxInt64, ready: readyQueue{scale: t.scale}}
	if name.released {
		l.hash = offset.HeldLane
	}
	if n := len(t.free); n > 0 {
		l.id = t.free[n-1]
		t.free = t.free[:n-1]
		t.byID[l.id] = l
	} else {
		l.id = uint32(len(t.byID))
		t.byID = append(t.byID, l)
	}
	t.byName[name] = l
	if l.Isolated() && l.tenant == nil {
		t.isolated = append(t.isolated, l)
	}
	t.created(l)
	return l
}

// removeIfEmpty leaves the lanes of tenants, and their home lane, to the type tenants.
func (t *laneTable) removeIfEmpty(l *Lane) {
	if l.pending == 0 && l.tenant == nil && l.tenants == nil {
		t.remove(l)
	}
}

func (t *laneTable) remove(l *Lane) {
	if t.last == l {
		t.last = nil
	}
	if l.Isolated() {
		t.isolated = slices.DeleteFunc(t.isolated, func(other *Lane) bool { return other == l })
	}
	delete(t.byName, l.laneName)
	t.byID[l.id] = nil
	t.free = append(t.free, l.id)
}

// readyQueue holds due records with payloads, in sending order: first the slice front, then rest[head:]. Records that arrive out of
// order are inserted only into front, so that an insertion does not copy a long backlog. front is sorted, and has every record
// that came back or was refetched: divert and hasReturned rely on that.
type readyQueue struct {
	front, rest []bucket.Entry
	head        int
	scale       Scale
}

// An emptied readyQueue keeps its array for reuse, up to a capacity of maxBusyEntries while the lane still has due records, and of
// maxSpareEntries otherwise. Both limits are lower if the partition's memory share is small.
const maxSpareEntries, maxBusyEntries = 4096, 4 * largeBacklog

const entryBytes = 48 // the size of a bucket.Entry

func (q *readyQueue) len() int { return len(q.front) + len(q.rest) - q.head }

func (q *readyQueue) push(e bucket.Entry) { q.rest = append(q.rest, e) }

func (q *readyQueue) insert(entries []bucket.Entry, order sendOrder) {
	last := slices.MaxFunc(entries, order.compare)
	n := len(q.rest)
	for n > q.head && order.compare(q.rest[n-1], last) > 0 {
		n--
	}
	sorted := len(q.front)
	q.front = append(q.front, q.rest[q.head:n]...)
	q.front = append(q.front, entries...)
	clear(q.rest[q.head:n])
	q.head = n
	if n == len(q.rest) {
		q.rest = q.rest[:0]
		q.head = 0
	}
	// Refetched records usually follow all others, so little of front has to be sorted again.
	first := slices.MinFunc(q.front[sorted:], order.compare)
	sorted, _ = slices.BinarySearchFunc(q.front[:sorted], first, order.compare)
	slices.SortFunc(q.front[sorted:], order.compare)
}

// merge adds entries in due order to a queue in that order. Unlike insert, it visits only the records that are due after them.
func (q *readyQueue) merge(entries []bucket.Entry) {
	n := 0
	if len(q.front) > 0 {
		n = countBefore(entries, q.front[len(q.front)-1].Key())
	}
	q.front = mergeInto(q.front, 0, entries[:n])
	q.rest = mergeInto(q.rest, q.head, entries[n:])
}

// countBefore returns how many records of a queue in due order precede k.
func (q *readyQueue) countBefore(k bucket.Key) int {
	return countBefore(q.front, k) + countBefore(q.rest[q.head:], k)
}

func (q *readyQueue) peek(n int) []bucket.Entry {
	if len(q.front) > 0 {
		return q.front[:min(n, len(q.front))]
	}
	return q.rest[q.head:min(q.head+n, len(q.rest))]
}

// drop removes the first n records. It may move the others, so the result of peek stays valid only if n is 0.
func (q *readyQueue) drop(n int) {
	if n == 0 {
		return
	}
	if len(q.front) > 0 {
		q.front = dropFirst(q.front, n)
		return
	}
	clear(q.rest[q.head : q.head+n])
	q.head += n
	switch left := len(q.rest) - q.head; {
	case left > 0 && (q.head <= q.scale.Of(maxSpareEntries) || q.head <= left):
	case cap(q.rest) > q.scale.Of(maxBusyEntries):
		q.rest = append([]bucket.Entry(nil), q.rest[q.head:]...)
		q.head = 0
	default:
		copy(q.rest, q.rest[q.head:])
		clear(q.rest[q.head:])
		q.rest = q.rest[:left]
		q.head = 0
	}
}

// trim moves the records to a smaller array if the current one is mostly unused and its capacity is above spare.
func (q *readyQueue) trim(spare int) {
	if left := q.rest[q.head:]; cap(q.rest) > max(spare, 4*len(left)) {
		q.rest = append([]bucket.Entry(nil), left...)
		q.head = 0
	}
}

func (q *readyQueue) deleteFunc(del func(bucket.Entry) bool) {
	q.front = slices.DeleteFunc(q.front, del)
	q.rest = q.rest[:q.head+len(slices.DeleteFunc(q.rest[q.head:], del))]
	if q.head == len(q.rest) {
		q.rest = nil
		q.head = 0
	}
}

// truncate keeps the longest prefix of the queue that has at most the given records and bytes. It calls stays for each
// record that it keeps, and removed for each other one.
func (q *readyQueue) truncate(records int, bytes int64, stays func(offset int64), removed func(*bucket.Entry)) {
	cut := func(entries []bucket.Entry) (kept int) {
		for i := range entries {
			records--
			bytes -= bucket.Cost(len(entries[i].Message))
			if records >= 0 && bytes >= 0 {
				kept++
				stays(entries[i].Offset)
			} else {
				removed(&entries[i])
			}
		}
		clear(entries[kept:])
		return kept
	}
	q.front = q.front[:cut(q.front)]
	q.rest = q.rest[:q.head+cut(q.rest[q.head:])]
}

// dropFirst removes the first n elements, and zeroes them so that their payloads can be garbage-collected.
func dropFirst[T any](s []T, n int) []T {
	clear(s[:n])
	if n == len(s) {
		return nil
	}
	return s[n:]
}

// keyQueue holds the keys (due time and offset) of a lane's due records whose payloads were evicted. It returns the keys in
// the lane's sendOrder, whatever order they were added in.
//
// Keys are stored as delta-coded ascending runs. Usually there is one run; runs of similar
// length are merged, which keeps their number logarithmic.
type keyQueue struct {
	order  sendOrder
	oldest oldestDue // of the keys in log order
	runs   []*keyRun
	n      int
	popped bucket.Key // the key that pop returned last
}

type keyRun struct {
	first, last bucket.Key
	rest        bucket.Queue // the keys after first
	n           int
}

func (r *keyRun) push(k bucket.Key) {
	if r.n == 0 {
		r.first = k
	} else {
		r.rest.Push(k)
	}
	r.last = k
	r.n++
}

func (r *keyRun) pop() bucket.Key {
	k := r.first
	r.n--
	if r.n > 0 {
		var next [1]bucket.Key
		r.first = r.rest.Pop(1, next[:0])[0]
	}
	return k
}

// mergeRuns merges two sorted runs of keys into a new one, and leaves both empty.
func (s *keyQueue) mergeRuns(a, b *keyRun) *keyRun {
	merged := new(keyRun)
	for a.n+b.n > 0 {
		if a.n == 0 || b.n > 0 && s.order.less(b.first, a.first) {
			a, b = b, a
		}
		merged.push(a.pop())
	}
	return merged
}

func (s *keyQueue) Len() int { return s.n }

func (s *keyQueue) Bytes() (n int64) {
	for _, r := range s.runs {
		n += r.rest.Bytes()
	}
	return n + s.oldest.bytes()
}

// reorder sorts the keys by another order.
func (s *keyQueue) reorder(order sendOrder) {
	old := *s
	*s = keyQueue{order: order, popped: old.popped}
	for k := range old.all {
		s.push(k)
	}
}

// oldestDue returns the earliest due time of any key. The queue must not be empty.
func (s *keyQueue) oldestDue() int64 { return min(s.oldest.due(), s.first().Due) }

func (s *keyQueue) removed(k bucket.Key) {
	s.n--
	if s.order.inLogOrder(k.Due) {
		s.oldest.remove(s.order.logOrderBefore - k.Due)
	}
}

func (s *keyQueue) added(k bucket.Key) {
	s.n++
	if s.order.inLogOrder(k.Due) {
		s.oldest.add(k.Due, s.order.logOrderBefore-k.Due)
	}
}

func (s *keyQueue) push(k bucket.Key) {
	s.added(k)
	for _, r := range s.runs {
		if s.order.less(r.last, k) {
			r.push(k)
			return
		}
	}
	s.compact()
	s.runs = append(s.runs, &keyRun{first: k, last: k, n: 1})
}

// all yields the keys in no particular order.
func (s *keyQueue) all(yield func(bucket.Key) bool) {
	for _, r := range s.runs {
		if !yield(r.first) {
			return
		}
		for k := range r.rest.All {
			if !yield(k) {
				return
			}
		}
	}
}

func (s *keyQueue) deleteFunc(del func(bucket.Key) bool) {
	runs := s.runs
	s.runs = nil
	s.n = 0
	s.oldest = nil // Counting anew also forgets the due times of keys that were popped.
	for _, r := range runs {
		kept := new(keyRun)
		for r.n > 0 {
			k := r.pop()
			if !del(k) {
				s.added(k)
				kept.push(k)
			}
		}
		if kept.n > 0 {
			s.runs = append(s.runs, kept)
		}
	}
}

// compact merges sorted runs of keys whose lengths are within a factor of two, to keep the number of runs small.
func (s *keyQueue) compact() {
	slices.SortFunc(s.runs, func(a, b *keyRun) int { return cmp.Compare(b.n, a.n) })
	for i := len(s.runs) - 1; i > 0; i-- {
		a := s.runs[i-1]
		b := s.runs[i]
		if a.n < 2*b.n {
			s.runs = slices.Replace(s.runs, i-1, i+1, s.mergeRuns(a, b))
		}
	}
}

// minRun returns the index of the run with the smallest key. The queue must not be empty.
func (s *keyQueue) minRun() (at int) {
	for i, r := range s.runs {
		if s.order.less(r.first, s.runs[at].first) {
			at = i
		}
	}
	return at
}

// first returns the smallest key. The queue must not be empty.
func (s *keyQueue) first() bucket.Key { return s.runs[s.minRun()].first }

func (s *keyQueue) hasBefore(k bucket.Key) bool { return s.n > 0 && s.order.less(s.first(), k) }

// peek returns the n smallest keys, and leaves them in the queue.
func (s *keyQueue) peek(n int) []bucket.Key {
	popped := s.popped
	keys := s.pop(n, make([]bucket.Key, 0, min(n, s.n)))
	for _, k := range keys {
		s.push(k)
	}
	s.popped = popped
	return keys
}

func (s *keyQueue) pop(n int, dst []bucket.Key) []bucket.Key {
	for range min(n, s.n) {
		at := s.minRun()
		s.popped = s.runs[at].pop()
		dst = append(dst, s.popped)
		s.removed(s.popped)
		if s.runs[at].n == 0 {
			s.runs = slices.Delete(s.runs, at, at+1)
		}
	}
	return dst
}
