package testclock

import (
	"context"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/sync/errgroup"

	"delay-scheduler/internal/figures"
	clock "delay-scheduler/service/dev/testclock"
)

func eachMode(t *testing.T, test func(*testing.T, *dev)) {
	for name, flags := range map[string][]string{
		"at-least-once":           nil,
		"exactly-once with carry": {"--set", "delivery=exactly-once", "--carry"},
	} {
		flags = append(flags, "--retry-steps", "30s,5m,1h", "--topic", "reports-schedule")
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(t, start(t, flags...))
		})
	}
}

func TestStepTakesEffectInDueOrder(t *testing.T) {
	t.Parallel()
	eachMode(t, func(t *testing.T, d *dev) {
		require.Empty(t, d.advance("100d")) // further than max_delay, which must not refuse the records below
		now := d.now()
		records := []*kgo.Record{
			delayed(0, "before its deadline", 10*time.Minute, "delay-expires-at", epoch(now.Add(15*time.Minute))),
			record("orders-retry", 1, "retry", "original-topic", "orders", "retry-count", "2"),
			schedule("run", "10h", "schedule-start", now.Add(2*time.Hour).UTC().Format(time.RFC3339)),
			delayed(2, "cancelled", time.Hour, "delay-name", "paid"),
			record("orders-delay", 2, "", "delay-cancel", "paid"),
			delayed(3, "named", 13*time.Hour, "delay-name", "unpaid"),
			delayed(1, "later", day+time.Minute),
			record("orders-delay", 0, "malformed", "target-topic", "orders", "delay-ms", "soon"),
		}
		want := []string{"retry", "before its deadline"}
		for i := range 20 {
			records = append(records, delayed(i*7%4, strconv.Itoa(i), 0, "deliver-at", epoch(now.Add(time.Hour+time.Duration(i)*time.Millisecond))))
			want = append(want, strconv.Itoa(i))
		}
		d.produce(records...)
		want = append(want, "run", "run", "named", "run")

		require.Equal(t, len(want), d.advance("1d")["orders"])

		_, pending := d.request(http.MethodGet, "/v1/pending", "")
		require.Equal(t, 1, strings.Count(pending, `"target"`), pending)
		_, letters := d.request(http.MethodGet, "/v1/dead-letters/incidents", "")
		require.Contains(t, letters, "MALFORMED_HEADER")
		require.Equal(t, want, d.values("orders"))
		require.Equal(t, []string{"malformed"}, d.values("orders-dlq"))
		status, health := d.request(http.MethodGet, "/readyz?strict=1", "")
		require.Equal(t, http.StatusOK, status, health)
	})
}

func TestDelayCountsFromTheMovedClock(t *testing.T) {
	t.Parallel()
	d := start(t)
	d.advance("30d")
	fast, slow := delayed(0, "fast", 30*time.Minute), delayed(0, "slow", 30*time.Minute)
	fast.Timestamp = time.Now().Add(60 * day)
	slow.Timestamp = time.Now().Add(-day)
	d.produce(fast, slow)

	require.Empty(t, d.advance("25m"))
	require.Equal(t, map[string]int{"orders": 2}, d.advance("5m"))
	require.Equal(t, 30*day+30*time.Minute, d.offset())
}

func TestTopicsSayThatTheyKeepLongDelays(t *testing.T) {
	t.Parallel()
	d := start(t)
	d.produce(record("new-delay", 0, "", "delay-cancel", "nothing"))

	topics, err := kadm.NewClient(d.client()).DescribeTopicConfigs(t.Context(), "orders-delay", "new-delay")

	require.NoError(t, err)
	require.Len(t, topics, 2)
	for _, topic := range topics {
		i := slices.IndexFunc(topic.Configs, func(c kadm.Config) bool { return c.Key == "retention.ms" })
		require.Equal(t, "-1", topic.Configs[i].MaybeValue())
	}
}

