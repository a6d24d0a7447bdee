package pendingstore

import (
	"cmp"
	"container/heap"
	"maps"
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"delay-scheduler/bucket"
	"delay-scheduler/delay"
	"delay-scheduler/internal/figures"
	"delay-scheduler/internal/tenant"
	"delay-scheduler/scheduler/internal/admission"
)

// Records are sorted by tenant when they reach the head of their target's lane, the home lane. So the index and the commits know
// nothing of tenants. A record is sorted only if it may have to wait: its target cannot take all that is due, or its tenant has a
// rate, is paused or has earlier records waiting. A tenant that waits is a queue of keys. It has a lane and payloads around its turns
// (turns.go), or while there are few tenants.

const (
	tenantBytes       = 176  // a tenantQueue, with its places in a map and a heap
	sharedTenantBytes = 128  // a sharedTenant, with its place in a map
	laneBytes         = 1024 // a tenant's Lane, with its rate limiter
	keyBytes          = 16
	fewKeys           = 16 // up to so many keys take less memory in a slice than in a keyQueue
	// No further tenants are sorted out while the indexes have this part of the budget. The rest of indexShare keeps the reader going.
	tenantsShare = 0.625
	// A census visits all tenants of a target. It runs every censusInterval, or waits censusPace for each if that is longer.
	censusInterval = 500 * time.Millisecond
	censusPace     = 5 * time.Microsecond
)

// TenantConfig makes a store sort records by tenant.
type TenantConfig struct {
	Header string
	Limits TenantLimits
	Shared *SharedTenants // of all stores
}

// TenantLimits has the pauses and rates of tenants. The tenant "" has neither.
type TenantLimits interface {
	KnowsPauses() bool
	RestrictsTenants(target string) bool
	// Of returns from when a tenant may be sent a record, on the boot clock, and its rate, or 0 if it has none.
	Of(target, tenant string) (paused bool, rate float64, from time.Duration)
}

// SharedTenants has what the stores must know about each other's tenants. The zero value is ready for use.
type SharedTenants struct {
	mu   sync.Mutex // guards what follows
	byID map[tenantID]*sharedTenant
	peak int
}

type tenantID struct{ target, name string }

type sharedTenant struct {
	tenantID

	queues  atomic.Int64 // one for each source partition in which it has due records
	waiting atomic.Int64 // those records, as of each queue's last census
}

func (all *SharedTenants) join(id tenantID) (t *sharedTenant, isNew bool) {
	all.mu.Lock()
	defer all.mu.Unlock()
	t = all.byID[id]
	if t == nil {
		if all.byID == nil {
			all.byID = map[tenantID]*sharedTenant{}
		}
		t = &sharedTenant{tenantID: id}
		all.byID[id] = t
		all.peak = max(all.peak, len(all.byID))
	}
	return t, t.queues.Add(1) == 1
}

func (all *SharedTenants) leave(t *sharedTenant) {
	all.mu.Lock()
	defer all.mu.Unlock()
	if t.queues.Add(-1) == 0 {
		delete(all.byID, t.tenantID)
		all.byID = shrunk(all.byID, &all.peak)
	}
}

// Each calls visit for each tenant with due records that wait. visit must not block.
func (all *SharedTenants) Each(visit func(target, name string, waiting int)) {
	all.mu.Lock()
	defer all.mu.Unlock()
	for _, t := range all.byID {
		if n := t.waiting.Load(); n > 0 {
			visit(t.target, t.name, int(n))
		}
	}
}

// shrunk returns a copy of a map that has lost most of its peak of elements, and otherwise the map. A map never shrinks by itself.
func shrunk[K comparable, V any](m map[K]V, peak *int) map[K]V {
	if len(m) >= *peak/4 {
		return m
	}
	*peak = len(m)
	return maps.Collect(maps.All(m))
}

