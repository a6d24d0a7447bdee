package pendingstore

import (
	"cmp"
	"math"
	"slices"
	"time"

	"delay-scheduler/bucket"
)

// sendOrder is the order in which a lane sorts its due records. The zero value is by due time, and then by offset. Every
// sendOrder keeps records with the same due time in offset order.
type sendOrder struct {
	// Records that are due before logOrderBefore come first, by offset alone. 0: there are none.
	logOrderBefore int64
}

func (o sendOrder) inLogOrder(due int64) bool { return o.logOrderBefore != 0 && due < o.logOrderBefore }

// rank returns the key by which a record is sorted. It is for comparisons only: its Due need not be the record's.
func (o sendOrder) rank(k bucket.Key) bucket.Key {
	if o.inLogOrder(k.Due) {
		k.Due = o.logOrderBefore - 1
	}
	return k
}

func (o sendOrder) less(a, b bucket.Key) bool { return o.rank(a).Less(o.rank(b)) }

func (o sendOrder) compare(a, b bucket.Entry) int {
	return compareKeys(o.rank(a.Key()), o.rank(b.Key()))
}

// neededAt returns the due time with which a newly read record competes for memory. In log order, it follows all others of its backlog.
func (o sendOrder) neededAt(due int64) int64 {
	if o.inLogOrder(due) {
		return o.logOrderBefore
	}
	return due
}

func compareKeys(a, b bucket.Key) int {
	if a.Due != b.Due {
		return cmp.Compare(a.Due, b.Due)
	}
	return cmp.Compare(a.Offset, b.Offset)
}

// orderVerdict says in which order a lane sends its overdue backlog.
type orderVerdict uint8

const (
	dueOrderForNow orderVerdict = iota // the lane is judged again in the next turn
	dueOrderForGood
	logOrder
)

// laneFacts is what decideOrder knows of a lane.
type laneFacts struct {
	inLogOrder  bool // it has switched already
	dueOrder    bool // its source promises due order
	deadLetters bool // these are in log order anyway
	isolated    bool // it gets its records from the target's main lane
	cached      bool // the payload cache reads by due time
	hasBreaker  bool // a circuit breaker releases the oldest retries first
	canExpire   bool // the oldest records expire first
	paused      bool // an operator who resumes a target expects about the oldest records first
}

// backlogFacts is what decideOrder knows of the overdue backlogs of a partition's lanes together. With the zero value, no lane
// switches.
type backlogFacts struct {
	lanes         int
	scattered     bool // the due times do not roughly ascend in the log
	exceedsMemory bool
	lacksPayloads bool
	pausesKnown   bool
}

// decideOrder is the only place that decides on log order. It is chosen if it saves reads, and nothing depends on due order.
func decideOrder(lane laneFacts, all backlogFacts) orderVerdict {
	switch {
	case lane.dueOrder, lane.canExpire, lane.hasBreaker:
		return dueOrderForGood
	case lane.deadLetters, lane.isolated, lane.cached:
		return dueOrderForGood
	case lane.inLogOrder:
		return logOrder
	case lane.paused:
		return dueOrderForGood
	case !all.pausesKnown:
		return dueOrderForNow
	case !all.exceedsMemory, !all.lacksPayloads:
		return dueOrderForNow
	case all.lanes > 1 && !all.scattered: // Due times ascend with the log, so one pass in due order already serves all lanes.
		return dueOrderForNow
	}
	return logOrder
}

// A lane's overdue backlog is its records that were due before the partition was assigned. If their due times are scattered,
// refetching them in due order reads the whole log for each memory-full. So without Config.DueOrder, a backlog that does not fit is
// sent in log order. It leaves the index at once, and waits in the lane's evictedQueue. The records keep their due times.

// laneOverdue is a lane's overdue backlog.
type laneOverdue struct {
	before      int64 // Config.AssignedAt; 0 if the lane keeps due order
	records     int
	hasDeadline bool
	listed      bool // the lane is in overdueLanes
}

func (o *laneOverdue) includes(due int64) bool { return o.before != 0 && due < o.before }

