package targets

import (
	"cmp"
	"time"

	"delay-scheduler/scheduler"
	"delay-scheduler/service/cluster/state"
)

const (
	// maxTenantSlots bounds the tenants that have a bucket. Further ones wait.
	maxTenantSlots = tenantPages * state.MaxClaims
	// demandTime is how long a tenant keeps its claim without asking. It covers the time from a request in advance to the turn, and
	// the time between the turns of a tenant that uses its whole rate.
	demandTime = 1500 * time.Millisecond
	// batchTime is the shortest time between two reports that tenants cause.
	batchTime = reportInterval / 2
)

// demand is what a tenant wants to send. Its bucket keeps it, because the senders come and go with their turns.
type demand struct {
	wanted   int           // the records that wait, up to the limit
	until    time.Duration // when wanted is forgotten
	unserved bool          // the last request got no record
	slots    int           // see slotsOf
}

// Tenants returns the limiter of tenants, or nil if targets.tenant_header is not set.
func (m *Member) Tenants() scheduler.TenantLimiter {
	if m.config.Targets.TenantHeader == "" {
		return nil
	}
	return m.Limiter
}

// RestrictsTenants implements scheduler.TenantLimiter.
func (l *Limiter) RestrictsTenants(target string) bool {
	business := l.business(target)
	return l.tenantPauses.Load().Count(business) > 0 || l.targets.LimitsTenantsOf(target, business)
}

// TenantLimit implements scheduler.TenantLimiter.
func (l *Limiter) TenantLimit(target, id string, now time.Duration) (limit scheduler.Limit, from time.Duration) {
	limit.Paused = l.tenantPauses.Load().Paused(l.business(target), id)
	name, lim := l.limitOf(target, id)
	if lim == nil {
		return limit, 0
	}
	limit.Rate = lim.rate(lim.n)
	l.mu.Lock()
	defer l.mu.Unlock()
	if at := l.opensAt(name, lim, now); at > now {
		from = at
	}
	return limit, from
}

// opensAt returns when the records that were sent leave room for a tenant's next one. It may be in the past.
func (l *Limiter) opensAt(name string, lim *limit, now time.Duration) time.Duration {
	at := longAgo
	if lim.n == 1 {
		_, _, at = l.held(name, lim, now)
	}
	b := l.buckets[name]
	if b == nil {
		return at
	}
	allowance := l.allowance(b, now)
	if allowance == 0 { // The tenant must ask, to get a share.
		allowance = lim.n
	}
	if b.taken >= allowance {
		return max(at, now+maxRetry)
	}
	refilled := b.filled + time.Duration((1-b.tokens)/b.refillRate(allowance)*float64(time.Second)) + time.Microsecond
	if b.tokens >= 1 {
		refilled = longAgo
	}
	return max(at, b.inherited, refilled, b.sends.downTo(allowance-1-b.taken))
}

// tenantBucket returns a tenant's bucket, and creates it if needed. It returns nil if there is no room.
func (l *Limiter) tenantBucket(name string, lim *limit, now time.Duration) *bucket {
	if b := l.buckets[name]; b != nil {
		return b
	}
	slots := slotsOf(name)
	page := -1
	if l.tenantSlots+slots <= maxTenantSlots {
		page = l.pages.add(slots)
	}
	if page < 0 {
		l.tenantRefused = now
		return nil
	}
	l.tenantSlots += slots
	b := newBucket(lim, now)
	b.page = page
	b.tenant = &demand{until: longAgo, slots: slots}
	l.buckets[name] = b
	return b
}

// refusesTenants reports whether a tenant has recently found no room for its bucket.
func (l *Limiter) refusesTenants() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.boot()-l.tenantRefused <= idleAfter
}

