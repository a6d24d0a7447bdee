package shop

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"delay-scheduler/retry"
	"delay-scheduler/schedulertest"
)

const day, timeout, poll = 24 * time.Hour, time.Minute, 10 * time.Millisecond

func start(t *testing.T) (*schedulertest.Scheduler, *Shop) {
	t.Helper()
	t.Parallel()
	scheduler := schedulertest.Start(t, schedulertest.Options{Config: "scheduler.yaml"})
	shop, err := New(scheduler.Brokers(), scheduler.ConsumerOptions(retry.ConsumerOptions{QuickAttempts: 1}))
	require.NoError(t, err)
	stopped := make(chan error)
	go func() { stopped <- shop.Run(t.Context()) }()
	t.Cleanup(func() { require.NoError(t, <-stopped) })
	return scheduler, shop
}

func TestUnpaidOrderIsClosedAfter30Minutes(t *testing.T) {
	scheduler, shop := start(t)
	require.NoError(t, shop.Place(t.Context(), "order-1"))

	require.Empty(t, scheduler.Advance(29*time.Minute).Sent)
	require.False(t, shop.IsClosed("order-1"))

	scheduler.Advance(2 * time.Minute)
	require.Eventually(t, func() bool { return shop.IsClosed("order-1") }, timeout, poll)
}

func TestPaidOrderIsNeverClosed(t *testing.T) {
	scheduler, shop := start(t)
	require.NoError(t, shop.Place(t.Context(), "order-1"))
	scheduler.Advance(10 * time.Minute)
	require.NoError(t, shop.MarkPaid(t.Context(), "order-1"))

	require.Empty(t, scheduler.Advance(30*day).Sent)
	require.Empty(t, scheduler.Pending())
}

func TestFailingPaymentIsRetriedAndDeadLettered(t *testing.T) {
	scheduler, _ := start(t)
	produce(t, scheduler, "payments", "order-1")

	for _, wait := range []time.Duration{30 * time.Second, 5 * time.Minute, time.Hour} {
		require.Equal(t, wait, scheduler.AwaitRetry(timeout).Delay())
		scheduler.Advance(wait)
	}
	require.Equal(t, "MAX_RETRY_EXCEEDED", scheduler.AwaitDeadLetter(timeout).Reason)
}

func TestDailyReportRunsSevenTimesInAWeek(t *testing.T) {
	scheduler, shop := start(t)
	scheduler.AdvanceTo(scheduler.Now().Truncate(day).Add(day + 12*time.Hour)) // noon, far from a run
	require.NoError(t, shop.ScheduleReport(t.Context()))

	require.Equal(t, 7, scheduler.Advance(7 * day).Sent["reports"])
}

// produce writes a record without a delay, as another service would.
func produce(t *testing.T, scheduler *schedulertest.Scheduler, topic, key string) {
	t.Helper()
	client, err := kgo.NewClient(kgo.SeedBrokers(scheduler.Brokers()...))
	require.NoError(t, err)
	defer client.Close()
	require.NoError(t, client.ProduceSync(t.Context(), &kgo.Record{Topic: topic, Key: []byte(key)}).FirstErr())
}