// tenantQueue has a tenant's due records for one target in one source partition.
type tenantQueue struct {
	*sharedTenant

	group *tenants
	lane  *Lane      // has all of the records, unless it is nil
	keys  tenantKeys // has them otherwise

	at         int64 // its place in a tenantHeap
	withheldAt int64 // when its own pause or rate last made it wait, in epoch ms
	credit     int   // the records of its planned turns
	counted    int   // its part of sharedTenant.waiting
	awaits     awaits
	paused     bool
	hasRate    bool
}

// records counts those that are not in flight.
func (t *tenantQueue) records() int {
	if t.lane != nil {
		return t.lane.Waiting()
	}
	return t.keys.len()
}

func (t *tenantQueue) oldestDue() int64 {
	if t.lane == nil {
		return t.keys.oldestDue()
	}
	if due, ok := t.lane.oldestQueued(); ok {
		return due
	}
	return math.MaxInt64
}

// tenantKeys is a keyQueue that takes little memory while it is short.
type tenantKeys struct {
	few  []bucket.Key // in no order
	many *keyQueue
}

func compactKeys(q keyQueue) tenantKeys {
	if q.Len() <= fewKeys {
		return tenantKeys{few: q.pop(fewKeys, make([]bucket.Key, 0, q.Len()))}
	}
	return tenantKeys{many: &q}
}

// queue returns the keys. They must not be used through k afterwards.
func (k *tenantKeys) queue() (q keyQueue) {
	if k.many != nil {
		return *k.many
	}
	slices.SortFunc(k.few, compareKeys)
	for _, key := range k.few {
		q.push(key)
	}
	return q
}

func (k *tenantKeys) push(key bucket.Key) {
	if len(k.few) == fewKeys {
		q := k.queue()
		*k = tenantKeys{many: &q}
	}
	if k.many != nil {
		k.many.push(key)
	} else {
		k.few = append(k.few, key)
	}
}

func (k *tenantKeys) len() int {
	if k.many != nil {
		return k.many.Len()
	}
	return len(k.few)
}

func (k *tenantKeys) bytes() int64 {
	if k.many != nil {
		return fewKeys*keyBytes + k.many.Bytes()
	}
	return int64(cap(k.few)) * keyBytes
}

func (k *tenantKeys) all(yield func(bucket.Key) bool) {
	if k.many != nil {
		k.many.all(yield)
	} else {
		slices.Values(k.few)(yield)
	}
}

func (k *tenantKeys) deleteFunc(del func(bucket.Key) bool) {
	k.few = slices.DeleteFunc(k.few, del)
	if k.many != nil {
		k.many.deleteFunc(del)
	}
}

// oldestDue needs a key.
func (k *tenantKeys) oldestDue() int64 {
	if k.many != nil {
		return k.many.oldestDue()
	}
	return slices.MinFunc(k.few, compareKeys).Due
}

// tenants has the sorted records of one home lane. Their lanes use its Admission.
type tenants struct {
	turns

	store  *Store
	home   *Lane
	byName map[string]*tenantQueue
	peak   int            // of byName
	open   []*tenantQueue // those with a lane

	// contendedUntil is the boot time until which the target counts as unable to take all that is due.
	contendedUntil time.Duration
	waiting        int // the records that are not in flight, as of the last call of closeIdle
	closed         int // those of tenants without a lane
	inFlight       int
	pausedTenants  int
	census         census
}

// census has the sums that take a visit to each tenant. They are kept roughly current until the next one.
type census struct {
	nextAt time.Duration
	bytes  int64
	weight float64 // the tenants that want turns; one counts less if it has queues in other partitions too
	paused int     // the records of paused tenants
	late   int     // the records that wait for no pause or rate of their tenant
	oldest int64   // the earliest due time of those
}

// findTenants returns the tenants of the home lane with a name, or nil.
func (s *Store) findTenants(home laneName) *tenants {
	if l := s.due.lanes.byName[home]; l != nil {
		return l.tenants
	}
	return nil
}

// tenantsFor returns the tenants into which a lane's records are sorted.
func (s *Store) tenantsFor(l *Lane) *tenants {
	home := s.due.lanes.get(l.homeName())
	if home.tenants == nil {
		home.tenants = &tenants{store: s, home: home, byName: map[string]*tenantQueue{}}
		s.due.tenants = append(s.due.tenants, home.tenants)
		s.due.activate(home)
	}
	return home.tenants
}

