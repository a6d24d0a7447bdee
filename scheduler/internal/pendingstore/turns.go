package pendingstore

import (
	"cmp"
	"container/heap"
	"slices"
	"time"

	"delay-scheduler/delay"
	"delay-scheduler/scheduler/internal/admission"
)

// Tenants take turns in the order of a virtual clock. Turns are planned about a second ahead, so that their payloads and their shares
// of the tenants' rates can be fetched together. A turn that cannot be used yet keeps its place, and later ones pass it.
//
// A tenant with due records in n source partitions gets a turn in each of them n times less often, and counts as 1/n in the partition's
// share of the target's rate. So it gets as much as a tenant in one partition.

const (
	planAhead = time.Second
	// The planned turns have at least minPlanned records, and at most largeBacklog.
	minPlanned = 8
	// While there are few tenants, the plan has about turnsEach turns for each, and payloads are refetched for plansFetched plans.
	turnsEach    = 8
	plansFetched = 10
	// Newcomers have a quarter of the planned records. They get every other turn, so the last of them waits half a second.
	newcomerDivisor = 4
	// The lanes of a partition's tenants take up to an eighth of its memory share, and twice that while newcomers need more.
	lanesDivisor                   = 8
	minTenantLanes, maxTenantLanes = 16, 384
	// A target counts as unable to take all that is due for contendedFor after it has shown that.
	contendedFor = 2 * time.Second
	// A slow target gets two plans in flight, and spareInFlight records. More would delay the next newcomer.
	spareInFlight = 256
	// While lanes are scarce, a tenant that gets nothing of its rate for deniedFor makes way.
	deniedFor = 2 * time.Second
)

// TenantRate limits the rate of a tenant's lane.
type TenantRate interface {
	// Take returns how many of n records may be sent now. Call Sent afterwards, with how many were.
	Take(n int) int
	Sent(n int)
	// Again returns the boot time at which to offer the records that Take last denied, or 0 if it denied none.
	Again() time.Duration
	// Expect says how many records wait for a turn that will come soon.
	Expect(waiting int)
	// Settle must be called when records are no longer in flight.
	Settle()
}

// awaits says what a tenant's records wait for, apart from those of its planned turns.
type awaits uint8

const (
	nothing   awaits = iota // it has no such records, or its rate allows no further turn
	firstTurn               // it is in turns.newcomers
	nextTurn                // it is in turns.queued
	restEnd                 // it is in turns.resting
	removed
)

// The kinds of turns, which alternate.
const (
	ordinary = iota
	newcomer
)

type turn struct {
	tenant  *tenantQueue
	records int
}

// turns is the part of tenants that decides whose records are sent next.
type turns struct {
	newcomers []*tenantQueue // they had no due records in any partition
	queued    tenantHeap     // by the virtual time of their next turns
	resting   tenantHeap     // by the boot time at which to ask again for their pauses and rates
	clock     int64          // the virtual time

	planned     [2][]turn // by kind
	credited    int       // the tenants with planned turns
	expired     int       // the records that have lately expired at their turns; so many more are planned and refetched
	nextKind    int
	takesOldest bool // the newest and the oldest newcomer alternate, so that a crowd delays no later one, and none starves
}

type tenantHeap []*tenantQueue

func (h *tenantHeap) Len() int           { return len(*h) }
func (h *tenantHeap) Less(i, j int) bool { return (*h)[i].at < (*h)[j].at }
func (h *tenantHeap) Swap(i, j int)      { (*h)[i], (*h)[j] = (*h)[j], (*h)[i] }
func (h *tenantHeap) Push(t any)         { *h = append(*h, t.(*tenantQueue)) } //nolint:forcetypeassert // Only heap.Push calls it.
func (h *tenantHeap) Pop() any           { return popLast((*[]*tenantQueue)(h)) }

func (h *tenantHeap) popFirst() *tenantQueue {
	first := (*h)[0]
	heap.Pop(h)
	return first
}

func popLast(all *[]*tenantQueue) *tenantQueue {
	n := len(*all) - 1
	last := (*all)[n]
	*all = slices.Delete(*all, n, n+1)
	return last
}

