package cases

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"delay-scheduler/internal/testing/testkafka"
)

// afterOutage returns a verifier whose group has committed and stopped.
func afterOutage(t *testing.T, partitions int) *verifier {
	t.Helper()
	l := newVerifier(t, testkafka.Need(t), atLeastOnce)
	l.createWith("delay", partitions, nil)
	p := l.member()
	l.settle(partitions, 0, p)
	p.stop()
	return l
}

// inOrder returns the configuration of a delay source with the given overdue_order.
func (l *verifier) inOrder(order string) string {
	return fmt.Sprintf("sources: [{topics: [%s], overdue_order: %s}]", l.topic("delay"), order)
}

// overdue returns a record that fell due within a minute before ago.
func (l *verifier) overdue(target string, ago time.Duration, size int) *kgo.Record {
	r := l.old(target, ago+l.upTo(time.Minute), 0)
	r.Value = make([]byte, size)
	return r
}

func TestCodesLateInLimitedBacklogDoNotExpire(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		order                                  string
		partitions, records, size, rate, codes int
	}{
		{order: "log", partitions: 1, records: 24_000, size: 1000, rate: 400, codes: 200},
		{order: "log", partitions: 12, records: 1200, size: 20_000, rate: 20, codes: 60},
		{order: "due", partitions: 12, records: 1200, size: 20_000, rate: 20, codes: 60},
	} {
		t.Run(fmt.Sprint(c.size, " B in ", c.order, " order"), func(t *testing.T) {
			l := afterOutage(t, c.partitions)
			l.stream(c.records+c.codes, func(i int) *kgo.Record {
				r := l.overdue("a", 0, c.size)
				if i >= c.records {
					r = l.overdue("a", time.Minute, c.size)
					r.Headers = append(r.Headers, text("delay-expires-at", millis(time.Now().Add(45*time.Second))))
				}
				r.Partition = int32(i % c.partitions)
				return l.ask(r, "a", 0)
			})
			began := time.Now()
			p := l.member(l.inOrder(c.order), memory(8, 2), fmt.Sprintf("targets: {limits: [{topics: [%s], rate: %d}]}", l.topic("a"), c.rate))
			require.Eventually(t, func() bool {
				l.mu.Lock()
				defer l.mu.Unlock()
				return !slices.ContainsFunc(l.entries[c.records:], func(e entry) bool { return e.copies == 0 })
			}, waitTimeout, 50*time.Millisecond)
			t.Logf("%d codes have expired, and the last has left after %v", l.got("dlq"), time.Since(began))
			require.Zero(t, l.got("dlq"))

			p = l.restart(p)
			l.awaitAll("a")
			l.finish(0, p)
			require.Empty(t, l.duplicates())
		})
	}
}

func TestOldestOverdueFollowsCancelsInBacklogBeyondMemory(t *testing.T) {
	t.Parallel()
	for _, order := range []string{"log", "due"} {
		t.Run(order, func(t *testing.T) { checkOldestOverdueFollowsCancels(t, order) })
	}
}

func checkOldestOverdueFollowsCancels(t *testing.T, order string) {
	const records = 24_000
	l := afterOutage(t, 1)
	l.stream(records, func(i int) *kgo.Record {
		if i%10 == 5 {
			return l.overdue("missing", time.Hour, 1000)
		}
		return l.overdue("missing", 0, 1000)
	})
	p := l.member(l.inOrder(order), memory(8, 2))
	l.settle(1, records, p)
	oldest := func() time.Duration {
		series := fmt.Sprintf("delay_scheduler_oldest_overdue_seconds{partition=\"0\",topic=%q}", l.topic("delay"))
		return time.Duration(p.metric(series)) * time.Second
	}
	require.Eventually(t, func() bool { return oldest() > time.Hour }, waitTimeout, 100*time.Millisecond)

	l.cli("pending", "cancel", "--due-before", time.Now().Add(-30*time.Minute).Format(time.RFC3339), "--yes")
	l.settle(1, records*9/10, p)
	cancelled := time.Now()
	require.Eventually(t, func() bool { return oldest() < 30*time.Minute }, waitTimeout, 100*time.Millisecond)
	t.Log("the metric has followed after", time.Since(cancelled))
	require.GreaterOrEqual(t, oldest(), time.Minute)
}
