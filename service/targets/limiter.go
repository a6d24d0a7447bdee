package targets

import (
	"crypto/rand"
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"delay-scheduler/config"
	"delay-scheduler/delay"
	"delay-scheduler/internal/base/boottime"
	"delay-scheduler/internal/base/wait"
	"delay-scheduler/internal/tenant"
	"delay-scheduler/scheduler"
	"delay-scheduler/service/cluster/state"
)

const (
	// idleAfter is how long a target's bucket may go unused before it is deleted. It stays while its records count
	// against the limit.
	idleAfter = 5 * time.Second
	// maxBuckets is the most targets that get their own token bucket. It bounds memory, because producers can name any number of
	// targets. Further targets share one bucket for each rate limit, for which a report has no room to request a share.
	maxBuckets = targetPages * state.MaxClaims
	// longAgo is a time before all others. It is far enough from the minimum that arithmetic on it does not overflow.
	longAgo = time.Duration(math.MinInt64 / 4)
)

// Limiter enforces pauses and rate limits, and implements scheduler.Limiter and scheduler.TenantLimiter. It lets no record
// through until the paused targets have been loaded.
type Limiter struct {
	targets *config.Targets
	group   Group
	wall    func() time.Time
	boot    func() time.Duration
	process string // a random id, new at each start, that identifies this process's reports
	pauses  atomic.Pointer[state.Pauses]
	behind  atomic.Bool   // the member has joined its group, and may not have read the latest pauses
	wake    chan struct{} // signalled when this member has something new to report to the group
	resumed chan struct{} // signalled when a standby begins to report again

	// tenantPauses is stored before pauses, so it is known whenever those are.
	tenantPauses atomic.Pointer[state.TenantPauses]
	business     func(target string) string // see setup.Sources.BusinessOf

	mu       sync.Mutex         // guards what follows
	limits   []limit            // one for each entry of targets.limits
	buckets  map[string]*bucket // by topic, or by TOPIC/TENANT
	overflow []*bucket          // one shared bucket for each limit, for targets beyond maxBuckets
	pages    pageSizes
	seats    seats

	targetSlots   int           // the slots of targets' buckets on the pages
	tenantSlots   int           // those of tenants' buckets
	tenantRefused time.Duration // when a tenant last found no room for its bucket
	batchUntil    time.Duration // no tenant wakes the reporter before this time
	alone         bool          // the last report had state.Limits.Alone

	peers   map[string]*peer         // the last report of each other process, by process id
	silent  []int                    // the indexes in seats.names of the owners with no recent rate-limit report
	relayed map[string]time.Duration // by target without a limit here: until when a stopped process's record counts against its limit
	offset  int64                    // the state topic offset of the last report read

	senders        map[string]sender // by member
	silentFormer   []int             // the indexes in seats.names of the senders that have neither partitions nor a recent report
	reportedOwners int               // see state.Limits.Owners
	owesReports    bool              // the others may keep a part free for this member until it reports as a standby
	reportUntil    time.Duration     // until when this member reports even as a standby
	quiet          bool              // this member writes no reports, because it is a standby

	sequence   int64         // the sequence number of this process's last report with share requests
	unread     time.Duration // when this process began to write a report that it has not read back yet; longAgo if there is none
	readBack   time.Duration // when this process began to write the last report that it has read back
	lentUntil  time.Duration // until when other members may use this member's equal part of each rate limit
	paged      bool          // this process's last report had several pages
	fallback   bool          // this member cannot write its reports
	unreported bool          // this member cannot write to the existing state topic, so after a restart it would not know what it had sent
}

