package scheduler

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/internal/figures"
	"delay-scheduler/internal/kafkaio"
)

func (w *harness) forecast() *figures.Forecast {
	w.t.Helper()
	f, err := w.s.Forecast(w.t.Context())
	require.NoError(w.t, err)
	return f
}

// nonZero maps the steps that have records to their counts.
func nonZero(r figures.Range) map[int]int {
	steps := map[int]int{}
	for i, n := range r.Counts {
		if n != 0 {
			steps[i] = n
		}
	}
	return steps
}

// claimBeside also claims n partitions of b-delay, which all have the same records.
func (w *harness) claimBeside(n int32) {
	claims := []kafkaio.Claim{w.group.claim()}
	for i := range n {
		claims = append(claims, kafkaio.Claim{Topic: "b-delay", Partition: i, TopicID: [16]byte{2}, Committed: -1})
	}
	w.s.Assign(w.group.next(), claims)
}

func TestDueTimeForecastAddsUpRecordsOfAllPartitions(t *testing.T) {
	withHarness(t, func(t *testing.T, w *harness) {
		midnight := time.Now().UTC()
		w.limits().set("paused", Limit{Paused: true})
		w.beside = newFakeTopic()
		w.beside.add("a", 100*time.Second)
		w.topic.add("a", time.Second)
		w.topic.add("paused", time.Second)
		w.topic.add("a", time.Hour-time.Millisecond)
		w.topic.add("a", time.Hour)
		w.topic.add("b", 31*24*time.Hour-time.Millisecond)
		w.topic.add("b", 31*24*time.Hour)
		w.topic.addNamed("paid", "c", 95*time.Second)
		w.topic.cancel("paid")
		w.start()
		w.claimBeside(9)
		w.after(90*time.Second + 300*time.Millisecond)

		f := w.forecast()
		require.Equal(t, midnight.Add(90*time.Second), f.At)
		require.Equal(t, []int{10, 0, 14, 1}, []int{f.Partitions, f.Incomplete, f.Pending, f.Due})
		for i, want := range []struct {
			start time.Duration
			steps map[int]int
			later int
		}{
			{90 * time.Second, map[int]int{10: 9}, 4},
			{time.Minute, map[int]int{0: 9, 58: 1, 59: 1}, 2},
			{0, map[int]int{0: 10, 1: 1}, 2},
			{0, map[int]int{0: 11, 30: 1}, 1},
		} {
			r := f.Ranges()[i]
			require.Equal(t, []any{midnight.Add(want.start), want.steps, want.later, false}, []any{r.Start, nonZero(*r), r.Later, r.Estimated})
		}
		require.Equal(t, []figures.Backlog{{Target: "a", Pending: 11}, {Target: "b", Pending: 2}, {Target: "paused", Pending: 1, Waiting: 1}}, f.Targets)

		w.lose()
		w.after(time.Second)
		require.Equal(t, figures.NewForecast(time.Now()), w.forecast())
	})
}

func TestDueTimeForecastIsCachedForOneSecond(t *testing.T) {
	withHarness(t, func(t *testing.T, w *harness) {
		w.start()
		var viewers sync.WaitGroup
		var got [5]*figures.Forecast
		for i := range got {
			viewers.Go(func() { got[i], _ = w.s.Forecast(t.Context()) })
		}
		viewers.Wait()
		w.topic.add("a", time.Hour)
		w.after(time.Second - time.Millisecond)
		for _, f := range got {
			require.Same(t, w.forecast(), f)
		}
		w.after(time.Millisecond)
		require.Equal(t, 1, w.forecast().Pending)
	})
}

func TestDueTimeForecastTimesOutIfPartitionLoopHangs(t *testing.T) {
	withHarness(t, func(t *testing.T, w *harness) {
		w.topic.add("a", time.Hour)
		w.start()
		w.forecast()
		release := make(chan struct{})
		w.s.all()[0].do(func(*partition) { <-release })
		w.after(time.Second)
		for range 10 { // More than the loop's channel holds.
			ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
			f, err := w.s.Forecast(ctx)
			cancel()
			require.Nil(t, f)
			require.ErrorIs(t, err, context.DeadlineExceeded)
			require.ErrorContains(t, err, "a-delay/0")
		}
		close(release)
		require.Equal(t, 1, w.forecast().Pending)
		w.s.Stop()
		w.after(time.Second)
		require.Zero(t, w.forecast().Partitions)
	})
}

func TestDueTimeForecastIsMarkedIncompleteIfIndexIsFull(t *testing.T) {
	withHarness(t, func(t *testing.T, w *harness) {
		w.limit = 64 << 10
		w.scatter(20_000, 24*time.Hour, 48*time.Hour)
		w.start()
		w.after(time.Second)
		f := w.forecast()
		require.Equal(t, []int{1, w.status().Pending}, []int{f.Incomplete, f.Month.Total()})
		require.Less(t, f.Pending, 20_000)
	})
}

func TestDueTimeForecastListsLargestTargetsIfThereAreTooMany(t *testing.T) {
	withHarness(t, func(t *testing.T, w *harness) {
		w.beside = newFakeTopic()
		for i := range figures.MaxTargets {
			w.topic.add(fmt.Sprint("invented-", i), time.Hour)
		}
		w.beside.add("orders", time.Hour)
		w.start()
		w.claimBeside(2)
		w.after(time.Second)
		f := w.forecast()
		require.Len(t, f.Targets, figures.MaxTargets)
		require.Contains(t, f.Targets, figures.Backlog{Target: "orders", Pending: 2})
		require.True(t, f.TargetsEstimated)
	})
}