// overdueLanes are the lanes with an overdue backlog that is sent in log order, or may be later.
type overdueLanes []*Lane

// countOverdue counts a new record, if it belongs to its lane's overdue backlog.
func (s *Store) countOverdue(l *Lane, due int64, expires bool) {
	if expires && due < s.cfg.AssignedAt && !s.cfg.DueOrder {
		l.urgent.before = max(l.urgent.before, due+1)
	}
	if expires && l.overdue.includes(due) {
		s.heedDeadline(l)
	}
	if !l.overdue.includes(due) {
		return
	}
	s.scatter.add(due)
	l.overdue.records++
	if !l.overdue.listed {
		l.overdue.listed = true
		s.overdue = append(s.overdue, l)
	}
}

// heedDeadline is for a lane's first overdue record with a deadline. That may be due before the backlog that was read so far, and
// must not wait for all of it. Evicted records are sorted, so the backlog is evicted if it is sent slowly or in log order.
func (s *Store) heedDeadline(l *Lane) {
	slow := l.slow(s.due.boot)
	wouldWait := slow || l.usesLogOrder()
	l.overdue.hasDeadline = true
	s.judgeLane(l)
	if !wouldWait || !s.mayEvictDue() {
		return
	}
	s.due.requeue()
	s.due.evictBeyond(l, 0, 0)
	if !slow {
		s.reindex(l)
	}
}

// sortEvery limits how often a slow lane drops its payloads for records with deadlines, which may be all of its backlog.
const sortEvery = time.Second

// laneUrgent is about the overdue records with deadlines in a lane that is not strict. Those that are read late leave the index
// after records that are due later, and would expire behind them in a slow lane.
type laneUrgent struct {
	before   int64 // they are all due before this time
	unsorted bool  // the lane is in Store.unsorted
	sortAt   time.Duration
}

// observeUrgent must see each record that leaves the index.
func (s *Store) observeUrgent(l *Lane, due int64) {
	u := &l.urgent
	if due < u.before && due < s.popped && !u.unsorted {
		u.unsorted = true
		s.unsorted = append(s.unsorted, l)
	}
}

// sortUrgent evicts all due records of the slow lanes among Store.unsorted, because evicted records are sorted.
func (s *Store) sortUrgent() {
	b := &s.due
	s.unsorted = slices.DeleteFunc(s.unsorted, func(l *Lane) bool {
		u := &l.urgent
		if l.due > 0 && l.slow(b.boot) && b.boot >= u.sortAt && s.mayEvictDue() {
			b.evictBeyond(l, 0, 0)
			b.refetching.removeFrom(l, math.MinInt64, func(e *bucket.Entry) { b.evict(l, e) })
			b.activate(l)
			u.sortAt = b.boot + sortEvery
			u.unsorted = false
		}
		u.unsorted = u.unsorted && l.due > 0
		return !u.unsorted
	})
}

// reindex moves a lane's evicted records back to the index. In due order they take half the reads there, because the partitions
// take turns with all of the memory.
func (s *Store) reindex(l *Lane) {
	q := &l.evicted.keys
	if l.hasReturned || q.Len() == 0 { // awaitsReturned knows a due record only in its lane.
		return
	}
	s.evictor.evictIndexed(math.MaxInt64, q.first().Due-1)
	q.deleteFunc(func(k bucket.Key) bool {
		moved := s.index.Defer(bucket.Entry{Due: k.Due, Offset: k.Offset, Lane: l.id})
		if moved {
			s.hours.add(k.Due, 1)
			l.expectDue(k.Due)
			l.due--
		}
		return moved
	})
}

func (all overdueLanes) anyInLogOrder() bool { return slices.ContainsFunc(all, (*Lane).usesLogOrder) }

func (l *Lane) overdueBytes() int64 { return int64(l.overdue.records) * l.recordCost() }

func (l *Lane) usesLogOrder() bool { return l.order != sendOrder{} }

// sendsInLogOrder reports whether the lane's next evicted records are in log order. It must have some.
func (l *Lane) sendsInLogOrder() bool { return l.order.inLogOrder(l.evicted.keys.first().Due) }

