package targets

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"

	"delay-scheduler/delay"
	"delay-scheduler/internal/testing/testseed"
	"delay-scheduler/scheduler"
	"delay-scheduler/service/cluster/state"
)

// round is a source partition whose tenants take turns of one record. Their records never run out.
type round struct {
	target  string
	pace    scheduler.Pace
	ahead   int // how many turns are planned
	waiting []string
	planned []*turn
	sent    map[string]int
}

type turn struct {
	id    string
	pace  scheduler.TenantPace
	again time.Duration
}

func simulateTenants(t *testing.T, seed uint64, rate string) *simulation {
	s := newSimulation(t, seed, "500/s", true)
	each := limitOf(t, rate)
	each.Topics = []string{"slow/*"}
	s.config.Targets.TenantHeader = "tenant"
	s.config.Targets.Limits = append(s.config.Targets.Limits, each)
	s.produce = 20 * time.Millisecond
	return s
}

func tenantsNamed(prefix string, n int) (ids []string) {
	for i := range n {
		ids = append(ids, prefix+strconv.Itoa(i))
	}
	return ids
}

func (p *process) addRound(target string, ahead int, ids []string) *round {
	r := &round{target: target, pace: p.reporter.Limiter.Pace(target), ahead: ahead, waiting: slices.Clone(ids), sent: map[string]int{}}
	p.s.r.Shuffle(len(ids), func(i, j int) { r.waiting[i], r.waiting[j] = r.waiting[j], r.waiting[i] })
	p.rounds = append(p.rounds, r)
	return r
}

func (r *round) plan(l *Limiter, now time.Duration) {
	for range min(len(r.waiting), r.ahead-len(r.planned)) {
		id := r.waiting[0]
		r.waiting = r.waiting[1:]
		if _, from := l.TenantLimit(r.target, id, now); from > now+time.Second {
			r.waiting = append(r.waiting, id)
			continue
		}
		next := &turn{id: id, pace: l.TenantPace(r.target, id)}
		next.pace.Take(0, 30, now)
		r.planned = append(r.planned, next)
	}
}

func (r *round) serve(p *process) {
	s := p.s
	r.plan(p.reporter.Limiter, s.now)
	targetFull := false
	r.planned = slices.DeleteFunc(r.planned, func(next *turn) bool {
		if targetFull || s.now < next.again {
			return false
		}
		may, _, again := next.pace.Take(1, 30, s.now)
		if may == 0 {
			next.again = again
			return false
		}
		may, _, _ = r.pace.Take(1, flood, s.now)
		next.pace.Sent(may, s.now)
		if may == 0 {
			targetFull = true
			return false
		}
		p.reporter.Limiter.Meter(r.target).Begin(1)
		r.pace.Sent(1, s.now)
		next.pace.Take(0, 0, s.now)
		p.inFlight = append(p.inFlight, batch{s.now + s.upTo(s.produce+1), 1, r.target, next})
		r.sent[next.id]++
		r.waiting = append(r.waiting, next.id)
		return true
	})
	if !targetFull {
		r.pace.Take(0, 0, s.now)
	}
}

// measureTenants runs for a time, and returns how many records each tenant has sent in it.
func (s *simulation) measureTenants(d time.Duration) map[string]int {
	before := len(s.sent)
	s.measure(d)
	sent := map[string]int{}
	for _, b := range s.sent[before:] {
		sent[b.tenant.id] += b.n
	}
	return sent
}