func (g *tenants) find(name string) *tenantQueue {
	if g == nil {
		return nil
	}
	return g.byName[name]
}

func (g *tenants) contended() bool { return g != nil && g.store.due.boot < g.contendedUntil }

// feeder returns the tenants of the main lane, if the lane l is for a failing partition. It may return nil.
func (s *Store) feeder(l *Lane) *tenants {
	if !l.Isolated() {
		return nil
	}
	return s.findTenants(l.homeName().withPart(delay.Part{}))
}

// SortByTenant moves the records among next, a lane's first ready ones, to their tenants if they may have to wait. It returns the
// first of the others, which may go on, and whether it moved any.
func (s *Store) SortByTenant(l *Lane, next []bucket.Entry) (rest []bucket.Entry, moved bool) {
	c := s.cfg.Tenants
	if c == nil || l.DLQ || l.tenant != nil {
		return next, false
	}
	l.sorting = false
	if !c.Limits.KnowsPauses() || l.paused {
		l.Sent(0, s.due.boot)
		return nil, false
	}
	g := s.findTenants(l.homeName())
	all := g.contended() || s.feeder(l) != nil
	restricts := c.Limits.RestrictsTenants(l.Target)
	if g == nil && !all && !restricts {
		return next, false
	}
	passing := 0
	stopped := false
	stay := s.due.divert(l, next, func(e bucket.Entry) *Lane {
		if stopped {
			return l
		}
		name := tenant.Name(e.Message.Header(c.Header))
		if t := g.find(name); t != nil {
			return g.accept(t, e, l.wasReturned(e))
		}
		if !all && (!restricts || !isRestricted(c.Limits, l.Target, name)) {
			passing++
			return l
		}
		g = s.tenantsFor(l)
		// A passing record may be the same tenant's, from just before a pause. Turns wait for a returned one, so it cannot wait for them.
		stopped = passing > 0 || g.isFull() && !l.hasReturned
		if stopped {
			return l
		}
		return g.accept(g.add(name), e, l.wasReturned(e))
	})
	l.sorting = stay == 0
	if stopped && passing == 0 {
		l.Sent(0, s.due.boot)
	}
	return l.ready.peek(passing), stay < len(next)
}

func isRestricted(limits TenantLimits, target, name string) bool {
	paused, rate, _ := limits.Of(target, name)
	return paused || rate > 0
}

// isFull reports whether a further tenant must wait until others are through.
func (g *tenants) isFull() bool {
	m := g.store.mem
	lacksMemory := float64(m.allIndexes.Load()) > tenantsShare*float64(m.budget.Limit())
	return lacksMemory && len(g.byName)-g.pausedTenants >= g.maxLanes()
}

func (g *tenants) add(name string) *tenantQueue {
	shared, isNew := g.store.cfg.Tenants.Shared.join(tenantID{g.home.Target, name})
	t := &tenantQueue{sharedTenant: shared, group: g}
	g.byName[shared.name] = t
	g.peak = max(g.peak, len(g.byName))
	g.census.bytes += t.bytes()
	if !g.mayTakeTurn(t) {
		return t
	}
	g.census.weight += 1 / float64(t.queues.Load())
	g.home.Limit.Weigh(g.census.weight)
	if isNew {
		t.awaits = firstTurn
		g.newcomers = append(g.newcomers, t)
	}
	return t
}

func (t *tenantQueue) bytes() int64 {
	return tenantBytes + t.keys.bytes() + (sharedTenantBytes+int64(len(t.name)))/t.queues.Load()
}