func newLimiter(targets *config.Targets, group Group) *Limiter {
	l := &Limiter{
		targets: targets, group: group, wall: time.Now, boot: boottime.Now, process: rand.Text(), wake: make(chan struct{}, 1),
		limits: make([]limit, len(targets.Limits)), buckets: map[string]*bucket{}, seats: seats{own: -1},
		peers: map[string]*peer{}, relayed: map[string]time.Duration{},
		unread: longAgo, readBack: longAgo, lentUntil: longAgo,
		senders: map[string]sender{}, reportUntil: longAgo, resumed: make(chan struct{}, 1),
		business: func(target string) string { return target }, tenantRefused: longAgo, batchUntil: longAgo,
	}
	for i := range l.limits {
		l.limits[i] = limit{window: windowOf(targets.Limits[i]), index: i, raiseAt: longAgo, sharedAt: longAgo}
		l.overflow = append(l.overflow, newBucket(&l.limits[i], longAgo))
	}
	return l
}

// MostLimited returns how many rate-limited targets can be active in a process at once.
func MostLimited(targets *config.Targets) (n int) {
	for _, limit := range targets.Limits {
		for _, pattern := range limit.TargetPatterns() {
			if !delay.ValidTopic(pattern) {
				return maxBuckets
			}
			n++
		}
	}
	return min(n, maxBuckets)
}

// Paused implements scheduler.Limiter.
func (l *Limiter) Paused(target string) (paused bool) {
	if pauses := l.pauses.Load(); pauses != nil {
		_, paused = pauses.Of(target)
	}
	return paused
}

// KnowsPauses reports whether the member has read the latest pauses since it joined its group.
func (l *Limiter) KnowsPauses() bool { return !l.behind.Load() && l.pauses.Load() != nil }

// stopped reports whether nothing may be sent to a target, whatever its rate limit.
func (l *Limiter) stopped(target string) (scheduler.Limit, bool) {
	behind := l.behind.Load() // Read l.behind before l.pauses, because l.behind is cleared only after the latest pauses are stored.
	pauses := l.pauses.Load()
	if pauses == nil || behind {
		// It is not known yet which targets are paused, so allow no records. Do not report this target as paused: the
		// partition would wait longer before asking again, and would allow its commits a larger format (offset.DS2AllLanes).
		return scheduler.Limit{}, true
	}
	_, paused := pauses.Of(target)
	return scheduler.Limit{Paused: paused}, paused
}

