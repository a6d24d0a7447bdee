package main

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/retry"
	"delay-scheduler/schedulertest"
)

func TestOnlyTheUnpaidOrderIsClosedAfterExactly30Minutes(t *testing.T) {
	scheduler := schedulertest.Start(t, schedulertest.Options{Config: "scheduler.yaml"})
	closed := make(chan string, 2)
	s, err := newShop(scheduler.Brokers(), scheduler.ConsumerOptions(retry.ConsumerOptions{}), func(order string) { closed <- order })
	require.NoError(t, err)
	stopped := make(chan error)
	go func() { stopped <- s.run(t.Context()) }()
	t.Cleanup(func() { require.NoError(t, <-stopped) })

	require.NoError(t, s.place(t.Context(), "paid", 30*time.Minute))
	require.NoError(t, s.pay(t.Context(), "paid"))
	require.NoError(t, s.place(t.Context(), "unpaid", 30*time.Minute))

	require.Equal(t, map[string]int{"orders": 1}, scheduler.Advance(30*time.Minute).Sent)
	require.Equal(t, "unpaid", <-closed)
	require.Empty(t, scheduler.Pending())
}
