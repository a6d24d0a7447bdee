package targets

import (
	"math"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/config"
	"delay-scheduler/scheduler"
	"delay-scheduler/service/cluster/state"
)

// limiter returns the Limiter of a group's only member, which has been running for a while at time 0.
func limiter(rate int) *Limiter {
	l := newLimiter(&config.Targets{Limits: []config.TargetLimit{{Topics: []string{"slow*"}, Rate: rate}}}, alone{})
	l.pauses.Store(&state.Pauses{})
	l.observe(-warmUp)
	return l
}

func TestRateLimitWindowAllowsNearlyButNeverOverConfiguredRate(t *testing.T) {
	require.Equal(t, window{500, time.Second}, windowOf(limitOf(t, "500/s")))
	require.Equal(t, window{1, 2 * time.Second}, windowOf(limitOf(t, "30/m")))
	for _, per := range []time.Duration{time.Second, 7 * time.Second, time.Minute, time.Hour, 24 * time.Hour} {
		for n := 1; n < 1e9; n += 1 + n/500 {
			limit := config.TargetLimit{Rate: n, Per: per}
			w := windowOf(limit)
			windows := int((per + w.length - 1) / w.length)
			if windows*w.n > n || w.rate(w.n) < 0.979*limit.PerSecond() || w.length < grantTime || w.n > 1 && w.length >= longWindow {
				require.Failf(t, "bad window", "%v: %+v", limit, w)
			}
		}
	}
}

func TestRecordCountsAgainstRateLimitForOneWindowAfterAck(t *testing.T) {
	l, now := limiter(1), time.Duration(0)
	l.boot = func() time.Duration { return now }
	p, m := l.Pace("slow"), l.Meter("slow")
	send := func(at time.Duration) int {
		now = at
		may, _, _ := p.Take(1, 1, now)
		m.Begin(may)
		p.Sent(may, now)
		return may
	}
	require.Equal(t, 1, send(0))
	l.dropIdle(time.Minute)
	require.Zero(t, send(time.Minute))
	m.End(1, true)
	require.Zero(t, send(61*time.Second))
	require.Equal(t, 1, send(61*time.Second+time.Millisecond))
	now = 70 * time.Second
	m.End(1, false)
	require.Equal(t, 1, send(now), "a record that was never produced does not count")
}

func TestUnackedRecordsCountAgainstRateLimit(t *testing.T) {
	l := limiter(2)
	take := func(now time.Duration) int { may, _ := l.Take("slow", 1, now); return may }
	require.Equal(t, []int{1, 1, 0}, []int{take(0), take(time.Second), take(time.Minute)})
	l.settle(time.Minute)
	require.Equal(t, []int{0, 1, 1}, []int{take(61 * time.Second), take(62 * time.Second), take(62*time.Second + 500*time.Millisecond)})
}

func TestLimiterAllowsNoSendsUntilPausesAreLoaded(t *testing.T) {
	l := newLimiter(&config.Targets{}, nil)
	take := func(target string) []any { may, limit := l.Take(target, 5, 0); return []any{may, limit} }
	require.Equal(t, []any{0, scheduler.Limit{}}, take("b"))
	require.False(t, l.Paused("a"))
	l.pauses.Store(&state.Pauses{"a": {}})
	require.Equal(t, []bool{true, false}, []bool{l.Paused("a"), l.Paused("b")})
	require.Equal(t, []any{0, scheduler.Limit{Paused: true}}, take("a"))
	require.Equal(t, []any{5, scheduler.Limit{}}, take("b"))
}

func TestUnusedRateLimitTokensAreRefunded(t *testing.T) {
	l := limiter(100)
	first, _ := l.Take("slow", 100, 0)
	require.Equal(t, 11, first)
	l.GiveBack("slow", 4)
	again, _ := l.Take("slow", 100, 0)
	require.Equal(t, 4, again)
}

func TestUnlimitedTargetNeedsNoLockOrAllocation(t *testing.T) {
	l := limiter(100)
	l.mu.Lock()
	defer l.mu.Unlock()
	require.Zero(t, testing.AllocsPerRun(100, func() { l.Take("fast", 1, 0); l.GiveBack("fast", 1); l.Pace("fast") }))
	require.Nil(t, l.Meter("fast"))
}

func TestLimiterKeepsABoundedNumberOfTokenBuckets(t *testing.T) {
	l := limiter(100)
	for i := range 3 * maxBuckets {
		l.Take("slow"+strconv.Itoa(i), 1, 0)
	}
	require.Len(t, l.buckets, maxBuckets)
	l.settle(0)
	may, _ := l.Take("slow-late", math.MaxInt32, time.Second)
	require.Equal(t, 11, may, "further targets are still limited, and still served")
	l.settle(time.Second)
	require.False(t, l.dropIdle(2*idleAfter))
}