func TestDailyScheduleRunsSevenTimesInAWeek(t *testing.T) {
	t.Parallel()
	eachMode(t, func(t *testing.T, d *dev) {
		daily := schedule("daily", "24h", "schedule-start", time.Now().Add(-day-time.Hour).UTC().Format(time.RFC3339), "schedule-missed", "none")
		daily.Topic = "reports-schedule"
		d.produce(daily)

		require.Equal(t, map[string]int{"orders": 7}, d.advance("7d"))
		require.Equal(t, map[string]int{"orders": 7}, d.advance("7d"))
	})
}

func TestChainTakesEffectAtItsTime(t *testing.T) {
	t.Parallel()
	d := start(t, "--set", "targets.allow_sources=true", "--retry-steps", "30m")
	d.produce(
		delayedTo("new-retry", 0, "after 90 minutes", time.Hour, "original-topic", "orders", "retry-count", "1"),
		delayedTo("new-retry", 0, "exhausted", time.Hour, "original-topic", "orders", "retry-count", "9"),
		delayed(1, "after 89 minutes", 89*time.Minute),
		delayed(2, "after 91 minutes", 91*time.Minute),
	)

	require.Equal(t, map[string]int{"new-retry": 2, "new-dlq": 1, "orders": 3}, d.advance("1d"))

	_, letters := d.request(http.MethodGet, "/v1/dead-letters/incidents", "")
	require.Contains(t, letters, "new-dlq")
	require.Equal(t, []string{"after 89 minutes", "after 90 minutes", "after 91 minutes"}, d.values("orders"))
}

func TestBlockedRecordsAreNamed(t *testing.T) {
	t.Parallel()
	d := start(t)
	d.cli("targets", "pause", "payments")
	d.produce(delayedTo("payments", 0, "paused", time.Minute), delayed(0, "free", time.Hour))
	open := d.client(kgo.TransactionalID("open"))
	require.NoError(t, open.BeginTransaction())
	require.NoError(t, open.ProduceSync(t.Context(), delayed(1, "uncommitted", time.Minute)).FirstErr())

	result := d.step("2h")

	require.Equal(t, []clock.Sent{{Topic: "orders", Count: 1}}, result.Sent)
	require.Equal(t, []clock.Blocked{
		{Subject: "orders-delay/1", Reason: figures.WaitTransaction, Detail: "commit or abort the transaction at offset 0"},
		{Subject: "payments", Reason: figures.WaitPaused},
	}, result.Blocked)

	require.NoError(t, open.EndTransaction(t.Context(), kgo.TryCommit))
	d.cli("targets", "resume", "payments")
	d.advance("0s")
	require.Equal(t, []string{"paused"}, d.values("payments"))
	require.Equal(t, []string{"free", "uncommitted"}, d.values("orders"))
}

func TestConcurrentAndAbandonedStepsAddUp(t *testing.T) {
	t.Parallel()
	d := start(t)
	var records []*kgo.Record
	var want []string
	for i := range 300 {
		records = append(records, delayed(i%4, strconv.Itoa(i), time.Duration(i+10)*time.Minute))
		want = append(want, strconv.Itoa(i))
	}
	d.produce(records...)
	ctx, disconnect := context.WithCancel(t.Context())
	var steps errgroup.Group
	steps.Go(func() error {
		_, _, _ = d.send(ctx, http.MethodPost, "/v1/dev/advance", `{"by":"4h"}`) // It may end before the disconnect.
		return nil
	})
	require.Eventually(t, func() bool { return d.offset() > 0 }, timeout, time.Millisecond)
	disconnect()
	for range 3 {
		steps.Go(func() error {
			_, _, err := d.send(t.Context(), http.MethodPost, "/v1/dev/advance", `{"by":"1h"}`)
			return err
		})
	}
	require.NoError(t, steps.Wait())

	require.Equal(t, 7*time.Hour, d.offset())
	require.Equal(t, want, d.values("orders"))
}