// TakeTurns sends the records that were sorted out of a lane. Call it after the lane itself has sent what it can. send offers up to n
// records of a tenant's lane, and reports whether that may go on. held is how many records in flight do not count.
func (s *Store) TakeTurns(l *Lane, maxInFlight, held int, send func(l *Lane, n int) bool) {
	if s.cfg.Tenants == nil || l.DLQ {
		return
	}
	stuck := l.Ready() > 0
	inFlight := l.inFlight
	g := l.tenants
	if g != nil {
		g.closeIdle()
		room := min(maxInFlight, 2*g.planSize()+s.cfg.Scale.Of(spareInFlight)) + held - g.inFlight
		stuck = g.takeTurns(room, send) || stuck
		inFlight += g.inFlight
		l.sorting = l.sorting || l.Waiting() == 0
	}
	if s.isContended(l, stuck, inFlight) {
		// Its next turn sorts it. As a slow lane it could lose its payloads before, and other tenants would be found late.
		l.sorting = l.sorting || !g.contended()
		s.tenantsFor(l).contendedUntil = s.due.boot + contendedFor
	}
	if g == nil {
		return
	}
	if !stuck { // Other partitions must not wait for this one to use its part of the target's rate.
		l.Limit.Leave()
	}
	switch {
	case len(g.byName) == 0 && !g.contended():
		g.close()
	case s.due.boot >= g.census.nextAt:
		g.takeCensus(l.stuckFor(s.due.boot) >= planAhead)
	}
}

// isContended reports whether a lane's target cannot take all that is due: it has a rate, or needs over a second for what is in flight.
func (s *Store) isContended(l *Lane, stuck bool, inFlight int) bool {
	if !stuck {
		l.stuckSince = 0
		return false
	}
	boot := s.due.boot
	l.stuckSince = cmp.Or(l.stuckSince, boot)
	isSlow := l.stuckFor(boot) >= planAhead && float64(inFlight) > l.delivery.perSecond(boot)
	return isSlow || l.admissionState() == admission.Paced
}

// takeTurns sends up to room records, and reports whether the target has stopped it.
func (g *tenants) takeTurns(room int, send func(*Lane, int) bool) (stuck bool) {
	b := &g.store.due
	if !g.store.cfg.Tenants.Limits.KnowsPauses() || b.awaitsReturned(g.home.laneName) {
		return false
	}
	if g.home.Isolated() && b.awaitsReturned(g.home.withPart(delay.Part{})) {
		return false
	}
	for {
		g.plan()
		sent, stuck := g.sendPlanned(room, send)
		if stuck || sent == 0 {
			return stuck
		}
		room -= sent
	}
}

func (g *tenants) sendPlanned(room int, send func(*Lane, int) bool) (sent int, stuck bool) {
	left := g.planned
	for len(left[ordinary])+len(left[newcomer]) > 0 {
		kind := g.nextKind
		if len(left[kind]) == 0 {
			kind = 1 - kind
		}
		u := &left[kind][0]
		t := u.tenant
		if min(u.records, t.credit) == 0 || !g.canSend(t) {
			left[kind] = left[kind][1:]
			continue
		}
		if sent >= room {
			return sent, true
		}
		most := min(u.records, t.credit, room-sent)
		if len(left[newcomer]) > 0 && g.contended() {
			most = 1
		}
		credit := t.credit
		n, goesOn := g.sendTurn(t, most, send)
		if n > 0 {
			sent += n
			u.records -= min(credit-t.credit, u.records)
			g.nextKind = 1 - kind
		}
		if !goesOn {
			return sent, true
		}
	}
	return sent, false
}

// canSend reports whether a tenant with a planned turn can use it now.
func (g *tenants) canSend(t *tenantQueue) bool {
	l := t.lane
	if l.Ready() == 0 || l.rateAgain() > g.store.due.boot {
		return false
	}
	if main := g.store.feeder(l).find(t.name); main != nil && g.store.due.hasReturned(main.lane) {
		return false
	}
	return g.mayTakeTurn(t)
}

