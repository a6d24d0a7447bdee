package scheduler

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/bucket"
	"delay-scheduler/delay"
	"delay-scheduler/retry"
)

// crowd is a number of records that are written together, and that a consumer treats alike.
type crowd struct {
	n       int
	snoozed bool // they are written as snoozes
	count   int  // their retry-count
	// answers has a letter for each delivery: f fails, and s snoozes for a second. Any further delivery succeeds.
	answers string
	lag     time.Duration // from a delivery to its answer
	bare    bool          // the consumer does not copy retry-excused
}

// crowds runs a retry source with a circuit breaker, and plays the consumer of the topic a.
type crowds struct {
	*provider

	all   []crowd
	calls map[int]int // deliveries, by the index of the crowd; guarded by fakeOut's lock
}

func withCrowds(t *testing.T, f func(t *testing.T, c *crowds)) {
	t.Helper()
	withProvider(t, func(t *testing.T, w *harness, p *provider) {
		c := &crowds{provider: p, calls: map[int]int{}}
		w.out.arrive = c.answer
		p.addBreaker()
		w.start()
		w.after(time.Second)
		f(t, c)
	})
}

// add writes the records of a crowd, due in a second, and returns its index.
func (c *crowds) add(of crowd) int {
	index := len(c.all)
	c.w.out.set(func() { c.all = append(c.all, of) })
	for range of.n {
		c.w.topic.put(header("crowd", strconv.Itoa(index)), header("answers", of.answers), header("original-topic", "a"),
			header("retry-count", strconv.Itoa(of.count)), header("retry-snooze", strconv.FormatBool(of.snoozed)), header("delay-ms", "1000"))
	}
	return index
}

func (c *crowds) answer(target string, e bucket.Entry) {
	hs := e.Message.Forward(c.w.rules, delay.Origin{Due: e.Due}, target, nil).Headers
	index, _ := strconv.Atoi(string(delay.Find(hs, "crowd")))
	c.calls[index]++
	of := c.all[index]
	answers := string(delay.Find(hs, "answers"))
	if answers == "" {
		return
	}
	hs = slices.DeleteFunc(hs, func(h delay.Header) bool {
		return string(h.Key) == "answers" || of.bare && string(h.Key) == delay.HeaderRetryExcused
	})
	hs = append(hs, header("answers", answers[1:]))
	if answers[0] == 's' {
		hs = append(hs, header("retry-snooze", "true"), header("delay-ms", "1000"))
	} else {
		hs = append(hs, header("delay-ms", "36000000")) // after the end of the test
	}
	afterFunc(of.lag, func() { c.w.topic.put(hs...) })
}

func (c *crowds) delivered(index int) (n int) {
	c.w.out.set(func() { n = c.calls[index] })
	return n
}

func (c *crowds) open() bool {
	return len(c.w.source.Guard.(*retry.Breaker).Outages(c.w.clock.boot())) > 0
}

func (c *crowds) opensWithin(d time.Duration) bool {
	for range d / time.Second {
		c.w.after(time.Second)
		if c.open() {
			return true
		}
	}
	return false
}

// trip opens the breaker with just enough failures, since any further ones would count against its first trials.
func (c *crowds) trip() {
	c.add(crowd{n: 10, count: 1, answers: "f", lag: time.Second})
	require.True(c.w.t, c.opensWithin(5*time.Second))
	c.w.after(time.Second)
}

// opensBeside reports whether the breaker opens if so many of 100 retries fail again after lag, among other records.
func opensBeside(t *testing.T, failing int, lag time.Duration, others ...crowd) (opens bool) {
	t.Helper()
	withCrowds(t, func(_ *testing.T, c *crowds) {
		for _, other := range others {
			c.add(other)
		}
		c.add(crowd{n: failing, count: 1, answers: "f", lag: lag})
		c.add(crowd{n: 100 - failing, count: 1})
		opens = c.opensWithin(time.Minute)
	})
	return opens
}

