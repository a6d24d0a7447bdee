package scheduler

import (
	"fmt"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/delay"
	"delay-scheduler/internal/tenant"
)

// withTenants runs a test in both delivery modes, with little memory and the given limit for the target a.
func withTenants(t *testing.T, rate float64, f func(t *testing.T, w *harness, tenants *fakeTenants)) {
	t.Helper()
	for _, exactlyOnce := range []bool{false, true} {
		withHarness(t, func(t *testing.T, w *harness) {
			w.exactlyOnce = exactlyOnce
			w.source.DueOrder = true
			w.limit = 2 << 20
			w.out.ack = 5 * time.Millisecond
			w.topic.recall.wait = 10 * time.Millisecond
			w.limits().set("a", Limit{Rate: rate})
			defer w.after(time.Second) // A refetch may be under way.
			defer w.crash()
			f(t, w, w.tenants())
		})
	}
}

func (w *harness) lateOf(offset int64) time.Duration {
	w.t.Helper()
	late, ok := w.lateness()[offset]
	require.True(w.t, ok, "offset %d was not sent", offset)
	return time.Duration(late) * time.Millisecond
}

func TestCampaignDelaysNoOtherTenant(t *testing.T) {
	slow(t)
	withTenants(t, 500, func(t *testing.T, w *harness, tenants *fakeTenants) {
		w.start()
		w.topic.addFor("campaign", 10_000, 300, 10*time.Second)
		first := w.topic.logEnd()
		for i := range 120 {
			w.topic.addFor(strconv.Itoa(i), 1, 300, 12*time.Second)
		}
		w.after(14 * time.Second)
		for at := first; at < w.topic.logEnd(); at++ {
			require.Less(t, w.lateOf(at), time.Second)
		}
		backlogs := w.s.TenantBacklogs(1)
		require.Equal(t, "campaign", backlogs[0].Tenant)
		require.InDelta(t, 8200, backlogs[0].Waiting, 700)
		st := w.status()
		require.InDelta(t, 8200, st.Limited["a"], 500)
		require.Zero(t, st.Overdue)
		require.InDelta(t, 8200, w.forecast().Targets[0].Waiting, 500)

		w.after(20 * time.Second)
		w.once(10_120)
		w.requireAscending(w.out.all(), tenantOf)
		w.requireNoTenantsLeft(tenants)
	})
}

func TestNewcomerPassesThousandBusyTenants(t *testing.T) {
	slow(t)
	withTenants(t, 100, func(t *testing.T, w *harness, _ *fakeTenants) {
		w.start()
		for i := range 5000 {
			w.topic.addFor(strconv.Itoa(i%1000), 1, 300, time.Second)
		}
		newcomer := w.topic.addFor("new", 1, 300, 11*time.Second)
		w.after(13 * time.Second)
		require.Less(t, w.lateOf(newcomer), 1500*time.Millisecond)
		require.Greater(t, len(w.offsets()), 1050)

		w.after(25 * time.Second)
		sent := w.sentByTenant()
		for i := range 1000 {
			require.NotEmpty(t, sent[strconv.Itoa(i)], i)
		}
	})
}

func TestNewcomersGetAtMostHalfOfTheTurns(t *testing.T) {
	withTenants(t, 100, func(t *testing.T, w *harness, _ *fakeTenants) {
		w.start()
		w.topic.addFor("campaign", 3000, 10, time.Second)
		for i := range 2000 {
			w.topic.addFor(strconv.Itoa(i), 1, 10, 2*time.Second)
		}
		w.after(2 * time.Second)
		before := len(w.offsets())
		w.after(10 * time.Second)
		require.InDelta(t, 500, len(w.sentByTenant()["campaign"])-before, 50)
		require.InDelta(t, 1000, len(w.offsets())-before, 50)
	})
}

func TestBusyTenantsGetEqualTurnsWhateverTheirBacklogs(t *testing.T) {
	withTenants(t, 300, func(t *testing.T, w *harness, _ *fakeTenants) {
		w.start() // Its first commit is due with the burst, whose first turn waits for it.
		w.topic.addFor("large", 8000, 100, time.Second)
		w.topic.addFor("small", 1200, 100, time.Second)
		for range 1200 {
			w.topic.add("a", time.Second)
		}
		w.after(11 * time.Second)
		for _, name := range []string{"large", "small", ""} {
			require.InDelta(t, 1000, len(w.sentByTenant()[name]), 100, name)
		}
	})
}