// ChooseOrder switches lanes to log order if their overdue backlogs do not fit in memory. Call it once per loop iteration.
// It switches none before it is known which targets are paused.
func (s *Store) ChooseOrder(pausesKnown bool) {
	s.overdue = slices.DeleteFunc(s.overdue, func(l *Lane) bool {
		s.judgeLane(l) // A lane that keeps due order must not count among the backlogs.
		l.overdue.listed = l.overdue.records > 0
		return !l.overdue.listed
	})
	if len(s.overdue) == 0 {
		return
	}
	all := s.backlogFacts(pausesKnown)
	for _, l := range s.overdue {
		s.applyOrder(l, decideOrder(s.laneFacts(l), all))
	}
}

// judgeLane applies what follows from a lane's own facts.
func (s *Store) judgeLane(l *Lane) { s.applyOrder(l, decideOrder(s.laneFacts(l), backlogFacts{})) }

func (s *Store) laneFacts(l *Lane) laneFacts {
	return laneFacts{
		inLogOrder:  l.usesLogOrder(),
		dueOrder:    s.cfg.DueOrder,
		deadLetters: l.DLQ,
		isolated:    l.Isolated(),
		cached:      s.cfg.Cache != nil,
		hasBreaker:  l.Excuser != nil,
		canExpire:   s.cfg.LimitsLateness || l.overdue.hasDeadline,
		paused:      l.overdue.records > 0 && l.Paused != nil && l.Paused(),
	}
}

func (s *Store) backlogFacts(pausesKnown bool) backlogFacts {
	var undecided int64
	for _, l := range s.overdue {
		if !l.usesLogOrder() {
			undecided += l.overdueBytes()
		}
	}
	return backlogFacts{
		lanes:         len(s.overdue),
		scattered:     s.scatter.scattered(),
		exceedsMemory: undecided > s.mem.account.Used()+s.mem.account.Free(),
		lacksPayloads: s.lacksOverduePayloads(),
		pausesKnown:   pausesKnown,
	}
}

func (s *Store) lacksOverduePayloads() bool {
	if due, ok := s.index.FarDue(); ok && due < s.cfg.AssignedAt {
		return true
	}
	return slices.ContainsFunc(s.overdue, func(l *Lane) bool { return l.missing > 0 || l.evicted.keys.Len() > 0 })
}

func (s *Store) applyOrder(l *Lane, verdict orderVerdict) {
	switch verdict {
	case dueOrderForNow:
	case dueOrderForGood:
		if l.usesLogOrder() {
			s.setOrder(l, sendOrder{})
		}
		l.overdue = laneOverdue{}
	case logOrder:
		if !l.usesLogOrder() {
			s.setOrder(l, sendOrder{logOrderBefore: l.overdue.before})
		}
	}
}

// setOrder sorts a lane's queues by another order. Records with equal due times keep theirs.
func (s *Store) setOrder(l *Lane, order sendOrder) {
	l.order = order
	s.due.dropPrefetched(l)
	l.evicted.keys.reorder(order)
	slices.SortFunc(l.ready.front, order.compare)
	if l.overdue.includes(l.returnedUpTo.Due) { // Any overdue record may be among those that were returned before it.
		l.returnedUpTo = bucket.Key{Due: l.overdue.before - 1, Offset: s.offsets.Next()}
	}
	s.cfg.Reordered(l.Target, l.usesLogOrder())
}

// RefetchesInLogOrder reports whether a single lane has evicted records, and sends them in log order. Its passes then read little else.
func (s *Store) RefetchesInLogOrder() bool {
	l := s.due.onlyEvicted()
	return l != nil && l.sendsInLogOrder()
}

// onlyEvicted returns the lane with evicted records, or nil if there is not exactly one.
func (b *backlog) onlyEvicted() (only *Lane) {
	for _, l := range b.active {
		switch {
		case l.evicted.keys.Len() == 0:
		case only != nil:
			return nil
		default:
			only = l
		}
	}
	return only
}