func TestSnoozesNeitherOpenCircuitBreakerNorKeepItClosed(t *testing.T) {
	slow(t)
	for name, other := range map[string]crowd{
		"snoozed again without retry-excused": {snoozed: true, answers: "s", bare: true},
		"snoozed again after a failure":       {snoozed: true, count: 1, answers: "s"},
		"the same without retry-excused":      {snoozed: true, count: 1, answers: "s", bare: true},
		"snoozes succeed":                     {snoozed: true, count: 1},
		"snoozes fail for the first time":     {snoozed: true, answers: "f"},
		"snoozes fail again":                  {snoozed: true, count: 1, answers: "f"},
		"retries are snoozed":                 {count: 1, answers: "ss"},
	} {
		t.Run(name, func(t *testing.T) {
			other.n = 1000
			other.lag = 10 * time.Second
			require.False(t, opensBeside(t, 20, 11*time.Second, other), "a fifth fails")
			require.True(t, opensBeside(t, 100, time.Second, other), "all fail")
		})
	}
}

func TestRandomSnoozesDoNotChangeWhetherCircuitBreakerOpens(t *testing.T) {
	slow(t)
	for seed := range uint64(30) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			r := rand.New(rand.NewPCG(seed, 0))
			lag := func() time.Duration { return time.Duration(100+r.IntN(20_000)) * time.Millisecond }
			var others []crowd
			for range 1 + r.IntN(3) {
				other := crowd{n: r.IntN(400), snoozed: true, count: r.IntN(3), lag: lag()}
				other.answers = "sss"[r.IntN(4):] + "f"[r.IntN(2):]
				if other.count > 0 && r.IntN(2) == 0 { // retries that are snoozed
					other.snoozed = false
					other.answers = "s" + other.answers
				}
				others = append(others, other)
			}
			failing := r.IntN(31) + 70*r.IntN(2)
			after := lag()
			require.Equal(t, failing > 50, opensBeside(t, failing, after))
			require.Equal(t, failing > 50, opensBeside(t, failing, after, others...), "%d fail after %s beside %+v", failing, after, others)
		})
	}
}

func TestSnoozesAreNoTrialsOfOpenCircuitBreaker(t *testing.T) {
	for _, answers := range []string{"", "s", "f"} {
		for count := range 2 {
			t.Run(fmt.Sprintf("count %d answers %q", count, answers), func(t *testing.T) {
				for _, recovered := range []bool{false, true} {
					withCrowds(t, func(t *testing.T, c *crowds) {
						c.trip()
						snoozes := c.add(crowd{n: 50, snoozed: true, count: count, answers: answers, lag: time.Second, bare: count == 0})
						retries := c.add(crowd{n: 50, count: 1, answers: map[bool]string{false: "f"}[recovered], lag: time.Second})
						c.w.after(50 * time.Second)
						require.Equal(t, 50, c.delivered(snoozes))
						require.Equal(t, 5, c.delivered(retries))
						c.w.after(20 * time.Second)
						require.Equal(t, !recovered, c.open())
					})
				}
			})
		}
	}
}

func TestRetriesSnoozedAfterCircuitBreakerOpensAddNoTrials(t *testing.T) {
	withCrowds(t, func(t *testing.T, c *crowds) {
		c.add(crowd{n: 10, count: 1, answers: "s", lag: 20 * time.Second})
		c.trip()
		retries := c.add(crowd{n: 50, count: 1, answers: "f", lag: time.Second})
		c.w.after(50 * time.Second)
		require.Equal(t, 5, c.delivered(retries))
	})
}

func TestSnoozesAloneDoNotKeepCircuitBreakerOpen(t *testing.T) {
	for _, snoozed := range []bool{false, true} {
		withCrowds(t, func(t *testing.T, c *crowds) {
			c.trip()
			for minute := range 11 {
				require.True(t, minute > 9 || c.open(), minute)
				index := c.add(crowd{n: 10, snoozed: snoozed, count: 1, answers: "s", lag: time.Second})
				c.w.after(time.Minute)
				require.Equal(t, 20, c.delivered(index))
			}
			require.False(t, c.open())
		})
	}
}

func TestFailedSnoozesDoNotOpenCircuitBreakerOfNextOwner(t *testing.T) {
	for _, snoozed := range []bool{false, true} {
		withCrowds(t, func(t *testing.T, c *crowds) {
			c.trip()
			c.add(crowd{n: 5, snoozed: snoozed, count: 1, answers: "f", lag: time.Second})
			c.w.after(10 * time.Second)
			c.w.crash()
			c.addBreaker()
			c.w.start()
			require.Equal(t, !snoozed, c.opensWithin(10*time.Second))
		})
	}
}