// sendTurn offers up to n records of a tenant, and reports whether other tenants may go on.
func (g *tenants) sendTurn(t *tenantQueue, n int, send func(*Lane, int) bool) (sent int, goesOn bool) {
	l := t.lane
	boot := g.store.due.boot
	before := l.inFlight
	expired := g.expired
	goesOn = send(l, n)
	g.store.due.evictRefused(l)
	sent = l.inFlight - before
	g.inFlight += sent
	g.waiting -= sent
	if g.expired > expired { // They take nothing from the target, so the turn goes on.
		t.credit = min(t.credit, l.Waiting())
		g.expired = min(g.expired, g.store.cfg.Scale.Of(largeBacklog))
	} else {
		t.credit -= sent
		size := g.planSize()
		g.expired = g.expired * max(size-sent, 0) / size // Time does not lower it, because a refetch may take long.
	}
	if sent > 0 {
		l.stuckSince = 0
		if t.credit == 0 {
			g.credited--
		}
		g.offer(t)
	}
	if l.rateAgain() <= boot {
		return sent, goesOn
	}
	t.withheldAt = g.store.now
	l.stuckSince = cmp.Or(l.stuckSince, boot)
	if l.rateAgain()-l.stuckSince >= deniedFor && 2*g.credited >= g.maxLanes() {
		l.stuckSince = 0
		g.rest(t, max(l.rateAgain()-planAhead, boot+planAhead))
	}
	return sent, true
}

// Expired is like Sent, for expired records. At the pace of the target, they would make the records behind them expire too.
func (l *Lane) Expired(n int, boot time.Duration) {
	l.Sent(n, boot)
	if l.tenant != nil {
		l.tenant.group.expired += n
	}
}

// planSize returns how many records the target has lately taken from this partition in planAhead.
func (g *tenants) planSize() int {
	rate := 0.0
	if g.home.delivery.last > 0 { // The first moments show only a rate limit's burst.
		rate = g.home.delivery.perSecond(g.store.due.boot)
	}
	scale := g.store.cfg.Scale
	return min(max(int(rate*planAhead.Seconds()), scale.Of(minPlanned)), scale.Of(largeBacklog))
}

func (g *tenants) maxLanes() int {
	fit := int(g.store.mem.account.Share()/lanesDivisor/laneBytes) / len(g.store.due.tenants)
	scale := g.store.cfg.Scale
	return min(max(fit, scale.Of(minTenantLanes)), scale.Of(maxTenantLanes))
}

// awake counts the tenants that do not rest.
func (g *tenants) awake() int { return max(len(g.byName)-len(g.resting), 1) }

func (g *tenants) plan() {
	for len(g.resting) > 0 && g.resting[0].at <= int64(g.store.due.boot) {
		if t := g.resting.popFirst(); t.leaveQueue() && g.mayTakeTurn(t) {
			g.offer(t)
		}
	}
	forTarget := g.planSize()
	lanes := g.maxLanes()
	size := max(forTarget, min(g.expired, lanes))
	forNewcomers := size
	if len(g.queued) > 0 {
		forNewcomers = max(size/newcomerDivisor, 1)
	}
	for n := g.review(newcomer, forNewcomers); n < forNewcomers && len(g.newcomers) > 0 && g.credited < 2*lanes; {
		n += g.grant(g.popNewcomer(), newcomer, 1)
	}
	n := g.review(ordinary, size)
	if n > size/2 { // Each refetch should serve many turns.
		return
	}
	count := min(turnsEach*g.awake(), lanes)
	for n < size && len(g.queued) > 0 && (g.credited < lanes || g.queued[0].credit > 0) {
		t := g.queued.popFirst()
		g.clock = max(g.clock, t.at)
		n += g.grant(t, ordinary, (forTarget+count-1)/count)
	}
}

func (g *tenants) popNewcomer() *tenantQueue {
	g.takesOldest = !g.takesOldest
	if !g.takesOldest {
		return popLast(&g.newcomers)
	}
	oldest := g.newcomers[0]
	g.newcomers = dropFirst(g.newcomers, 1)
	return oldest
}

// leaveQueue is for a tenant that was taken from a queue. It reports whether the tenant still exists.
func (t *tenantQueue) leaveQueue() bool {
	if t.awaits == removed {
		return false
	}
	t.awaits = nothing
	return true
}

