package forward

import (
	"cmp"
	"maps"
	"slices"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"delay-scheduler/bucket"
	"delay-scheduler/delay"
	"delay-scheduler/internal/kafkaio"
)

// laneState is the health of a lane's target.
type laneState uint8

const (
	// resolving: the target's metadata has not been fetched yet.
	resolving laneState = iota
	// healthy: the target accepts records.
	healthy
	// recovering: a probe succeeded. A few records are sent to test the target, and their acks make the lane healthy.
	recovering
	// parked: the target is failing, and accepts nothing until a probe succeeds.
	parked
	laneStates
)

// stateNames are released in metrics and in the status. Unlike an open circuit breaker, an "open" lane is healthy.
var stateNames = [laneStates]string{"resolving", "open", "half-open", "parked"}

func (s laneState) String() string { return stateNames[s] }

// notYet is the boot time of an event that has not happened.
const notYet = time.Duration(-1)

// sharedLane is the send state of one target topic, or of one failing partition of it, for all ports. Forwarder.mu protects all
// fields except the atomic ones.
type sharedLane struct {
	name   string // the topic, or topic/partition
	target string
	state  laneState
	since  time.Duration
	usedAt time.Duration
	isDLQ  bool  // the topic is a source's dead-letter topic
	meter  Meter // nil unless the target has a rate limit; it never changes, and needs no lock

	used       int64 // bytes in flight
	inFlight   int
	unanswered unanswered // records in flight, by send time
	waiting    waitQueue

	// epoch counts the lane's outages, and each record remembers the value at which it was sent. The ack of a record from an
	// earlier epoch says nothing about the target's current health.
	epoch atomic.Uint32
	// submitting counts the Send calls that have reserved capacity but not yet handed their records to the producer. Probes wait
	// until it is zero. Otherwise a slow call could finish after the lane has recovered, and its records would overtake earlier
	// ones that must be sent again.
	submitting *atomic.Int32
	trials     int // records in flight that test whether the target has recovered, sent since the last successful probe

	// These fields are used only with Options.Transactional.
	batched        batchedBytes
	txnTrials      int    // records in flight that test the target, including those from before its latest failure
	txnTrialFailed bool   // one of those test records (txnTrials) has failed
	isolations     uint16 // how often a failing partition of the target was moved to its own lane

	health

	// stuckAt is when the lane's topic, a dead-letter topic, last rejected a record permanently.
	stuckAt  time.Duration
	stuckErr *kafkaio.Error
	// lastErr is kept for LaneStatus, even after the target recovers.
	lastErr   *kafkaio.Error
	lastErrAt time.Duration

	// parts holds the separate lanes of the target's failing partitions, and isolated lists those partitions for Port.Apart.
	// Both are nil in a partition's own lane.
	parts    []*sharedLane
	isolated *isolatedSet
	// These fields are set only in the lane of a single failing partition. parent is the lane of the whole target. before counts
	// the Send calls for that target which began before the partition failed and have not reached the producer yet.
	parent    *sharedLane
	partition delay.Part
	before    *atomic.Int32
}

// health is the failure and probe state of a lane. The prober maintains it.
type health struct {
	err         *kafkaio.Error
	failed      int           // consecutive failed attempts to recover, which set the backoff
	nextProbe   time.Duration // when the next probe is due
	probedAt    time.Duration // when the last probe ended
	probing     bool
	probeFailed bool          // the latest error came from a probe, so a successful probe is a sign of recovery
	written     bool          // the target has accepted a write
	quit        chan struct{} // closed when the lane is dropped; nil if no probe goroutine runs
	hurry       wakeup        // wakes the probe goroutine after nextProbe was moved earlier
	refused     refusals
}

func newLane(target string, at time.Duration) *sharedLane {
	return &sharedLane{
		name: target, target: target, state: resolving, since: at, usedAt: at, stuckAt: notYet,
		health: health{nextProbe: at, probedAt: notYet, hurry: make(wakeup, 1), refused: noRefusals()}, submitting: new(atomic.Int32),
	}
}

// noteError keeps an error for LaneStatus. A partition's lane is dropped when it recovers, so the error is
// also kept in the target's lane.
func (l *sharedLane) noteError(err *kafkaio.Error, at time.Duration) {
	for ; l != nil; l = l.parent {
		l.lastErr = err
		l.lastErrAt = at
	}
}

// refusals tracks how long a target has been missing or forbidden.
type refusals struct {
	firstAt   time.Duration  // time of the first missing-or-forbidden error since the last successful write or pause
	lastAt    time.Duration  // time of the latest missing-or-forbidden error
	probeOKAt time.Duration  // when a metadata probe last succeeded; cleared by a missing-or-forbidden error
	reason    *delay.Refusal // the dead-letter reason for the target's records; nil while the forwarder still waits for the target
	diverted  bool           // records were dead-lettered for that reason
}

func noRefusals() refusals { return refusals{firstAt: notYet, probeOKAt: notYet} }

// ongoing reports whether the target has been found missing or forbidden since the last successful write or pause.
func (r *refusals) ongoing() bool { return r.firstAt != notYet }

