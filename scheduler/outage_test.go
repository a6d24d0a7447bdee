package scheduler

import (
	"maps"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/bucket"
	"delay-scheduler/delay"
	"delay-scheduler/retry"
)

// provider simulates a payment provider that the consumer of the topic pay calls for each record. It may be down.
// Records of the topic mail do not need it, and each fails once.
type provider struct {
	w       *harness
	answers time.Duration // how long it takes to fail
	made    int64         // number of payments made
	down    bool          // guarded by the same lock as the tally; see arrive
	tally   tally
}

// tally counts the outcomes of the payments.
type tally struct {
	paid     map[string]int
	calls    []time.Time // times of the retries' calls
	dead     int
	attempts int // most attempts of any payment
}

func (p *provider) setDown(down bool) { p.w.out.set(func() { p.down = down }) }

func (p *provider) snapshot() (b tally) {
	p.w.out.set(func() {
		b = p.tally
		b.paid, b.calls = maps.Clone(b.paid), slices.Clone(b.calls)
	})
	return b
}

// withProvider makes the topic a retry source with the default policy. It first advances the clock, because synctest
// starts in the year 2000, whose epoch milliseconds are a digit too short for the protocol.
func withProvider(t *testing.T, f func(t *testing.T, w *harness, p *provider)) {
	t.Helper()
	withHarness(t, func(t *testing.T, w *harness) {
		w.after(3 * 365 * 24 * time.Hour)
		policy, err := retry.New(retry.Policy{Initial: time.Second, Multiplier: 2, MaxInterval: 5 * time.Minute, Jitter: 1, MaxAttempts: 5})
		require.NoError(t, err)
		w.rules.Retry = true
		w.policy = policy
		p := &provider{w: w, answers: 200 * time.Millisecond, tally: tally{paid: map[string]int{}}}
		w.out.arrive = p.arrive
		f(t, w, p)
	})
}

// addBreaker gives the source a new circuit breaker, as after a restart.
func (p *provider) addBreaker() {
	g, err := retry.NewBreaker(retry.Rules{Share: 0.5, Samples: 10, Window: time.Minute})
	require.NoError(p.w.t, err)
	p.w.source.Guard, p.w.source.CatchUp = g, 30*time.Minute
}

// arrive simulates the consumer: a retry that fails goes back to the retry topic with all its headers. It is called
// under fakeOut's lock.
func (p *provider) arrive(target string, e bucket.Entry) {
	switch target {
	case "dlq":
		p.tally.dead++
		return
	case "mail":
		return
	}
	p.tally.calls = append(p.tally.calls, p.w.clock.wall())
	p.tally.attempts = max(p.tally.attempts, int(e.Message.Attempt()))
	out := e.Message.Forward(p.w.rules, delay.Origin{Topic: "a-delay", Offset: e.Offset, Due: e.Due}, target, nil)
	if !p.down {
		p.tally.paid[string(out.Headers[0].Value)]++
		return
	}
	afterFunc(p.answers, func() { p.w.topic.put(out.Headers...) })
}

// pay generates traffic for d: two payments a second, which fail while the provider is down, and one mail a second,
// which fails once.
func (p *provider) pay(d time.Duration) {
	for i := range int(d / (500 * time.Millisecond)) {
		if p.down {
			p.made++
			p.w.topic.put(header("original-offset", strconv.FormatInt(p.made, 10)), header("original-topic", "pay"),
				header("retry-count", "1"), header("first-failure-time", strconv.FormatInt(time.Now().UnixMilli(), 10)))
		}
		if i%2 == 0 {
			p.w.topic.put(header("original-topic", "mail"), header("retry-count", "1"))
		}
		p.w.after(500 * time.Millisecond)
	}
}

// settled checks that every payment was made exactly once, and that the mails were unaffected.
func (p *provider) settled() {
	t := p.w.t
	t.Helper()
	p.w.after(10 * time.Second)
	require.Zero(t, p.snapshot().dead, "dead letters")
	require.Len(t, p.snapshot().paid, int(p.made))
	for id, n := range p.snapshot().paid {
		require.Equal(t, 1, n, "payment %s", id)
	}
	p.w.noneEarly()
	for _, s := range p.w.out.all() {
		if s.target == "mail" {
			require.Equal(t, s.due, s.at.UnixMilli(), "a record for another target is late")
		}
	}
	o, _, _ := p.w.group.committed()
	require.EqualValues(t, p.w.topic.end, o)
	require.Zero(t, p.w.s.parts.Budget.Used())
}

