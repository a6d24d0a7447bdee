package forward

import (
	"maps"
	"sync/atomic"
	"time"
)

// lookupInterval is the minimum time between metadata lookups of a missing or forbidden topic whose lane was dropped.
const lookupInterval = 10 * time.Second

// laneTable holds all lanes. It limits their number, and the rate at which their topics' metadata is fetched.
// Forwarder.mu protects every field except laneTable.isolated, which is atomic.
type laneTable struct {
	admission *admission
	dlq       *dlqQueues
	paused    func(target string) bool  // see Forwarder.UsePauses
	meter     func(target string) Meter // see Forwarder.UseMeters

	limit        int // Options.MaxLanes
	byName       map[string]*sharedLane
	partitions   int                                     // the number of lanes of isolated partitions
	isolated     atomic.Pointer[map[string]*isolatedSet] // by target; nil if no partition is isolated
	names        nameCache
	lookups      tokenBucket        // rate limit for metadata lookups of topics that were missing, forbidden or invalid before
	waitingPorts map[*Port]struct{} // ports that could not get a lane
}

func newLaneTable(limit int, a *admission, dlq *dlqQueues) laneTable {
	return laneTable{
		admission: a, dlq: dlq, limit: limit, byName: map[string]*sharedLane{},
		paused: func(string) bool { return false },
		meter:  func(string) Meter { return nil },
		names:  newNameCache(namesPerLane * limit), waitingPorts: map[*Port]struct{}{},
		// This rate allows every lane one topic metadata lookup per lookupInterval, even when Options.MaxLanes is reached.
		lookups: newTokenBucket(limit, float64(limit)/lookupInterval.Seconds()),
	}
}

// create adds a lane for a target. If the target is remembered as missing, forbidden or invalid, the lane starts in the failed
// state (parked). create returns nil if Options.MaxLanes is reached or the rate limit on metadata lookups is exceeded.
func (t *laneTable) create(target string, p *Port, at time.Duration) *sharedLane {
	known, isKnown := t.names.get(target)
	askAt := at
	if isKnown {
		askAt = max(at, known.probedAt+lookupInterval)
	}
	ask := askAt == at
	if ask && !t.mayLookUp(p, isKnown, at) {
		return nil
	}
	if !t.makeRoom() {
		return nil
	}
	l := newLane(target, at)
	l.nextProbe = askAt
	l.meter = t.meter(target)
	if isKnown {
		t.names.remove(target)
		l.noteError(known.err, known.probedAt)
		l.state = parked
		l.err = known.err
		l.refused = known.refused
		l.probedAt = known.probedAt
		l.failed = known.failed
	}
	l.probing = ask // A lane marked as probing is not dropped, so it survives until its first metadata lookup.
	t.byName[target] = l
	return l
}

func (t *laneTable) parked(topic string) bool {
	l := t.byName[topic]
	return l != nil && l.state == parked
}

// sweep does the periodic upkeep. It drops idle lanes, resets the GiveUpAfter timer of paused targets, and forgets old errors
// of missing, forbidden or invalid topics. It then wakes the ports that could not get a lane.
func (t *laneTable) sweep(at time.Duration, o *Options) {
	for _, l := range t.byName {
		if l.refused.ongoing() && t.paused(l.target) {
			l.refused = noRefusals()
		}
		// A failing partition no longer needs its own lane once a probe has succeeded.
		recovered := l.parent != nil && l.state != parked
		needless := recovered || at-l.usedAt >= o.IdleAfter
		if t.idle(l) && needless {
			t.drop(l)
		}
	}
	maps.DeleteFunc(t.names.byName, func(name string, _ refusedName) bool { return t.paused(name) })
	t.names.sweep(at, o.GiveUpAfter)
	t.wakePorts()
}

func (t *laneTable) leave(p *Port) {
	for _, l := range t.byName {
		l.waiting.leave(p)
	}
	delete(t.waitingPorts, p)
}

// mayLookUp reports whether the rate limits allow a metadata request for a topic that may not exist. Topics that
// were found missing, forbidden or invalid before (isKnown) share one limit. For new topics each port has its
// own limit, so an application that invents topic names delays only the new targets of its own source partition.
func (t *laneTable) mayLookUp(p *Port, isKnown bool, at time.Duration) bool {
	if isKnown {
		return t.lookups.take(at)
	}
	return p == nil || p.lookups.take(at)
}

func (t *laneTable) idle(l *sharedLane) bool {
	return t.unused(l) && l.waiting.empty()
}

// unused reports whether a lane has no work in progress, so that it can be evicted.
func (t *laneTable) unused(l *sharedLane) bool {
	return l.inFlight == 0 && l.submitted() && !l.probing && len(l.parts) == 0 && t.dlq.count(l.name) == 0
}

// makeRoom evicts a lane if the table is full, and reports whether there is room for a new one.
func (t *laneTable) makeRoom() bool { return len(t.byName) < t.limit || t.evict() }

// evict drops one lane to make room for a new one, and reports whether it could. Lanes of missing or forbidden topics go first,
// so that a flood of invented topic names seldom displaces a real target. Next are lanes for which no port waits, and then other
// failing lanes. In each class, the lane that was used or probed longest ago goes first.
func (t *laneTable) evict() bool {
	var (
		best      *sharedLane
		bestRank  int
		bestSince time.Duration
	)
	for _, l := range t.byName {
		rank, since := t.evictionRank(l)
		if rank == 0 {
			continue
		}
		winsTie := rank == bestRank && since < bestSince
		if rank > bestRank || winsTie {
			best = l
			bestRank = rank
			bestSince = since
		}
	}
	if best == nil {
		return false
	}
	t.drop(best)
	return true
}

// evictionRank says how readily a lane may be dropped when Options.MaxLanes is reached. The highest rank goes first, and rank 0
// is never dropped. since is when the lane was last used or probed; among equal ranks, the oldest lane goes first.
func (t *laneTable) evictionRank(l *sharedLane) (rank int, since time.Duration) {
	switch {
	case !t.unused(l):
		return 0, 0
	case l.parkedAsRefused():
		return 3, l.probedAt
	case l.waiting.empty():
		return 2, l.usedAt
	case l.state == parked:
		return 1, l.probedAt
	}
	return 0, 0
}

// drop removes a lane. If its topic is missing, forbidden or invalid, the error is remembered, and a later lane for that topic
// starts with it.
func (t *laneTable) drop(l *sharedLane) {
	delete(t.byName, l.name)
	t.admission.forget(l)
	if l.quit != nil {
		close(l.quit)
		l.quit = nil
	}
	if l.parent != nil {
		t.removePartition(l)
	} else if l.parkedAsRefused() {
		t.names.put(l.target, refusedName{probedAt: l.probedAt, err: l.err, refused: l.refused, failed: l.failed})
	}
	l.waiting.flush(t.waitForLane)
}

// waitForLane registers a port that could not get a lane, so that wakePorts signals it.
func (t *laneTable) waitForLane(p *Port) {
	if p != nil {
		t.waitingPorts[p] = struct{}{}
	}
}

func (t *laneTable) wakePorts() {
	for p := range t.waitingPorts {
		p.ready.signal()
	}
	clear(t.waitingPorts)
}