func TestEachTenantGetsItsRate(t *testing.T) {
	for _, c := range []struct {
		rate          string
		members, busy int
	}{{"10/s", 1, 1}, {"10/s", 3, 3}, {"10/s", 3, 1}, {"2/s", 3, 3}, {"10/m", 1, 1}, {"10/m", 3, 3}} {
		t.Run(fmt.Sprint(c), func(t *testing.T) {
			s := simulateTenants(t, 1, c.rate)
			ids := tenantsNamed("t", 20)
			for i := range c.members {
				p := s.start(strconv.Itoa(i))
				if i < c.busy {
					p.addRound("slow", len(ids), ids)
					p.addRound("slow-billing-redelivery", len(ids), ids)
				}
			}
			s.run(warmUp)
			d := 10 * time.Second
			if s.config.Targets.Limits[1].PerSecond() < 1 {
				s.step = 4 * minRetry
				d = 2 * time.Minute
			}
			sent := s.measureTenants(d)
			for _, id := range ids {
				require.GreaterOrEqual(t, float64(sent[id]), 0.85*s.config.Targets.Limits[1].PerSecond()*d.Seconds(), id)
				for _, p := range s.processes {
					for _, r := range p.rounds {
						require.Positive(t, r.sent[id], "%s starves on member %s for %s", id, p.name, r.target)
					}
				}
			}
		})
	}
}

func TestManyTenantsReachTargetsRateWithFewBuckets(t *testing.T) {
	ids := tenantsNamed("t", 10000)
	for _, members := range []int{1, 3} {
		s := simulateTenants(t, 1, "10/s")
		s.step = 2 * minRetry
		for i := range members {
			s.start(strconv.Itoa(i))
		}
		s.run(warmUp)
		for _, p := range s.processes {
			p.addRound("slow", 500/members, ids)
		}
		reports := len(s.log)
		require.GreaterOrEqual(t, s.measure(8*time.Second), 8*425)
		require.LessOrEqual(t, len(s.log)-reports, 8*30)
		for _, p := range s.processes {
			require.Less(t, len(p.reporter.Limiter.buckets), 1700/members)
			p.rounds = nil
		}
		s.run(2 * time.Second)
		for _, p := range s.processes {
			require.Len(t, p.reporter.Limiter.buckets, 1, "only the target's is left")
		}
	}
}

func TestNewTenantSendsSoon(t *testing.T) {
	for members, within := range map[int]time.Duration{1: minRetry, 3: 300 * time.Millisecond} {
		s := simulateTenants(t, 1, "10/s")
		for i := range members {
			s.start(strconv.Itoa(i)).addRound("slow", 5, tenantsNamed("t", 5))
		}
		s.run(warmUp)
		for _, id := range tenantsNamed("new", 10) {
			r := s.processes[0].addRound("slow", 1, []string{id})
			s.run(within)
			require.Positive(t, r.sent[id], "%d members", members)
			s.processes[0].rounds = s.processes[0].rounds[:1]
			s.run(s.upTo(time.Second))
		}
	}
}

func TestTenantsRatesHoldUnderRandomFaults(t *testing.T) {
	seed := testseed.Get(t)
	for i := range uint64(12) {
		rate := []string{"10/s", "1/s", "100/s", "10/m"}[i%4]
		t.Run(fmt.Sprint(seed+i), func(t *testing.T) {
			s := simulateTenants(t, seed+i, rate)
			s.step = 4 * minRetry
			s.produce = 0
			s.topic = i%3 > 0
			s.start("0", 0)
			for range 25 {
				for _, p := range s.processes {
					if p.rounds == nil && p.name != "" {
						p.addRound("slow", 3, tenantsNamed("t", 3))
					}
					for _, l := range p.lanes {
						l.arrivals = 0
					}
				}
				s.run(s.upTo(4 * time.Second))
				s.disturb()
			}
			s.requireCeiling()

			s.latency = s.step
			s.topic = true
			s.start("last").addRound("slow", 3, tenantsNamed("t", 3))
			for _, p := range s.processes {
				p.cannotWrite = false
				p.lanes = nil
			}
			s.dropDead()
			s.run(20 * time.Second)
			perSecond := s.config.Targets.Limits[1].PerSecond()
			d := time.Duration(max(5, 10/perSecond) * float64(time.Second))
			sent := s.measureTenants(d)
			for _, id := range tenantsNamed("t", 3) {
				require.GreaterOrEqual(t, float64(sent[id]), min(0.8*perSecond, 40)*d.Seconds(), "%s after the faults", rate) // A round sends one record a step.
			}
		})
	}
}