// requireEvenRate checks that no second since the given time had many more sends than the mean of the seconds with any.
func (p *provider) requireEvenRate(since time.Time) {
	t := p.w.t
	t.Helper()
	seconds := map[int64]int{}
	n := 0
	for _, at := range p.snapshot().calls {
		if at.After(since) {
			seconds[at.Unix()]++
			n++
		}
	}
	require.Greater(t, n, 1000)
	mean, most := n/len(seconds), slices.Max(slices.Collect(maps.Values(seconds)))
	t.Logf("%d retries in %d seconds, %d a second, at most %d", n, len(seconds), mean, most)
	require.LessOrEqual(t, most, 3*mean/2+5)
}

func TestCircuitBreakerKeepsRetriesBackThroughLongOutage(t *testing.T) {
	slow(t)
	withProvider(t, func(t *testing.T, w *harness, p *provider) {
		p.addBreaker()
		w.start()
		p.pay(time.Minute)
		p.setDown(true)
		p.pay(time.Hour)
		t.Logf("%d payments fail within an hour, and %d retries are made", p.made, len(p.snapshot().calls))
		require.Less(t, len(p.snapshot().calls), 500, "the provider is hammered")
		require.Greater(t, w.status().KeptBack["pay"], 7000)
		require.NotContains(t, w.status().KeptBack, "mail")
		p.setDown(false)
		up := time.Now()
		p.pay(time.Hour)
		p.settled()
		p.requireEvenRate(up)
		require.Empty(t, w.status().KeptBack)
	})
}

func TestRestartsDuringOutageCauseNoRetryBurstOrDeadLetters(t *testing.T) {
	slow(t)
	withProvider(t, func(t *testing.T, w *harness, p *provider) {
		p.addBreaker()
		w.start()
		p.setDown(true)
		for range 4 {
			p.pay(15 * time.Minute)
			w.crash()
			p.addBreaker()
			w.start()
		}
		t.Logf("%d payments fail within an hour with four restarts, and %d retries are made", p.made, len(p.snapshot().calls))
		require.Less(t, len(p.snapshot().calls), 500, "the provider is hammered")
		p.pay(time.Minute)
		p.setDown(false)
		up := time.Now()
		p.pay(time.Hour)
		require.Zero(t, p.snapshot().dead)
		require.Len(t, p.snapshot().paid, int(p.made))
		p.requireEvenRate(up)
	})
}

func TestLongOutageWithLowTrafficDeadLettersNothing(t *testing.T) {
	slow(t)
	withProvider(t, func(t *testing.T, w *harness, p *provider) {
		p.addBreaker()
		w.start()
		p.setDown(true)
		p.pay(2 * time.Second) // four payments
		for range 24 {
			w.after(20 * time.Minute)
			w.crash()
			p.addBreaker()
			w.start()
		}
		t.Logf("%d payments, %d retries in eight hours", p.made, len(p.snapshot().calls))
		p.setDown(false)
		w.after(20 * time.Minute)
		require.Zero(t, p.snapshot().dead)
		require.Len(t, p.snapshot().paid, int(p.made))
	})
}

func TestOutageBacklogKeepsFewPayloadsInMemory(t *testing.T) {
	slow(t)
	withProvider(t, func(t *testing.T, w *harness, p *provider) {
		w.limit = small
		p.addBreaker()
		w.start()
		p.setDown(true)
		p.pay(10 * time.Minute)
		require.LessOrEqual(t, w.s.parts.Budget.Used(), w.limit)
		require.Greater(t, w.status().KeptBack["pay"], 1000)
		p.setDown(false)
		up := time.Now()
		p.pay(20 * time.Minute)
		p.settled()
		p.requireEvenRate(up)
	})
}

func TestOutageExhaustsRetriesWithoutCircuitBreaker(t *testing.T) {
	slow(t)
	withProvider(t, func(t *testing.T, w *harness, p *provider) {
		w.start()
		p.setDown(true)
		p.pay(10 * time.Minute)
		p.setDown(false)
		p.pay(10 * time.Minute)
		require.Equal(t, 5, p.snapshot().attempts)
		require.EqualValues(t, p.made, p.snapshot().dead+len(p.snapshot().paid))
		require.Greater(t, p.snapshot().dead, 1000)
		require.Greater(t, len(p.snapshot().calls), 5000)
		for i := range w.topic.records {
			for _, h := range w.topic.records[i].Headers {
				require.NotEqual(t, delay.HeaderRetryExcused, string(h.Key))
			}
		}
	})
}
