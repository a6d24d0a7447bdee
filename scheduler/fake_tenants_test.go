package scheduler

import (
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/delay"
)

// fakeTenants allows each tenant its rate in any second, and counts a record until a second after its outcome. Like a member that
// must ask its group, it allows a lane nothing during claimTime.
type fakeTenants struct {
	mu        sync.Mutex
	rates     map[string]int // by tenant; "*" is for all others
	paused    map[string]bool
	claimTime time.Duration
	taken     map[string]int
	ends      map[string][]time.Duration
	waiting   map[*fakeTenantPace]bool
}

// tenants makes the next scheduler sort records by the header "tenant".
func (w *harness) tenants() *fakeTenants {
	f := &fakeTenants{
		rates: map[string]int{}, paused: map[string]bool{}, claimTime: 30 * time.Millisecond,
		taken: map[string]int{}, ends: map[string][]time.Duration{}, waiting: map[*fakeTenantPace]bool{},
	}
	w.source.TenantHeader = "tenant"
	w.tenantLimiter = f
	return f
}

func (f *fakeTenants) pause(tenant string, paused bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.paused[tenant] = paused
}

func (f *fakeTenants) rate(tenant string) int {
	if n, ok := f.rates[tenant]; ok {
		return n
	}
	return f.rates["*"]
}

func (f *fakeTenants) RestrictsTenants(target string) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return target == "a" && len(f.rates)+len(f.paused) > 0
}

func (f *fakeTenants) TenantLimit(target, tenant string, _ time.Duration) (Limit, time.Duration) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if target != "a" {
		return Limit{}, 0
	}
	return Limit{Paused: f.paused[tenant], Rate: float64(f.rate(tenant))}, 0
}

func (f *fakeTenants) TenantPace(target, tenant string) TenantPace {
	if target != "a" || f.rate(tenant) == 0 {
		return nil
	}
	return &fakeTenantPace{f: f, tenant: tenant, grantedAt: never}
}

type fakeTenantPace struct {
	f         *fakeTenants
	tenant    string
	grantedAt time.Duration
	taken     int
}

func (p *fakeTenantPace) Take(n, waiting int, now time.Duration) (int, Limit, time.Duration) {
	f := p.f
	f.mu.Lock()
	defer f.mu.Unlock()
	p.grantedAt = min(p.grantedAt, now+f.claimTime)
	f.ends[p.tenant] = slices.DeleteFunc(f.ends[p.tenant], func(end time.Duration) bool { return end < now })
	if now >= p.grantedAt {
		p.taken = min(n, f.rate(p.tenant)-f.taken[p.tenant]-len(f.ends[p.tenant]))
	}
	f.taken[p.tenant] += p.taken
	f.waiting[p] = true
	if waiting == p.taken {
		delete(f.waiting, p)
	}
	return p.taken, Limit{Rate: float64(f.rate(p.tenant))}, max(now+20*time.Millisecond, p.grantedAt)
}

func (p *fakeTenantPace) Sent(n int, _ time.Duration) {
	p.f.mu.Lock()
	defer p.f.mu.Unlock()
	p.f.taken[p.tenant] -= p.taken - n
	p.taken = 0
}

func (p *fakeTenantPace) Done(n int, _ bool, now time.Duration) {
	p.f.mu.Lock()
	defer p.f.mu.Unlock()
	p.f.taken[p.tenant] -= n
	p.f.ends[p.tenant] = append(p.f.ends[p.tenant], slices.Repeat([]time.Duration{now + time.Second}, n)...)
}

func (*fakeTenantPace) Weigh(float64) {}

// addFor appends n records of a tenant for the target a, with the tenant as their key. It returns the first offset.
func (f *fakeTopic) addFor(tenant string, n, size int, wait time.Duration) (first int64) {
	first = f.logEnd()
	for range n {
		f.putEdited(time.Now().UnixMilli(), func(r *delay.Record) {
			r.Key = []byte(tenant)
			r.Value = make([]byte, size)
			r.Headers = append(delayHeaders("a", wait), header("tenant", tenant))
		})
	}
	return first
}

func tenantOf(s sent) string { return string(s.message.Header("tenant")) }

// sentByTenant returns the deliveries to the target a.
func (w *harness) sentByTenant() map[string][]sent {
	all := map[string][]sent{}
	for _, s := range w.out.all() {
		if s.target == "a" {
			all[tenantOf(s)] = append(all[tenantOf(s)], s)
		}
	}
	return all
}

// requireRatesKept checks that no tenant got more than its rate in any second.
func (w *harness) requireRatesKept(f *fakeTenants) {
	w.t.Helper()
	for tenant, all := range w.sentByTenant() {
		slices.SortFunc(all, func(a, b sent) int { return a.at.Compare(b.at) })
		for n, i := f.rate(tenant), 0; n > 0 && tenant != "" && i+n < len(all); i++ {
			require.GreaterOrEqual(w.t, all[i+n].at.Sub(all[i].at), time.Second, "%s exceeded %d/s", tenant, n)
		}
	}
}

// requireNoTenantsLeft checks that tenants without records cost nothing, here or in their limiter.
func (w *harness) requireNoTenantsLeft(f *fakeTenants) {
	w.t.Helper()
	w.nothingLeft()
	require.Empty(w.t, w.s.TenantBacklogs(1))
	require.Zero(w.t, w.s.parts.Budget.Used())
	f.mu.Lock()
	defer f.mu.Unlock()
	require.Empty(w.t, f.waiting)
	maps.DeleteFunc(f.taken, func(_ string, n int) bool { return n == 0 })
	require.Empty(w.t, f.taken)
}