func TestTenantsKeepTheirRatesAndLeaveTheRestToOthers(t *testing.T) {
	slow(t)
	withTenants(t, 500, func(t *testing.T, w *harness, tenants *fakeTenants) {
		tenants.rates = map[string]int{"gold": 100, "*": 10}
		w.limit = 4 << 20
		w.start()
		for range 200 {
			for i := range 20 {
				w.topic.addFor(strconv.Itoa(i), 1, 300, time.Second)
			}
			w.topic.addFor("gold", 10, 300, time.Second)
			for range 15 {
				w.topic.add("a", time.Second)
			}
		}
		w.after(11 * time.Second)
		w.requireRatesKept(tenants)
		sent := w.sentByTenant()
		for i := range 20 {
			require.GreaterOrEqual(t, len(sent[strconv.Itoa(i)]), 85)
		}
		require.GreaterOrEqual(t, len(sent["gold"]), 850)
		require.Greater(t, len(w.offsets()), 4500)
	})
}

func TestTenantsRateCountsRecordUntilItsAcknowledgement(t *testing.T) {
	withHarness(t, func(t *testing.T, w *harness) {
		w.tenants().rates["*"] = 10
		w.out.ack = 3 * time.Second
		w.start()
		w.topic.addFor("acme", 100, 10, 0)
		w.after(3900 * time.Millisecond)
		require.Len(t, w.offsets(), 10)
	})
}

func TestTenantsWhoseRatesOtherMembersUseDelayNobody(t *testing.T) {
	withTenants(t, 0, func(t *testing.T, w *harness, tenants *fakeTenants) {
		tenants.rates = map[string]int{"*": 1}
		tenants.claimTime = time.Hour
		w.start()
		for i := range 2000 {
			w.topic.addFor(strconv.Itoa(i), 1, 10, 0)
		}
		w.after(10 * time.Second)
		tenants.mu.Lock()
		tenants.claimTime = 0
		tenants.mu.Unlock()
		newcomer := w.topic.addFor("new", 1, 10, 0)
		w.after(time.Second)
		require.Contains(t, w.offsets(), newcomer)
	})
}

func TestPausedTenantKeepsItsDueTimesAndDelaysNobody(t *testing.T) {
	withTenants(t, 0, func(t *testing.T, w *harness, tenants *fakeTenants) {
		tenants.pause("acme", true)
		w.start()
		w.topic.addFor("acme", 10_000, 300, time.Second)
		nextMonth := w.topic.addFor("acme", 1, 300, 30*24*time.Hour)
		other := w.topic.addFor("other", 1, 300, 5*time.Second)
		w.after(10 * time.Second)
		require.Equal(t, []int64{other}, w.offsets())
		require.Less(t, w.lateOf(other), 200*time.Millisecond)

		w.restart(false)
		w.after(10 * time.Second)
		require.Equal(t, []int64{other}, w.offsets())
		require.Equal(t, []TenantBacklog{{Target: "a", Tenant: "acme", Waiting: 10_000}}, w.s.TenantBacklogs(5))
		st := w.status()
		require.Equal(t, map[string]int{"a": 10_000}, st.Limited)
		require.Zero(t, st.Overdue)
		require.Empty(t, w.s.Troubles())

		tenants.pause("acme", false)
		w.after(10 * time.Second)
		require.Len(t, w.offsets(), 10_001)
		require.NotContains(t, w.offsets(), nextMonth)
		w.requireAscending(w.out.all(), tenantOf)
	})
}

// unsureLimiter learns of the pauses late.
type unsureLimiter struct {
	*fakeLimiter

	knows atomic.Bool
}

func (l *unsureLimiter) KnowsPauses() bool { return l.knows.Load() }