// indexHasLogOrder reports whether the index may have records that their lanes send in log order.
func (s *Store) indexHasLogOrder() bool {
	if !s.overdue.anyInLogOrder() {
		return false
	}
	due, ok := s.index.NextDue()
	return ok && due < s.cfg.AssignedAt
}

// sortPopped puts records from the index into the order of their lanes, which is the cheapest for those to queue.
func (s *Store) sortPopped(popped []bucket.Entry) {
	if !s.overdue.anyInLogOrder() {
		return
	}
	rank := func(e bucket.Entry) bucket.Key { return s.Lane(e.Lane).order.rank(e.Key()) }
	slices.SortFunc(popped, func(a, b bucket.Entry) int { return compareKeys(rank(a), rank(b)) })
}

// Due times count as scattered if over one record in scatteredDivisor is out of place.
const scatteredDivisor = 16

// scatter tells whether the due times of the records read so far are scattered, or roughly ascend. A record is out of place if it is
// due before one in the first quarter to half of them. The zero value is ready for use.
type scatter struct {
	read, outOfPlace int
	// These are the latest due time of all records, of those up to the last power of two, and of those up to the one before.
	latest, recent, early int64
}

func (s *scatter) add(due int64) {
	if due < s.early {
		s.outOfPlace++
	}
	s.latest = max(s.latest, due)
	s.read++
	if isPowerOfTwo := s.read&(s.read-1) == 0; isPowerOfTwo {
		s.early = s.recent
		s.recent = s.latest
	}
}

func (s *scatter) scattered() bool { return s.outOfPlace*scatteredDivisor > s.read }

// A strict lane sends no record while an earlier one of its own waits. Two things could break that order:
//
//   - A pass returns payloads in log order. So all of the lane's refetching records form one tie, in which they wait for each other.
//     If the tie does not fit in memory, its end goes back to the evicted queue.
//   - A record that is overdue when it is read leaves the index after records that are due later. It is sorted in among them.
//
// Both may drop due payloads. A lane that must keep those, because Kafka may have deleted their records, gives up the order until
// it has nothing due. So does one whose tie does not fit beside a full index, because each pass would bring only a few records.

// windowGrowth is by how much a limited window grows for each record that got its payload.
const windowGrowth = 0.25

// strictOrder is the state of a strict lane.
type strictOrder struct {
	on   bool
	last bucket.Key // no due record of the lane is later
	// window is the most payloads to request at once, since more have not fitted in memory; 0: any number. A pass for many more
	// would read most of them in vain.
	window float64
}

// beginOrder is for a lane that has nothing due.
func (s *Store) beginOrder(l *Lane) {
	l.strict = strictOrder{on: s.cfg.DueOrder && !l.DLQ, last: bucket.Key{Due: math.MinInt64}, window: l.strict.window}
}

// SendWhileReading tells the store that records are sent although the reader is behind, so that their order is not promised.
func (s *Store) SendWhileReading(behind bool) { s.due.sendsWhileReading = behind }

func (o *strictOrder) observe(queued []bucket.Entry) {
	for i := 0; o.on && i < len(queued); i++ {
		if k := queued[i].Key(); o.last.Less(k) {
			o.last = k
		}
	}
}

func (o *strictOrder) widen(records int) {
	if o.window > 0 {
		o.window = min(o.window+windowGrowth*float64(records), maxRefetching)
	}
}

// room returns how many more payloads the lane may request.
func (o *strictOrder) room(missing int) int {
	if !o.on || o.window == 0 {
		return math.MaxInt
	}
	return int(o.window) - missing
}

// chargeRefetched is like evictor.chargeRefetched, but in a strict lane it also takes the memory of later records.
func (s *Store) chargeRefetched(l *Lane, w bucket.Wanted, bytes int64, awaited bool) bool {
	if s.evictor.chargeRefetched(l, w, bytes, awaited) {
		return true
	}
	if !s.due.refetching.missing[w.Offset].strict || s.awaitsSends(l, w.Offset) {
		return false
	}
	if s.mayEvictDue() && s.mem.indexFits() {
		payloads := s.mem.account.Used() - s.mem.index
		s.due.narrow(l, w.Offset, max(bytes, payloads/evictDivisor))
	} else {
		s.due.giveUpOrder(l)
	}
	return s.evictor.chargeRefetched(l, w, bytes, awaited)
}