func (l *sharedLane) sendable() bool {
	if l.state == recovering {
		return l.trials == 0 && l.txnTrials == 0
	}
	return l.state == healthy
}

// parkedAsRefused reports whether the lane is parked, and its target has been found missing, forbidden or invalid.
func (l *sharedLane) parkedAsRefused() bool { return l.state == parked && l.refused.ongoing() }

// givenUp reports whether the forwarder has stopped waiting for the target, and dead-letters its records. It is true only while
// the latest error says that the target is missing, forbidden or invalid. During a cluster outage the records wait instead.
func (l *sharedLane) givenUp() bool {
	if l.state != parked || l.refused.reason == nil {
		return false
	}
	_, refuses := refusalOf(l.err.Class)
	return refuses
}

// trialRecords is the most records that a recovering lane sends to test its target.
const trialRecords = 16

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

// maxIsolated is how many failing target partitions may have their own lanes. It is limited because each needs its own probes. If
// a further partition fails, the forwarder stops sending to that partition's whole topic.
const maxIsolated = 96

// isolatedSet lists the failing partitions of an otherwise healthy target. It is immutable, so a
// pointer comparison shows whether a port has seen the latest version.
type isolatedSet struct{ parts []delay.Part }

// Apart returns the target's isolated partitions: those that are failing while others are healthy. Send their
// records with SendPart, so that they do not delay the healthy partitions. If the list changes, Send accepts nothing
// until Apart is called again.
func (p *Port) Apart(target string) []delay.Part {
	p.seen = nil
	if current := p.f.lanes.isolated.Load(); current != nil {
		p.seen = (*current)[target]
	}
	if p.seen == nil {
		return nil
	}
	return p.seen.parts
}

// SendPart is like Send, for entries that go to one failing partition of a target; see Apart.
func (p *Port) SendPart(target string, part delay.Part, entries []bucket.Entry) int {
	return p.send(entries, func(f *Forwarder, sizes []int64, at time.Duration) reservation {
		f.mu.Lock()
		defer f.mu.Unlock()
		l := f.lane(target, p, at)
		if l == nil {
			f.lanes.waitForLane(p)
			return reservation{}
		}
		own := l.part(part.Index)
		if own == nil {
			own = f.lanes.addSuspect(l, part, at)
		}
		if own == nil {
			return f.reserveFor(l, p, sizes, at)
		}
		own.usedAt = at
		return f.reserveFor(own, p, sizes, at)
	})
}

// addSuspect creates the lane of a partition that the caller of SendPart says is failing, perhaps as a previous process found.
// The lane first sends only a few test records. addSuspect returns nil if the partition cannot be isolated now.
func (t *laneTable) addSuspect(l *sharedLane, part delay.Part, at time.Duration) *sharedLane {
	if l.state != healthy || l.isDLQ {
		return nil
	}
	own := t.addPartition(l, part, at)
	if own != nil {
		own.state = recovering
		t.publishIsolated(l)
	}
	return own
}

// part returns the separate lane of one of the target's partitions, or nil. Only a partition that has failed gets one.
func (l *sharedLane) part(index int32) *sharedLane {
	i := slices.IndexFunc(l.parts, func(own *sharedLane) bool { return own.partition.Index == index })
	if i < 0 {
		return nil
	}
	return l.parts[i]
}

// submitted reports whether every Send call that began before a failure has handed its records to the producer. The failure may be
// that of lane l or of one of the target's partitions. Calls that began later are ignored, because a busy target may always have
// one in progress for its healthy partitions.
func (l *sharedLane) submitted() bool {
	if l.submitting.Load() > 0 {
		return false
	}
	return !slices.ContainsFunc(cmp.Or(l.parent, l).parts, func(own *sharedLane) bool {
		if own.before != nil && own.before.Load() > 0 {
			return true
		}
		return l.parent == nil && own.submitting.Load() > 0
	})
}

// resetSubmitting starts a new count of the Send calls that have not handed their records to the producer yet. It returns the
// old counter, which the calls already in progress still use.
func (l *sharedLane) resetSubmitting() (before *atomic.Int32) {
	before = l.submitting
	l.submitting = new(atomic.Int32)
	return before
}

// isolate returns a separate lane for the failing partition that err names, so that the target's other partitions keep sending. It
// returns nil if:
//   - err is not a transient error of one partition;
//   - no other partition of the target is healthy;
//   - there are too many lanes; or
//   - l is for a dead-letter topic, whose records wait in one queue for all partitions.
func (t *laneTable) isolate(l *sharedLane, err *kafkaio.Error, at time.Duration) *sharedLane {
	if err.Class != kafkaio.Transient || l.isDLQ {
		return nil
	}
	part := err.Part
	own := l.part(part.Index)
	others := int32(0)
	for _, other := range l.parts {
		if other != own && other.state != healthy {
			others++
		}
	}
	if others+1 >= part.Of {
		return nil
	}
	if own == nil {
		return t.addPartition(l, part, at)
	}
	if own.partition.Of != part.Of { // The topic has gained partitions, so this partition now gets other keys.
		own.partition.Of = part.Of // Do not write partition.Index, which probes read without the lock.
		t.publishIsolated(l)
	}
	return own
}