// isAlone reports whether no other process may have tenants' records in a short window. One claim then covers all tenants.
func (l *Limiter) isAlone(now time.Duration) bool {
	for _, p := range l.peers {
		if p.Seat != "" && now <= p.sending+startWait+time.Millisecond {
			return false
		}
	}
	return len(l.seats.names) == 1 && l.seats.own == 0 && l.targets.LimitsTenants()
}

// grantWhole grants the claim of a member that is alone. It leaves out long windows, of which a successor must know each record.
func (l *Limiter) grantWhole(now time.Duration) {
	alone := l.alone && l.isAlone(now)
	for i := range l.limits {
		lim := &l.limits[i]
		lim.whole = alone && !lim.needsReports() && now >= lim.raiseAt && l.capacity(lim, now) == lim.n
	}
}

// tenantPace implements scheduler.TenantPace.
type tenantPace struct {
	pace
	id     string
	ticket int64 // the bucket's ticket before the last Take

	keepUntil time.Duration // until when the sender keeps a turn that it could not use; 0 if it has none
}

// TenantPace implements scheduler.TenantLimiter.
func (l *Limiter) TenantPace(target, id string) scheduler.TenantPace {
	if name, lim := l.limitOf(target, id); lim != nil {
		return &tenantPace{pace: pace{limiter: l, target: target, name: name, limit: lim}, id: id}
	}
	return nil
}

// Take implements scheduler.Pace.
func (p *tenantPace) Take(n, waiting int, now time.Duration) (may int, limit scheduler.Limit, again time.Duration) {
	l := p.limiter
	limit.Rate = p.limit.rate(p.limit.n)
	limit.Paused = l.tenantPauses.Load().Paused(l.business(p.target), p.id)
	waiting = max(waiting, n)
	if waiting == 0 || limit.Paused {
		p.leave()
		return 0, limit, 0
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	b := l.tenantBucket(p.name, p.limit, now)
	if b == nil {
		return 0, limit, now + reportInterval
	}
	p.use(b)
	p.ticket = b.ticket
	wanted := max(waiting, b.waiting(now)) // Other partitions may have more.
	if n > 0 {
		may, _, again = l.take(b, &p.pace, n, waiting, now)
		again = max(again, l.opensAt(p.name, p.limit, now))
		p.asked = again // The sender keeps its place in the queue while a slow rate makes it wait.
	} else if !b.announced && l.allowance(b, now) == 0 { // The sender stays out of the queue, or others would wait for its turn.
		b.announced = l.signalFor(b, now)
	}
	b.asked = now
	b.tenant.wanted = min(wanted-may, p.limit.n)
	b.tenant.until = max(b.tenant.until, now+demandTime)
	b.tenant.unserved = may == 0
	return may, limit, again
}

// Sent implements scheduler.Pace. Records that were allowed and not sent have only waited for their target, so they keep their claim.
func (p *tenantPace) Sent(n int, now time.Duration) {
	p.limiter.mu.Lock()
	defer p.limiter.mu.Unlock()
	b := p.bucket
	b.tenant.wanted = min(b.tenant.wanted+p.taken-n, p.limit.n)
	b.giveBack(&p.pace, p.taken-n, now)
	p.taken = 0
	if n == 0 {
		b.ticket = p.ticket
		// Under a slow rate the next turn is far away. But a sender whose target fails must not cost the others much.
		p.keepUntil = cmp.Or(p.keepUntil, now+min(p.limit.length/time.Duration(10*p.limit.n), laneTimeout))
	}
	if n == 0 && now < p.keepUntil {
		b.queue.putFirst(&p.pace, now)
	} else {
		p.keepUntil = 0
	}
}

// Done implements scheduler.TenantPace.
func (p *tenantPace) Done(n int, produced bool, now time.Duration) {
	l := p.limiter
	l.mu.Lock()
	defer l.mu.Unlock()
	b := l.buckets[p.name] // A bucket stays while it has records in flight.
	if b == nil || n == 0 {
		return
	}
	b.taken -= n
	if produced {
		b.sends.add(n, p.limit.end(now))
	}
}