// awaitsSends reports whether a strict lane's refetched payload should wait for the memory of the records before it, which are
// being sent.
func (s *Store) awaitsSends(l *Lane, offset int64) bool {
	sendable := l.Ready() + l.inFlight + len(l.evicted.refetched)
	return s.due.refetching.missing[offset].strict && sendable > 0 && !l.slow(s.due.boot)
}

// narrow evicts the end of a strict lane's tie until goal bytes are free. It keeps the records up to an awaited one.
func (b *backlog) narrow(l *Lane, awaited, goal int64) {
	tied := b.refetching.ties[l.tieOf(anyDue)]
	keep := len(tied)
	for least := b.refetching.position(awaited) + 1; keep > least && goal > 0; keep-- {
		goal -= payloadCost(tied[keep-1].Message)
	}
	b.evictTied(l, keep)
	l.strict.window = float64(keep)
}

// evictTied evicts the records of a strict lane's tie, except the first ones.
func (b *backlog) evictTied(l *Lane, keep int) {
	at := l.tieOf(anyDue)
	tied := b.refetching.ties[at]
	for i := keep; i < len(tied); i++ {
		b.refetching.forget(l, tied[i].Offset)
		b.evict(l, &tied[i])
	}
	clear(tied[keep:])
	b.activate(l)
	if keep == 0 {
		delete(b.refetching.ties, at)
	} else {
		b.refetching.ties[at] = tied[:keep]
	}
}

// giveUpOrder lets a strict lane's records overtake those with other due times.
func (b *backlog) giveUpOrder(l *Lane) {
	r := &b.refetching
	whole := l.tieOf(anyDue)
	tied := r.ties[whole]
	delete(r.ties, whole)
	l.strict.on = false
	for _, e := range tied {
		m, missing := r.missing[e.Offset]
		switch {
		case missing:
			r.forget(l, e.Offset)
			r.add(l, e, m.evicted)
		case !r.addIfTied(l, e):
			l.evicted.refetched = append(l.evicted.refetched, e)
		}
	}
	l.flushRefetched()
	b.activate(l)
}

// setAsideIfLate takes a due record that precedes others of its strict lane, and reports whether it did. Call placeLate after
// a series of calls.
func (b *backlog) setAsideIfLate(l *Lane, e bucket.Entry) bool {
	switch {
	case !l.strict.on:
		return false
	case l.strict.last.Less(e.Key()):
		l.strict.last = e.Key()
		return false
	}
	// Without its payload, the record displaces all later ones. A working target would get hardly any while a backlog is read.
	wouldStall := len(e.Message) == 0 && b.sendsWhileReading && !l.slow(b.boot)
	if wouldStall || !b.mayEvictDue() {
		b.placeLate()
		b.giveUpOrder(l)
		return false
	}
	b.late = append(b.late, e)
	return true
}

// placeLate sorts the records that were set aside into their lanes.
func (b *backlog) placeLate() {
	if len(b.late) == 0 {
		return
	}
	b.requeue()
	for id, entries := range byLane(b.late) {
		slices.SortFunc(entries, sendOrder{}.compare) // They may come from a lane that has given up its order.
		b.sortIn(b.lanes.byID[id], entries)
	}
	b.late = nil
}

// sortIn adds records in due order to the queues of a strict lane, from the last queue to the first.
func (b *backlog) sortIn(l *Lane, entries []bucket.Entry) {
	b.activate(l)
	l.flushRefetched()
	q := &l.evicted
	q.tail, entries = mergeBehindFirst(q.tail, entries)

	needsEviction := func(e bucket.Entry) bool { return len(e.Message) == 0 || q.keys.hasBefore(e.Key()) }
	if n := slices.IndexFunc(entries, needsEviction); n >= 0 {
		b.evictFrom(l, entries[n].Key())
		for i := n; i < len(entries); i++ {
			b.evictLate(l, &entries[i])
		}
		entries = entries[:n]
	}

	at := l.tieOf(anyDue)
	if tied, ok := b.refetching.ties[at]; ok {
		b.refetching.ties[at], entries = mergeBehindFirst(tied, entries)
	}
	l.ready.merge(entries)
}