// accept returns the lane for a tenant's record. Or it keeps only the record's key, and returns nil.
func (g *tenants) accept(t *tenantQueue, e bucket.Entry, returned bool) *Lane {
	g.waiting++
	if t.paused {
		g.census.paused++
	}
	if t.lane != nil {
		return t.lane
	}
	hasRoom := t.keys.len() == 0 && len(g.open) < g.maxLanes()
	if hasRoom || returned || !g.store.mayEvictDue() { // Only a lane knows that a record was returned.
		return g.openLane(t)
	}
	g.store.due.evictions.Add(1)
	g.store.mem.release(&e)
	g.census.bytes -= t.keys.bytes()
	t.keys.push(e.Key())
	g.census.bytes += t.keys.bytes()
	g.closed++
	g.offer(t)
	return nil
}

func (g *tenants) openLane(t *tenantQueue) *Lane {
	name := g.home.laneName
	name.tenant = t
	l := g.store.due.lanes.get(name)
	l.overdue = laneOverdue{}
	l.recordSize = g.home.recordSize
	l.pending = t.keys.len()
	l.due = l.pending
	l.evicted.keys = t.keys.queue()
	for _, run := range l.evicted.keys.runs {
		l.strict.observe([]bucket.Entry{{Due: run.last.Due, Offset: run.last.Offset}})
	}
	g.closed -= l.pending
	g.open = append(g.open, t)
	g.store.due.activate(l)
	t.keys = tenantKeys{}
	t.lane = l
	return l
}

// closeIdle takes the lanes from the tenants that do not need them, and counts the records of the others.
func (g *tenants) closeIdle() {
	g.store.due.requeue()
	excess := len(g.open) - g.maxLanes()
	g.waiting = 0
	g.inFlight = 0
	g.credited = 0
	g.open = slices.DeleteFunc(g.open, func(t *tenantQueue) bool {
		l := t.lane
		t.credit = min(t.credit, l.Waiting())
		g.offer(t)
		if t.credit > 0 {
			g.credited++
		} else {
			l.expectTurn(0)
		}
		if t.credit == 0 && g.mayClose(l, excess > 0) {
			g.closeLane(t)
			excess--
			return true
		}
		g.waiting += l.Waiting()
		g.inFlight += l.inFlight
		return false
	})
	g.waiting += g.closed
}

func (g *tenants) mayClose(l *Lane, scarce bool) bool {
	if l.queued() < l.pending || g.store.due.hasReturned(l) {
		return false
	}
	hasPayloads := l.queued() > l.evicted.keys.Len()
	return !hasPayloads || scarce && g.store.mayEvictDue()
}

func (g *tenants) closeLane(t *tenantQueue) {
	l := t.lane
	g.store.due.evictBeyond(l, 0, 0)
	t.keys = compactKeys(l.evicted.keys)
	t.lane = nil
	g.closed += l.pending
	l.evicted.keys = keyQueue{}
	l.pending = 0
	l.due = 0
	g.store.due.lanes.remove(l)
	if t.keys.len() == 0 {
		g.remove(t)
	}
}

// remove forgets a tenant. A heap may keep it until the next census.
func (g *tenants) remove(t *tenantQueue) {
	g.setPaused(t, false)
	t.awaits = removed
	t.waiting.Add(int64(-t.counted))
	delete(g.byName, t.name)
	g.store.cfg.Tenants.Shared.leave(t.sharedTenant)
}

func (g *tenants) setPaused(t *tenantQueue, paused bool) {
	switch {
	case paused && !t.paused:
		g.pausedTenants++
		g.census.paused += t.records()
	case t.paused && !paused:
		g.pausedTenants--
		g.census.paused -= t.records()
	}
	t.paused = paused
}

// close forgets all tenants. It is for a store that is closed, or when they have no records.
func (g *tenants) close() {
	for _, t := range g.open {
		t.lane.expectTurn(0)
	}
	for _, t := range g.byName {
		g.remove(t)
	}
	b := &g.store.due
	b.tenants = slices.DeleteFunc(b.tenants, func(other *tenants) bool { return other == g })
	g.home.Limit.Weigh(1)
	g.home.tenants = nil
	b.lanes.removeIfEmpty(g.home)
}

