package targets

import (
	"maps"
	"sync"
	"sync/atomic"
	"time"

	"delay-scheduler/config"
	"delay-scheduler/internal/base/wait"
	"delay-scheduler/internal/targets/state"
	"delay-scheduler/scheduler"
)

const (
	reportInterval = 200 * time.Millisecond
	// reportLife is how long a member's report of its sending rates stays valid, and so how long a
	// dead member keeps its share of a rate limit. It outlasts a few slow writes.
	reportLife = 1500 * time.Millisecond
	// idleAfter is how long a full token bucket may go unused before it is deleted.
	idleAfter = 5 * time.Second
	// maxBuckets is the most targets that get their own token bucket. It bounds memory, since
	// producers choose the target names. Further targets share one bucket for each rate limit.
	maxBuckets = state.MaxDemands
	// maxReports limits the members whose reports are kept. It is far above any group's size.
	maxReports = 256
)

// Limiter enforces pauses and rate limits, and implements scheduler.Limiter. It lets no record through
// until the paused targets have been loaded.
type Limiter struct {
	targets *config.Targets
	members func() int // returns the size of the group; 0: unknown
	pauses  atomic.Pointer[state.Pauses]
	behind  atomic.Bool   // the member has joined its group, and may not have read the latest pauses
	wake    chan struct{} // signalled when this member has something new to report to the group

	mu       sync.Mutex // guards what follows
	buckets  map[string]*bucket
	overflow []bucket // one shared bucket for each limit, for targets beyond maxBuckets
	self     string   // the member id in this process's reports
	reports  map[string]received
	version  uint64 // incremented whenever l.reports changes
	reported time.Duration
	scratch  []float64
}

type received struct {
	demand map[string]float64
	at     time.Duration
}

func newLimiter(targets *config.Targets, members func() int) *Limiter {
	l := &Limiter{
		targets: targets, members: members, wake: make(chan struct{}, 1), version: 1,
		buckets: map[string]*bucket{}, overflow: make([]bucket, len(targets.Limits)), reports: map[string]received{},
	}
	for i := range l.overflow {
		l.overflow[i].limit = i
	}
	return l
}

var _ scheduler.Pauser = (*Limiter)(nil)

// Paused implements scheduler.Pauser.
func (l *Limiter) Paused(target string) (paused bool) {
	if pauses := l.pauses.Load(); pauses != nil {
		_, paused = pauses.Of(target)
	}
	return paused
}

// Take implements scheduler.Limiter. It takes no lock for a target without a limit.
func (l *Limiter) Take(target string, n int, now time.Duration) (int, scheduler.Limit) {
	behind := l.behind.Load() // Load this first: it is cleared after the pauses are stored.
	pauses := l.pauses.Load()
	if pauses == nil || behind {
		// It is not known yet which targets are paused, so allow no records. Do not report this target as paused: the
		// partition would wait longer before asking again, and would switch its commit metadata to a newer format (ds2).
		return 0, scheduler.Limit{}
	}
	if _, paused := pauses.Of(target); paused {
		return 0, scheduler.Limit{Paused: true}
	}
	limit := l.targets.LimitFor(target)
	if limit < 0 {
		return n, scheduler.Limit{}
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	b := l.buckets[target]
	switch {
	case b != nil:
		l.update(b, target, now)
	case len(l.buckets) < maxBuckets:
		b = &bucket{limit: limit, filled: now}
		l.update(b, target, now)
		b.tokens, l.buckets[target] = b.capacity(), b
		l.signal()
	default:
		b = &l.overflow[limit]
		l.update(b, "", now)
	}
	if b.share == 0 { // The group's size is not known yet. Return the configured rate, because 0 would mean no limit.
		b.denied, b.taken = true, now
		return 0, scheduler.Limit{Rate: l.targets.Limits[limit].PerSecond()}
	}
	return b.take(n, now), scheduler.Limit{Rate: b.share}
}

// GiveBack implements scheduler.Limiter.
func (l *Limiter) GiveBack(target string, n int) {
	limit := l.targets.LimitFor(target)
	if limit < 0 {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	b := l.buckets[target]
	if b == nil {
		b = &l.overflow[limit]
	}
	b.giveBack(n)
}

func (l *Limiter) signal() { wait.Signal(l.wake) }

// update recomputes this member's share of a target's rate limit from the sending rates that the
// members report. It skips the work if no report has arrived and the last computation is recent.
func (l *Limiter) update(b *bucket, target string, now time.Duration) {
	if b.version == l.version && b.share > 0 && now-b.computed < reportInterval {
		return
	}
	b.refill(now)
	b.share, b.version, b.computed = l.share(target, l.targets.Limits[b.limit].PerSecond(), now), l.version, now
}

// share returns this member's share of a target's rate limit, computed from the sending rates that members
// report. Even its own rate is taken from the state topic, so that all members compute from the same data.
func (l *Limiter) share(target string, rate float64, now time.Duration) float64 {
	others, own, reported := l.scratch[:0], 0.0, false
	for member, r := range l.reports {
		switch demand, ok := r.demand[target]; {
		case !ok || now-r.at > reportLife:
		case member == l.self:
			own, reported = demand, true
		default:
			others = append(others, demand)
		}
	}
	l.scratch = others
	fair := fairShare(rate, others)
	switch members := l.members(); {
	case reported && own == state.Backlog:
		return fair
	case reported:
		return min(fair, max(headroom*own, rate/float64(len(others)+1)))
	case members > 0:
		return min(fair, rate/float64(members))
	}
	return 0
}

func (l *Limiter) receive(r *state.Report, now time.Duration) {
	if len(l.targets.Limits) == 0 {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	maps.DeleteFunc(l.reports, func(member string, old received) bool { return member == r.Member || now-old.at > reportLife })
	if len(r.Demand) > 0 && len(l.reports) < maxReports {
		l.reports[r.Member] = received{r.Demand, now}
	}
	l.version++
}

// demand returns this member's sending rate for each limited target since the last call, and deletes the
// buckets of idle targets. active says whether any buckets are left.
func (l *Limiter) demand(self string, now time.Duration) (demand map[string]float64, active bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	// Cap the time since the last report. Averaging over a long idle time would understate the current sending rate.
	interval := min(max(now-l.reported, reportInterval), 2*reportInterval)
	l.self, l.reported = self, now
	demand = map[string]float64{}
	for target, b := range l.buckets {
		l.update(b, target, now)
		if d := b.demand(interval, now); d != 0 {
			demand[target] = d
		} else if now-b.taken > idleAfter && b.tokens >= b.capacity() {
			delete(l.buckets, target)
		}
	}
	return demand, len(l.buckets) > 0
}

// shares returns one rate for each configured rate limit: what this process may send to all active targets under that limit.
func (l *Limiter) shares(now time.Duration) []float64 {
	sums := make([]float64, len(l.targets.Limits))
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, b := range l.buckets {
		if now-b.taken < reportLife {
			sums[b.limit] += b.share
		}
	}
	return sums
}