// review deletes the finished turns of a kind, and those far beyond the size of the plan. It returns the records of the others,
// without those that their tenants' rates deny.
func (g *tenants) review(kind, size int) (records int) {
	g.planned[kind] = slices.DeleteFunc(g.planned[kind], func(u turn) bool {
		n := min(u.records, u.tenant.credit)
		switch {
		case n == 0:
			return true
		case u.tenant.lane.rateAgain() != 0:
		case records >= 2*size:
			u.tenant.credit -= n
			return true
		default:
			records += n
		}
		return false
	})
	return records
}

// grant plans a turn of up to n records for a tenant that was taken from a queue, and returns their number.
func (g *tenants) grant(t *tenantQueue, kind, n int) int {
	if !t.leaveQueue() {
		return 0
	}
	rate, ok := g.rateOf(t)
	most := t.records()
	if rate > 0 { // Its next turn may come only after a whole plan of the others.
		most = int(min(float64(most), 1+2*rate*planAhead.Seconds()/float64(t.queues.Load())))
	}
	n = min(n, most-t.credit)
	if !ok || n <= 0 {
		return 0
	}
	if t.lane == nil {
		g.openLane(t)
	}
	if t.credit == 0 {
		g.credited++
		t.lane.expectTurn(t.records())
	}
	t.credit += n
	g.planned[kind] = append(g.planned[kind], turn{t, n})
	g.offer(t)
	return n
}

// offer queues a tenant for its next turn, if it has records for one.
func (g *tenants) offer(t *tenantQueue) {
	if t.awaits == nothing && t.records() > t.credit {
		t.awaits = nextTurn
		t.at = g.clock + t.queues.Load()
		heap.Push(&g.queued, t)
	}
}

func (g *tenants) mayTakeTurn(t *tenantQueue) bool {
	_, ok := g.rateOf(t)
	return ok
}

// rateOf returns a tenant's rate, or 0 if it has none. If the tenant cannot be sent a record soon, it rests and ok is false.
func (g *tenants) rateOf(t *tenantQueue) (rate float64, ok bool) {
	boot := g.store.due.boot
	paused, rate, from := g.store.cfg.Tenants.Limits.Of(t.target, t.name)
	g.setPaused(t, paused)
	t.hasRate = rate > 0
	switch {
	case paused: // No event says that it was resumed.
		g.rest(t, boot+pauseInterval)
	case from > boot+planAhead:
		g.rest(t, from-planAhead)
	default:
		return rate, true
	}
	return rate, false
}

// rest ends a tenant's planned turns, and plans none before a boot time.
func (g *tenants) rest(t *tenantQueue, until time.Duration) {
	if t.credit > 0 {
		t.credit = 0
		g.credited--
	}
	t.withheldAt = g.store.now
	if t.awaits == nothing {
		t.awaits = restEnd
		t.at = int64(until)
		heap.Push(&g.resting, t)
	}
}

// prefetch returns how many payloads a tenant's lane needs in memory.
func (t *tenantQueue) prefetch() int {
	g := t.group
	n := t.credit
	if g.awake() <= g.maxLanes() { // It keeps its lane.
		n *= plansFetched
	}
	if n == 0 {
		return 0
	}
	return n + g.expired/max(g.credited, 1)
}

// waitsForRates reports whether every record waits for its own tenant's pause or rate.
func (g *tenants) waitsForRates() bool {
	canSend := func(t *tenantQueue) bool { return t.credit > 0 && t.lane.rateAgain() == 0 }
	return !slices.ContainsFunc(g.open, canSend)
}

// idle returns the time until a turn may be possible, or limit if that is shorter.
func (g *tenants) idle(limit time.Duration) time.Duration {
	boot := g.store.due.boot
	if g.credited > 0 || len(g.queued)+len(g.newcomers) > 0 {
		limit = min(limit, admission.Tick)
	}
	if len(g.resting) > 0 {
		limit = min(limit, max(time.Duration(g.resting[0].at)-boot, admission.Tick))
	}
	for _, t := range g.open {
		if at := t.lane.rateAgain(); at > boot {
			limit = min(limit, at-boot)
		}
	}
	return limit
}
