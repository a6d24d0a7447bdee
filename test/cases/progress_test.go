package cases

import (
	"fmt"
	"strconv"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// These workloads are too irregular for their progress to fit in a commit, so they need the progress topic.

const smallestBudget = "memory: {budget: 8MiB, max_in_flight: 4MiB}"

func (l *verifier) upTo(most time.Duration) time.Duration {
	return time.Duration(l.rnd.Int64N(most.Milliseconds())) * time.Millisecond
}

// scattered writes n records over two partitions, and returns how many of them, 30%, stay pending.
func (l *verifier) scattered(n int, record func(pending bool) *kgo.Record) (pending int) {
	l.t.Helper()
	l.stream(n, func(i int) *kgo.Record {
		waits := l.rnd.IntN(10) < 3
		if waits {
			pending++
		}
		r := record(waits)
		r.Partition = int32(i % 2)
		return r
	})
	return pending
}

func TestF61ChangingRetryLimitResendsNothing(t *testing.T) {
	t.Parallel()
	inBothModes(t, func(_ *testing.T, l *verifier) {
		policy := func(attempts int, second string) string {
			return fmt.Sprintf("sources: [{topics: [%s], retry: {steps: [1ms, %s], max_attempts: %d}}]", l.topic("retry"), second, attempts)
		}
		retry := func(count int, to string) *kgo.Record {
			return l.ask(l.record("retry", "a", text("retry-count", strconv.Itoa(count))), to, 0)
		}
		l.createWith("retry", 2, nil)
		members := []*process{l.member(policy(5, "1d")), l.member(policy(5, "1d"))}
		l.awaitExact(2, members...)
		n := many(16_000, 40_000)
		pending := l.scattered(n, func(pending bool) *kgo.Record {
			if pending {
				return retry(2, "a")
			}
			return retry(1, "a")
		})
		l.stream(10, func(int) *kgo.Record { return retry(6, "dlq") }) // The new limit must not revive them.
		l.await(n-pending+10, "a", "dlq")

		l.roll(members, policy(6, "1d"))
		l.scattered(100, func(bool) *kgo.Record { return retry(1, "a") })
		l.await(n-pending+100, "a")
		l.settle(2, pending, members...)

		l.roll(members, policy(6, "1ms")) // Pending records get the new rules.
		l.awaitAll("a")
		l.finishExact(2, 0, members...)
	})
}

func TestF61AddingSourceTopicResendsNothing(t *testing.T) {
	t.Parallel()
	inBothModes(t, func(_ *testing.T, l *verifier) {
		l.createWith("delay", 2, nil)
		l.create("other")
		one := fmt.Sprintf("sources:\n  - topics: [%s]", l.topic("delay"))
		members := []*process{l.member(one), l.member(one)}
		l.awaitExact(2, members...)
		n := many(16_000, 40_000)
		pending := l.scattered(n, func(pending bool) *kgo.Record {
			switch {
			case pending:
				return l.delayed("a", 0, day+l.upTo(day))
			case l.rnd.IntN(500) == 0:
				return l.ask(l.record("delay", "a"), "dlq", 0) // It has no delay.
			}
			return l.delayed("a", 0, l.upTo(time.Second))
		})
		l.await(n-pending, "a", "dlq")

		l.roll(members, fmt.Sprintf("%s\n  - topics: [%s]", one, l.topic("other")))
		l.scattered(100, func(bool) *kgo.Record { return l.delayed("a", 0, 0) })
		l.await(n-pending+100, "a", "dlq")
		l.finishExact(3, pending, members...)
	})
}

// pausedBacklog writes a long delay and then n records. Half of them are for the paused target b,
// from a producer whose clock is a minute behind. It waits for the others.
func (l *verifier) pausedBacklog(n int) {
	l.t.Helper()
	l.produce(l.delayed("far", 0, day), l.delayed("a", 0, 0), l.delayed("b", 0, 0))
	l.awaitAll("a", "b")
	l.cli("targets", "pause", l.topic("b"))
	l.halfBehind(n)
	l.awaitAll("a")
}

func (l *verifier) halfBehind(n int) {
	l.t.Helper()
	l.stream(n, func(int) *kgo.Record {
		if l.rnd.IntN(2) == 0 {
			return l.delayed("b", time.Minute, 0)
		}
		return l.delayed("a", 0, 0)
	})
}

func TestF62RestartWithPauseAndClockSkewResendsNothing(t *testing.T) {
	t.Parallel()
	inBothModes(t, func(_ *testing.T, l *verifier) {
		l.createWith("delay", 1, nil)
		l.targets("b")
		p := l.member()
		l.pausedBacklog(many(8000, 60_000))
		l.awaitExact(1, p)

		p = l.restart(p)
		l.settle(1, l.asked("far", "b")-1, p)
		l.cli("targets", "resume", l.topic("b"))
		l.awaitAll("b")
		l.finishExact(1, 1, p)
	})
}

func TestF62RestartWithMissingTargetsResendsNothing(t *testing.T) {
	t.Parallel()
	inBothModes(t, func(_ *testing.T, l *verifier) {
		l.createWith("delay", 1, nil)
		var missing []string
		for i := range 30 {
			missing = append(missing, "missing"+strconv.Itoa(i))
		}
		p := l.member()
		l.stream(many(8000, 60_000), func(int) *kgo.Record {
			if l.rnd.IntN(2) == 0 {
				return l.delayed(missing[l.rnd.IntN(len(missing))], 0, l.upTo(time.Second))
			}
			return l.delayed("a", 0, l.upTo(time.Second))
		})
		l.awaitAll("a")
		l.awaitExact(1, p)

		p = l.restart(p)
		l.settle(1, l.asked(missing...), p)
		l.targets(missing...)
		l.awaitAll(missing...)
		l.finishExact(1, 0, p)
	})
}

func TestF62RestartUnderRateLimitResendsNothing(t *testing.T) {
	t.Parallel()
	inBothModes(t, func(_ *testing.T, l *verifier) {
		l.createWith("delay", 1, nil)
		l.targets("b")
		// The backlog exceeds the memory budget, both with and without the build tag long.
		settings := []string{
			fmt.Sprintf("targets: {limits: [{topics: [%s], rate: %d}]}", l.topic("b"), many(2000, 5000)),
			memory(many(8, 256), many(4, 32)),
		}
		payload := make([]byte, 1000)
		l.stream(many(16_000, 400_000), func(int) *kgo.Record {
			target := []string{"a", "b"}[l.rnd.IntN(2)]
			wait := l.upTo(time.Hour)
			r := l.old(target, time.Hour, wait)
			r.Value = payload
			return l.ask(r, target, wait)
		})
		p := l.member(settings...)
		for _, quarters := range []int{1, 2} {
			l.await(l.asked("b")*quarters/4, "b")
			l.awaitExact(1, p)
			p = l.restart(p, settings...)
		}
		l.awaitAll("a", "b")
		l.finishExact(1, 0, p)
	})
}

func TestF62RestartWithFullMemoryResendsNothing(t *testing.T) {
	t.Parallel()
	inBothModes(t, func(_ *testing.T, l *verifier) {
		l.createWith("delay", 1, nil)
		l.targets("b")
		// The first member has the default budget and a paused target, so it commits more pending records than its successor can
		// index.
		l.cli("targets", "pause", l.topic("b"))
		p := l.member()
		n := many(240_000, 600_000)
		l.stream(n, func(i int) *kgo.Record {
			if l.rnd.IntN(50) == 0 {
				return l.delayed("a", 0, 0)
			}
			r := l.delayed("b", 0, l.upTo(scaled(5*time.Second, time.Minute)))
			if !long { // The smallest budget indexes only 200,000 named records.
				r.Key, r.Headers = []byte("k"), append(r.Headers, text("delay-name", strconv.Itoa(i)))
			}
			return r
		})
		l.awaitAll("a")
		l.settle(1, l.asked("b"), p)
		l.awaitExact(1, p)

		p = l.restart(p, smallestBudget)
		l.cli("targets", "resume", l.topic("b"))
		restarts := many(2, 15)
		for i := range restarts {
			l.await(l.asked("b")*(i+1)/(restarts+1), "b")
			p = l.restart(p, smallestBudget)
		}
		l.awaitAll("b")
		l.finishExact(1, 0, p)
	})
}