// The first member has no claim for the tenant, and its records reach the broker only after the join.
func TestTenantsRateHoldsIfOnlyMemberIsBlockedDuringJoin(t *testing.T) {
	s := simulateTenants(t, 1, "10/s")
	first := s.start("a")
	first.addRound("slow", 1, []string{"acme"})
	s.run(warmUp)
	first.blockedUntil = s.now + 3*time.Second
	s.run(500 * time.Millisecond)
	s.start("b").addRound("slow", 1, []string{"acme"})
	require.Greater(t, s.measure(10*time.Second), 50)
}

func TestSlowTenantRateHoldsAcrossRestart(t *testing.T) {
	s := simulateTenants(t, 1, "1/h")
	s.step = maxRetry
	ids := tenantsNamed("t", 5)
	for _, want := range []int{len(ids), 0, 0} {
		p := s.start("a")
		p.addRound("slow", len(ids), ids)
		require.Equal(t, want, s.measure(2*time.Minute))
		s.kill(p)
		s.compacted = len(s.log) - 1
	}
}

func TestTenantsBeyondTheBucketsWaitAndReportsStayValid(t *testing.T) {
	s := simulateTenants(t, 1, "10/s")
	p := s.start("a")
	s.start("b")
	s.run(warmUp)
	l := p.reporter.Limiter
	ids := tenantsNamed(strings.Repeat("<", 240), maxTenantSlots/6+1)
	for _, id := range ids {
		l.TenantPace("slow", id).Take(0, 1, s.now)
	}
	require.Len(t, l.buckets, len(ids)-1)
	require.Contains(t, p.reporter.Troubles()[0].Detail, "further ones wait")
	reports := len(s.log)
	s.run(reportInterval)
	require.Greater(t, len(s.log)-reports, tenantPages)
	for _, e := range s.log[reports : reports+tenantPages] {
		record := e.Record()
		_, err := state.Parse(&delay.Record{Key: record.Key, Value: record.Value})
		require.NoError(t, err)
		require.Empty(t, e.Report.Limits.Claims, "release 1.1.0 refuses a tenant there")
	}
	late := p.addRound("slow", 1, ids[len(ids)-1:])
	s.run(3 * time.Second)
	require.NotEmpty(t, late.sent)
}

func TestTenantsPauseCoversItsRetries(t *testing.T) {
	s := simulateTenants(t, 1, "10/s")
	l := s.start("a").reporter.Limiter
	s.run(warmUp)
	pauses := &state.TenantPauses{}
	for _, target := range []string{"slow/acme", "mail/acme"} {
		pauses.Apply(state.Entry{Target: target, Pause: &state.Pause{}})
	}
	l.tenantPauses.Store(pauses)
	const retries = "slow-billing-redelivery"
	limit, _ := l.TenantLimit(retries, "acme", s.now)
	require.Equal(t, scheduler.Limit{Paused: true, Rate: 10}, limit)
	for id, want := range map[string]int{"acme": 0, "other": 1} {
		may, _, _ := l.TenantPace(retries, id).Take(1, 1, s.now)
		require.Equal(t, want, may, id)
	}
	require.True(t, l.RestrictsTenants("mail-billing-redelivery"))
	require.False(t, l.RestrictsTenants("sms"))
	require.Nil(t, l.TenantPace("mail", "acme"))
}

func TestMetricsNameNoTenant(t *testing.T) {
	s := simulateTenants(t, 1, "10/s")
	s.config.Targets.Limits[0].Topics = []string{"slow", "slow/gold"}
	registry := prometheus.NewRegistry()
	registry.MustRegister(s.start("a").reporter.Member)
	families, err := registry.Gather()
	require.NoError(t, err)
	require.Contains(t, fmt.Sprint(families), `"slow"`)
	require.NotContains(t, fmt.Sprint(families), "slow/")
}