// evictFrom evicts a strict lane's ready and refetching records from a key on.
func (b *backlog) evictFrom(l *Lane, k bucket.Key) {
	if keep := l.ready.countBefore(k); keep < l.Ready() {
		l.ready.truncate(keep, math.MaxInt64, func(int64) {}, func(e *bucket.Entry) { b.evict(l, e) })
	}
	b.evictTied(l, countBefore(b.refetching.ties[l.tieOf(anyDue)], k))
}

// mergeBehindFirst merges the entries that follow a queue's first record into that queue, and returns the others. Both are in due
// order.
func mergeBehindFirst(queue, entries []bucket.Entry) (merged, before []bucket.Entry) {
	if len(queue) == 0 {
		return queue, entries
	}
	n := countBefore(entries, queue[0].Key())
	return mergeInto(queue, 0, entries[n:]), entries[:n]
}

// mergeInto merges entries into queue[from:]. Both are in due order.
func mergeInto(queue []bucket.Entry, from int, entries []bucket.Entry) []bucket.Entry {
	end := len(queue)
	queue = append(queue, entries...)
	for i, e := range slices.Backward(entries) {
		at := from + countBefore(queue[from:end], e.Key())
		copy(queue[at+i+1:], queue[at:end])
		queue[at+i] = e
		end = at
	}
	return queue
}

// countBefore returns how many of the entries, which are in due order, precede k.
func countBefore(entries []bucket.Entry, k bucket.Key) int {
	n, _ := slices.BinarySearchFunc(entries, k, func(e bucket.Entry, k bucket.Key) int { return compareKeys(e.Key(), k) })
	return n
}

// In due order, a backlog beyond memory is sent one memory-full after the other. A payload that does not fit is read in vain, and
// a pass that brings little costs about as much as a full one. So the backlog stays in the index, and each pass takes what fits.

// A pass waits until the free memory is sendingFactor times what is still being sent.
const sendingFactor = 7

// SendsOverdueInOrder reports whether the index has overdue records without payloads, which must leave in due order.
func (s *Store) SendsOverdueInOrder() bool {
	due, ok := s.index.FarDue()
	return s.cfg.DueOrder && ok && due <= s.now
}

// mostAwaited returns how many records may have left the index without their payloads. For such a backlog, that is what fits even
// in a full budget.
func (s *Store) mostAwaited() int {
	most := s.due.maxUnordered()
	if !s.SendsOverdueInOrder() {
		return most
	}
	fit := max(int(s.mem.account.Share()/overdraftDivisor/s.mem.average), 1)
	if s.due.refetching.unordered() == 0 { // The first records may well have their payloads.
		fit += s.index.Len() - s.index.Far()
	}
	return min(most, fit)
}

// awaitedInOrder returns for how many records of such a backlog a prefetch must leave memory, because the same pass reads them.
func (s *Store) awaitedInOrder() int64 {
	if !s.SendsOverdueInOrder() {
		return 0
	}
	return int64(s.due.refetching.unordered())
}

// HasEnoughToSend reports whether the next pass for such a backlog should wait for the memory of the records that are being sent.
// It is false if any lane that waits for payloads has none to send.
func (s *Store) HasEnoughToSend() bool {
	if !s.SendsOverdueInOrder() {
		return false
	}
	var sending int64
	for _, l := range s.due.refetching.lanes {
		records := l.Ready() + l.inFlight
		if records == 0 || l.slow(s.due.boot) {
			return false
		}
		sending += int64(records) * l.recordCost()
	}
	return sending > s.mem.account.Share()/overdraftDivisor && sending*sendingFactor > s.mem.account.Free()
}
