package scheduler

import (
	"cmp"
	"slices"
	"time"

	"delay-scheduler/scheduler/internal/admission"
	"delay-scheduler/scheduler/internal/pendingstore"
)

// TenantBacklogs returns the n largest backlogs of tenants, largest first. The counts are about a second old. They leave out the
// records that are not sorted by tenant, because their target is paused or has so far taken all that was due.
func (s *Scheduler) TenantBacklogs(n int) []TenantBacklog {
	var all []TenantBacklog
	s.tenants.Each(func(target, name string, waiting int) {
		b := TenantBacklog{Target: target, Tenant: name, Waiting: waiting}
		if at, _ := slices.BinarySearchFunc(all, b, largestFirst); at < n {
			all = slices.Insert(all[:min(len(all), n-1)], at, b)
		}
	})
	return all
}

func largestFirst(a, b TenantBacklog) int {
	return cmp.Or(cmp.Compare(b.Waiting, a.Waiting), cmp.Compare(a.Target, b.Target), cmp.Compare(a.Tenant, b.Tenant))
}

// tenantLimits adapts a TenantLimiter, which may be nil, to pendingstore.TenantLimits.
type tenantLimits struct {
	limiter TenantLimiter
	targets *limits
	clock   *Clock
}

// config returns nil without a header.
func (t tenantLimits) config(header string, shared *pendingstore.SharedTenants) *pendingstore.TenantConfig {
	if header == "" {
		return nil
	}
	return &pendingstore.TenantConfig{Header: header, Limits: t, Shared: shared}
}

func (t tenantLimits) KnowsPauses() bool { return t.targets.knowsPauses() }

func (t tenantLimits) RestrictsTenants(target string) bool {
	return t.limiter != nil && t.limiter.RestrictsTenants(target)
}

func (t tenantLimits) Of(target, tenant string) (paused bool, rate float64, from time.Duration) {
	if t.limiter == nil || tenant == "" {
		return false, 0, 0
	}
	limit, from := t.limiter.TenantLimit(target, tenant, t.clock.Boot())
	return limit.Paused, limit.Rate, from
}

// rateOf returns the rate limit of a tenant's lane, or nil.
func (t tenantLimits) rateOf(l *pendingstore.Lane, tenant string) pendingstore.TenantRate {
	if t.limiter == nil || tenant == "" {
		return nil
	}
	pace := t.limiter.TenantPace(l.Target, tenant)
	if pace == nil {
		return nil
	}
	return &tenantRate{pacedLane: pacedLane{pace: pace, lane: l, clock: t.clock}, tenant: pace}
}

// tenantRate adapts a TenantPace to pendingstore.TenantRate.
type tenantRate struct {
	pacedLane

	tenant   TenantPace
	inFlight int
}

func (r *tenantRate) Take(n int) int {
	may, _, _ := r.pacedLane.Take("", n, 0)
	if now := r.clock.Boot(); may < n && r.again <= now {
		r.again = now + admission.Tick
	}
	return may
}

func (r *tenantRate) Sent(n int) {
	r.inFlight += n
	r.pacedLane.Sent(n)
}

// Settle cannot tell the lane's expired records from the others, so while it has any in flight, the others count for longer.
func (r *tenantRate) Settle() {
	if n := r.inFlight - r.lane.InFlight(); n > 0 {
		r.inFlight -= n
		r.tenant.Done(n, true, r.clock.Boot())
	}
}
