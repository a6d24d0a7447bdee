package scheduler

import (
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/bucket"
	"delay-scheduler/delay"
	"delay-scheduler/retry"
)

// snooze appends a snooze by a consumer that copies the delivered headers.
func (w *harness) snooze(attempt int, wait time.Duration, more ...delay.Header) int64 {
	return w.topic.put(append(more, header("original-topic", "a"), header("retry-attempt", strconv.Itoa(attempt)),
		header("retry-snooze", "true"), header("delay-ms", strconv.FormatInt(wait.Milliseconds(), 10)))...)
}

func TestSnoozeIsNoFailureToMetricsOrStatus(t *testing.T) {
	withHarness(t, func(t *testing.T, w *harness) {
		w.retrying(3, time.Hour)
		w.start()
		w.fail(2, time.Minute)
		w.snooze(0, time.Hour)
		w.snooze(1, time.Hour, header("first-failure-time", strconv.FormatInt(time.Now().Add(-9*time.Hour).UnixMilli(), 10)))
		w.after(5 * time.Second)
		require.Equal(t, map[string]float64{"a": 2}, w.metric("snoozes_total", "business"))
		require.Equal(t, map[string]float64{"1": 0, "2": 1, "3": 0, "more": 0}, w.metric("retries_total", "attempt"))
		require.InDelta(t, 65, w.metric("oldest_retry_seconds", "topic")["a-delay"], 1)
		require.Equal(t, "Timeout2", w.status().LastError)
		require.Empty(t, w.s.RecentRetries())
	})
}

func TestSnoozeKeepsTheLimitsOfItsSource(t *testing.T) {
	withHarness(t, func(t *testing.T, w *harness) {
		w.retrying(3, time.Second)
		w.policy = &retry.Policy{Steps: []time.Duration{time.Second}, MaxAttempts: 3, MaxAge: time.Hour}
		w.rules.HasDelay = true
		w.rules.Delay = time.Second
		w.start()
		at := func(d time.Duration) string { return strconv.FormatInt(time.Now().Add(d).UnixMilli(), 10) }
		sent := []int64{w.snooze(0, 2*time.Hour, header("original-timestamp", at(-9*time.Hour))), w.snooze(3, 2*time.Hour)}
		dead := []int64{
			w.snooze(4, time.Minute), w.snooze(0, 91*24*time.Hour),
			w.snooze(1, time.Minute, header("first-failure-time", at(-2*time.Hour))),
			w.snooze(0, time.Hour, header("delay-expires-at", at(time.Minute))),
		}
		w.after(2*time.Hour - time.Second)
		require.Empty(t, w.sentTo("a"))
		w.after(2 * time.Second)
		require.ElementsMatch(t, sent, w.sentTo("a"))
		require.ElementsMatch(t, dead, w.sentTo("dlq"))
	})
}

func TestEvictedSnoozesAreDeliveredWithAttemptZero(t *testing.T) {
	withHarness(t, func(t *testing.T, w *harness) {
		w.retrying(3, time.Second)
		w.limit = 1 << 20
		attempts := map[string]int{}
		w.out.arrive = func(target string, e bucket.Entry) {
			attempts[string(delay.Find(e.Message.Forward(w.rules, delay.Origin{}, target, nil).Headers, "retry-attempt"))]++
		}
		for range 400 {
			w.snooze(0, time.Hour, header("ballast", string(make([]byte, 8<<10))))
		}
		w.start()
		w.after(time.Hour + time.Minute)
		require.Positive(t, w.valueOf(w.s.metrics.refetched))
		w.out.set(func() { require.Equal(t, map[string]int{"0": 400}, attempts) })
	})
}

func TestSnoozedTrialsNeitherCloseNorStallCircuitBreaker(t *testing.T) {
	withProvider(t, func(t *testing.T, w *harness, p *provider) {
		p.addBreaker()
		guard := w.source.Guard.(*retry.Breaker)
		snoozed := 0
		w.out.arrive = func(target string, e bucket.Entry) {
			hs := e.Message.Forward(w.rules, delay.Origin{}, target, nil).Headers
			if delay.Find(hs, "night") != nil {
				snoozed++
				hs = slices.Concat(hs, []delay.Header{header("retry-snooze", "true"), header("delay-ms", "36000000")})
			}
			afterFunc(p.answers, func() { w.topic.put(hs...) })
		}
		w.start()
		w.after(time.Second)
		for range 20 {
			w.snooze(0, time.Second, header("night", "yes"))
		}
		w.after(2 * time.Minute)
		require.Empty(t, guard.Outages(w.clock.boot()))

		guard.Take("a", 10, w.clock.boot())
		for range 10 {
			guard.Failed("a", false, 0, w.clock.boot())
		}
		for range 50 {
			w.topic.put(header("original-topic", "a"), header("retry-count", "1"), header("night", "yes"))
		}
		w.after(50 * time.Second)
		w.out.set(func() { require.Equal(t, 70, snoozed, "each snooze makes room for another trial") })
		w.after(3 * time.Minute)
		require.Len(t, guard.Outages(w.clock.boot()), 1)
	})
}