// addPartition creates the lane of one partition of target l. It returns nil if there are too many lanes.
func (t *laneTable) addPartition(l *sharedLane, part delay.Part, at time.Duration) *sharedLane {
	own := newLane(l.target, at)
	own.name = l.target + "/" + strconv.Itoa(int(part.Index)) // cannot collide with a topic name
	own.state = healthy
	own.parent = l
	own.partition = part
	own.meter = l.meter
	l.parts = append(l.parts, own) // Append before t.evict runs: it never drops a lane with partition lanes, so l survives.
	if t.partitions >= maxIsolated || !t.makeRoom() {
		l.parts = l.parts[:len(l.parts)-1]
		return nil
	}
	t.byName[own.name] = own
	t.partitions++
	return own
}

// publishIsolated updates the list of a target's failing partitions, which Port.Apart returns. Port.Send accepts nothing until
// its caller has read the new list. That keeps records for those partitions out of the lane of the whole target.
func (t *laneTable) publishIsolated(parent *sharedLane) {
	var parts []delay.Part
	for _, own := range parent.parts {
		if own.state != healthy {
			parts = append(parts, own.partition)
		}
	}
	all := map[string]*isolatedSet{}
	if current := t.isolated.Load(); current != nil {
		all = maps.Clone(*current)
	}
	delete(all, parent.target)
	parent.isolated = nil
	if len(parts) > 0 {
		parent.isolated = &isolatedSet{parts}
		all[parent.target] = parent.isolated
	}
	if len(all) == 0 {
		t.isolated.Store(nil)
		return
	}
	t.isolated.Store(&all)
}

func (t *laneTable) removePartition(own *sharedLane) {
	parent := own.parent
	parent.parts = slices.DeleteFunc(parent.parts, func(l *sharedLane) bool { return l == own })
	t.partitions--
	t.publishIsolated(parent)
}

// Producers choose the targets, so only a limited number of names become label values.
const (
	maxTargetLabels = 100
	// maxUnprovenLabels is the lower limit for a target that has accepted no record. Invented names thus leave room for real ones.
	maxUnprovenLabels = 20
	// labelKeptFor is how long a name counts against the limits after its last failure.
	labelKeptFor = 24 * time.Hour
	// otherTargets stands for all further targets. No topic can have this name.
	otherTargets = "(other)"
)

var (
	targetFailingDesc = prometheus.NewDesc(namespace+"_target_failing",
		"1 for each failing target whose records wait or are dead-lettered.", []string{"target"}, nil)
	awaitingTargetDesc = prometheus.NewDesc(namespace+"_source_awaiting_target",
		"1 for each source with due records that wait for a failing target.", []string{"topic"}, nil)
)

// failingTargets exports the failing targets, and the sources that wait for them. Forwarder.mu guards labels.
type failingTargets struct {
	f      *Forwarder
	labels map[string]time.Duration // when each target was last exported
}

func newFailingTargets(f *Forwarder) *failingTargets {
	return &failingTargets{f: f, labels: map[string]time.Duration{}}
}

// Describe implements prometheus.Collector.
func (c *failingTargets) Describe(ch chan<- *prometheus.Desc) {
	ch <- targetFailingDesc
	ch <- awaitingTargetDesc
}

// Collect implements prometheus.Collector.
func (c *failingTargets) Collect(ch chan<- prometheus.Metric) {
	targets, sources := c.read()
	for target := range targets {
		ch <- prometheus.MustNewConstMetric(targetFailingDesc, prometheus.GaugeValue, 1, target)
	}
	for source := range sources {
		ch <- prometheus.MustNewConstMetric(awaitingTargetDesc, prometheus.GaugeValue, 1, source)
	}
}

func (c *failingTargets) read() (targets, sources map[string]bool) {
	c.f.mu.Lock()
	defer c.f.mu.Unlock()
	at := c.f.boot()
	maps.DeleteFunc(c.labels, func(_ string, last time.Duration) bool { return at-last >= labelKeptFor })
	targets = map[string]bool{}
	sources = map[string]bool{}
	for _, l := range c.f.lanes.byName {
		if l.isDLQ || c.f.failure(l, at) == "" {
			continue
		}
		targets[c.label(l, at)] = true
		if l.givenUp() { // Its records no longer wait, so it explains no overdue record.
			continue
		}
		for _, w := range l.waiting.waiters {
			if w.port != nil {
				sources[w.port.topic] = true
			}
		}
	}
	return targets, sources
}

func (c *failingTargets) label(l *sharedLane, at time.Duration) string {
	limit := maxUnprovenLabels
	if l.written || l.parent != nil {
		limit = maxTargetLabels
	}
	_, known := c.labels[l.target]
	fits := known || len(c.labels) < limit
	if !fits || !delay.ValidTopic(l.target) {
		return otherTargets
	}
	c.labels[l.target] = at
	return l.target
}