// Take implements scheduler.Limiter. The allowed records count as in flight until settle is called. When the rate limit is
// divided among senders, all callers of Take count as one sender. Take needs no lock for a target without a limit.
func (l *Limiter) Take(target string, n int, now time.Duration) (int, scheduler.Limit) {
	if limit, stopped := l.stopped(target); stopped {
		return 0, limit
	}
	name, lim := l.limitOf(target, "")
	if lim == nil {
		return n, scheduler.Limit{}
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	b := l.bucket(name, lim, now)
	l.addAlias(b, name, target)
	may, limit, _ := l.take(b, &b.direct, n, n, now)
	return may, limit
}

// settle tells the Limiter that none of the records that Take has allowed is still in flight.
func (l *Limiter) settle(now time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, b := range l.buckets {
		b.settle(now)
	}
	for _, b := range l.overflow {
		b.settle(now)
	}
}

// GiveBack implements scheduler.Limiter. It refunds only records that Take has allowed since the last call of settle.
func (l *Limiter) GiveBack(target string, n int) {
	name, lim := l.limitOf(target, "")
	if lim == nil {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	b := l.buckets[name]
	if b == nil {
		b = l.overflow[lim.index]
	}
	b.giveBack(&b.direct, n, b.asked)
}

// limitOf returns the limit of a target, or of its tenant id unless that is empty, and the name of the bucket that counts the
// records. lim is nil if there is no limit.
func (l *Limiter) limitOf(target, id string) (name string, lim *limit) {
	topic, i := l.targets.LimitOf(target, l.business(target), id)
	if i < 0 {
		return "", nil
	}
	return tenant.Join(topic, id), &l.limits[i]
}

// bucket returns a target's token bucket, and creates it if needed. A new target instead gets the one bucket that its rate limit
// keeps for surplus targets, if there are already maxBuckets or while that shared bucket has records in flight.
func (l *Limiter) bucket(target string, lim *limit, now time.Duration) *bucket {
	b := l.buckets[target]
	if b != nil {
		return b
	}
	shared := l.overflow[lim.index]
	if l.targetSlots >= maxBuckets || shared.taken > 0 {
		return shared
	}
	b = newBucket(lim, now)
	b.page = l.pages.add(1)
	l.targetSlots++
	b.sends = shared.sends // Copy the shared bucket's recent sends: some may have gone to this target.
	l.buckets[target] = b
	b.sends.entries = slices.Clone(b.sends.entries)
	return b
}

func (l *Limiter) take(b *bucket, p *pace, n, waiting int, now time.Duration) (int, scheduler.Limit, time.Duration) {
	l.observe(now)
	allowance := l.allowance(b, now)
	may, again := b.take(p, n, waiting, allowance, l.maxInFlight(b.limit), now)
	if allowance == 0 && !b.announced {
		b.announced = l.signalFor(b, now)
	}
	return may, scheduler.Limit{Rate: b.limit.rate(max(allowance, 1))}, again // A rate of 0 would mean no limit.
}

func (l *Limiter) signal() { wait.Signal(l.wake) }

// signalFor wakes the reporter for a bucket, and reports whether it has. Tenants come and go by the hundred each second, so they
// wait for each other's report.
func (l *Limiter) signalFor(b *bucket, now time.Duration) bool {
	if b.tenant != nil && now < l.batchUntil {
		return false
	}
	l.signal()
	return true
}

// dropIdle deletes the buckets of idle targets, and the senders that have stopped waiting. active says whether any buckets are left.
func (l *Limiter) dropIdle(now time.Duration) (active bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.limits) == 0 {
		return false
	}
	l.observe(now)
	for target, b := range l.buckets {
		b.queue.scan(now)
		if !b.idle(now) {
			continue
		}
		delete(l.buckets, target)
		if b.tenant == nil {
			l.pages[b.page] -= 1 + len(b.aliases)
			l.targetSlots -= 1 + len(b.aliases)
		} else {
			l.pages[b.page] -= b.tenant.slots
			l.tenantSlots -= b.tenant.slots
		}
	}
	return len(l.buckets) > 0
}

// setFallback notes whether this member is unable to write its reports, and whether it knows that the state topic exists.
func (l *Limiter) setFallback(fallback, exists bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.fallback = fallback
	l.unreported = fallback && exists
	if fallback {
		l.unread = longAgo
	}
}

// awaitingReports returns the sorted targets to which nothing is sent because this member cannot write its reports
// to the state topic.
func (l *Limiter) awaitingReports() (targets []string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for target, b := range l.buckets {
		waits := len(b.queue.lanes) > 0 || b.tenant != nil && b.tenant.wanted > 0
		if l.unreported && b.limit.needsReports() && waits {
			targets = append(targets, tenant.Mask(true).Joined(target))
		}
	}
	slices.Sort(targets)
	return slices.Compact(targets)
}

// overflowing returns the patterns of the rate limits with targets that have recently found no bucket of their own.
func (l *Limiter) overflowing() (patterns []string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for i, b := range l.overflow {
		if l.boot()-b.asked <= idleAfter {
			patterns = append(patterns, l.targets.Limits[i].TargetPatterns()...)
		}
	}
	return patterns
}

// shares returns, for each entry of targets.limits, the total rate at which this process may send to the entry's active targets.
// fallback is true if a limit is in use and this member cannot write to the state topic.
func (l *Limiter) shares(now time.Duration) (rates []float64, fallback bool) {
	rates = make([]float64, len(l.limits))
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, b := range l.buckets {
		lim := b.limit
		i := lim.index
		switch {
		case b.tenant != nil, now-b.asked > grantTime:
		case l.usesSlots(lim, now):
			rates[i] += lim.rate(lim.n) / float64(len(l.seats.names))
		default:
			rates[i] += lim.rate(l.allowance(b, now))
		}
	}
	return rates, l.fallback && len(l.buckets) > 0
}