// takeCensus counts anew, and frees what removed tenants have left. targetFails says that not even a tenant's rate gets through.
func (g *tenants) takeCensus(targetFails bool) {
	wait := max(censusInterval, time.Duration(len(g.byName))*censusPace)
	c := census{nextAt: g.store.due.boot + wait, oldest: math.MaxInt64}
	g.byName = shrunk(g.byName, &g.peak)
	for _, t := range g.byName {
		n := t.records()
		t.waiting.Add(int64(n - t.counted))
		t.counted = n
		c.bytes += t.bytes()
		switch {
		case t.paused:
			c.paused += n
			continue
		case n == 0:
			continue
		case !t.hasRate || targetFails:
			c.late += n
			c.oldest = min(c.oldest, t.oldestDue())
		}
		if t.awaits != restEnd {
			c.weight += 1 / float64(t.queues.Load())
		}
	}
	g.census = c
	g.home.Limit.Weigh(cmp.Or(c.weight, 1))
	g.newcomers = withoutRemoved(g.newcomers)
	for _, h := range [...]*tenantHeap{&g.queued, &g.resting} {
		*h = withoutRemoved(*h)
		heap.Init(h)
	}
}

func withoutRemoved(all []*tenantQueue) []*tenantQueue {
	all = slices.DeleteFunc(all, func(t *tenantQueue) bool { return t.awaits == removed })
	if len(all) < cap(all)/4 {
		return append([]*tenantQueue(nil), all...)
	}
	return all
}

func (g *tenants) bytes() int64 { return g.census.bytes + int64(len(g.open))*laneBytes }

// unpaused counts the waiting records, without those of paused tenants.
func (g *tenants) unpaused() int {
	if g == nil {
		return 0
	}
	return max(g.waiting-g.census.paused, 0)
}

// hasWaiting is exact, unlike the field waiting.
func (g *tenants) hasWaiting() bool {
	return g != nil && (g.closed > 0 || slices.ContainsFunc(g.open, func(t *tenantQueue) bool { return t.records() > 0 }))
}

// closedKeys yields the records of the tenants without a lane, each with its home lane.
func (b *backlog) closedKeys(yield func(*Lane, bucket.Key) bool) {
	for _, g := range b.tenants {
		for _, t := range g.byName {
			for k := range t.keys.all {
				if !yield(g.home, k) {
					return
				}
			}
		}
	}
}

// sweep discards the cancelled records of the tenants without a lane.
func (g *tenants) sweep() {
	for _, t := range g.byName {
		t.keys.deleteFunc(func(k bucket.Key) bool {
			cancelled := g.store.cancelled(k.Offset)
			if cancelled {
				g.closed--
				delete(g.store.deleted, k.Offset)
				g.store.forget(k)
			}
			return cancelled
		})
		if t.lane == nil && t.keys.len() == 0 {
			g.remove(t)
		}
	}
}

// describe adds the sorted records to the statistics.
func (g *tenants) describe(st *Stats) {
	late := min(g.census.late, g.waiting)
	if g.home.limited() {
		late = 0
	}
	if late < g.waiting {
		st.Limited = addWaiting(st.Limited, g.home, g.waiting-late)
	}
	if late == 0 {
		return
	}
	st.addOverdue(late, min(g.census.oldest, g.store.now))
	if g.home.admissionState() != admission.Unlimited {
		st.KeptBack = addWaiting(st.KeptBack, g.home, late)
	}
}

func (g *tenants) waitReason() figures.WaitReason {
	switch reason := g.home.waitReason(); {
	case g.inFlight > 0, g.hasResumed():
		return figures.WaitBusy
	case g.unpaused() == 0:
		return figures.WaitPaused
	case reason == figures.WaitBusy && g.waitsForRates():
		return figures.WaitRateLimit
	default:
		return reason
	}
}

// hasResumed reports whether a tenant still rests for a pause that has ended.
func (g *tenants) hasResumed() bool {
	for _, t := range g.byName {
		if !t.paused {
			continue
		}
		if paused, _, _ := g.store.cfg.Tenants.Limits.Of(t.target, t.name); !paused {
			return true
		}
	}
	return false
}