func TestNothingIsSentBeforeThePausesOfTenantsAreKnown(t *testing.T) {
	withHarness(t, func(t *testing.T, w *harness) {
		tenants := w.tenants()
		limiter := &unsureLimiter{fakeLimiter: w.limits()}
		w.limiter = limiter
		w.topic.addFor("acme", 1, 10, 0)
		other := w.topic.addFor("other", 1, 10, 0)
		w.start()
		w.after(2100 * time.Millisecond)
		tenants.pause("acme", true)
		limiter.knows.Store(true)
		w.after(100 * time.Millisecond)
		require.Equal(t, []int64{other}, w.offsets())
	})
}

func TestOverlongTenantsStayApart(t *testing.T) {
	withHarness(t, func(t *testing.T, w *harness) {
		long := strings.Repeat("x", 5000)
		w.tenants().pause(tenant.Name([]byte(long+"1")), true)
		w.start()
		w.topic.addFor(long+"1", 1, 10, 0)
		other := w.topic.addFor(long+"2", 1, 10, 0)
		w.after(time.Second)
		require.Equal(t, []int64{other}, w.offsets())
	})
}

func TestTenantsTakeTurnsAtSlowTargetWithoutLimit(t *testing.T) {
	withHarness(t, func(t *testing.T, w *harness) {
		w.tenants()
		w.out.ack = 1500 * time.Millisecond
		w.out.capacity = 100
		w.start()
		w.topic.addFor("campaign", 20_000, 10, 0)
		newcomer := w.topic.addFor("new", 1, 10, 5*time.Second)
		w.after(10 * time.Second)
		require.Less(t, w.lateOf(newcomer), 2*time.Second)
	})
}

func TestTenantsOfFailingTargetAreOverdue(t *testing.T) {
	withTenants(t, 0, func(t *testing.T, w *harness, tenants *fakeTenants) {
		tenants.rates["*"] = 10
		tenants.pause("paused", true)
		w.out.refuse["a"] = true
		w.start()
		w.topic.addFor("acme", 30, 10, 0)
		w.topic.addFor("paused", 5, 10, 0)
		w.after(5 * time.Second)
		st := w.status()
		require.Equal(t, 30, st.Overdue)
		require.Equal(t, map[string]int{"a": 5}, st.Limited)
	})
}

func TestCancelsFreeTheTenantsThatWait(t *testing.T) {
	withTenants(t, 0, func(t *testing.T, w *harness, tenants *fakeTenants) {
		w.start()
		for i := range 1000 {
			name := strconv.Itoa(i)
			tenants.pause(name, true)
			w.topic.put(append(delayHeaders("a", 0), header("tenant", name), header("delay-name", name))...)
		}
		w.after(2 * time.Second)
		require.Len(t, w.s.TenantBacklogs(2000), 1000)
		for i := range 1000 {
			w.topic.cancel(strconv.Itoa(i))
		}
		w.after(3 * time.Second)
		require.Empty(t, w.offsets())
		w.requireNoTenantsLeft(tenants)
	})
}

func TestMoreTenantsThanFitInMemoryWaitUnsorted(t *testing.T) {
	slow(t)
	withTenants(t, 2000, func(t *testing.T, w *harness, tenants *fakeTenants) {
		w.start()
		const n = 30_000
		for i := range n {
			w.topic.addFor(fmt.Sprint("tenant-", i), 1, 10, 5*time.Second)
		}
		for range 300 {
			w.after(100 * time.Millisecond)
			require.Less(t, w.s.parts.Budget.Used(), w.limit*9/8)
			require.False(t, w.degraded(degradedBudget))
		}
		w.after(2 * time.Minute)
		w.once(n)
		w.requireNoTenantsLeft(tenants)
	})
}

func TestTenantOfFailingPartitionStaysPaused(t *testing.T) {
	withTenants(t, 0, func(t *testing.T, w *harness, tenants *fakeTenants) {
		w.isolate(delay.Part{Index: 0, Of: 1})
		w.start()
		w.topic.addFor("acme", 3, 10, 0)
		w.after(time.Second)
		tenants.pause("acme", true)
		w.isolate()
		w.topic.addFor("acme", 3, 10, 0)
		w.after(3 * time.Second)
		require.Empty(t, w.offsets())
		tenants.pause("acme", false)
		w.after(3 * time.Second)
		require.Equal(t, []int64{0, 1, 2, 3, 4, 5}, w.offsets())
	})
}
