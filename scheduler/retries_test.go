package scheduler

import (
	"fmt"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/delay"
)

// fixedBackoff is a Policy that allows a number of retries at a constant interval.
type fixedBackoff struct {
	attempts int32
	wait     time.Duration
}

func (p fixedBackoff) Next(attempt int32, _ uint64, _, _ int64) (time.Duration, string) {
	if attempt > p.attempts {
		return 0, "enough"
	}
	return p.wait, ""
}

// retrying makes the topic a retry source, and advances the clock to a year whose timestamps the protocol accepts.
func (w *harness) retrying(attempts int32, wait time.Duration) {
	w.rules.Retry, w.policy, w.attempts = true, fixedBackoff{attempts, wait}, int(attempts)
	w.after(2 * 365 * 24 * time.Hour)
}

// fail appends a record that failed for the n-th time, first some time ago.
func (w *harness) fail(n int, first time.Duration) {
	w.topic.put(header("retry-count", strconv.Itoa(n)), header("original-topic", "a"), header("last-error-class", fmt.Sprintf("Timeout%d", n)),
		header("first-failure-time", strconv.FormatInt(time.Now().Add(-first).UnixMilli(), 10)))
}

// metric returns a metric's values, keyed by one label.
func (w *harness) metric(name, label string) map[string]float64 {
	w.t.Helper()
	families, err := w.reg.Gather()
	require.NoError(w.t, err)
	values := map[string]float64{}
	for _, f := range families {
		if f.GetName() != namespace+"_"+name {
			continue
		}
		for _, m := range f.GetMetric() {
			for _, l := range m.GetLabel() {
				if l.GetName() == label {
					values[l.GetValue()] += m.GetCounter().GetValue() + m.GetGauge().GetValue()
				}
			}
		}
	}
	return values
}

func TestMetricsCountRetriesAndDeadLetters(t *testing.T) {
	withHarness(t, func(t *testing.T, w *harness) {
		w.retrying(3, time.Second)
		w.start()
		for _, n := range []int{1, 1, 1, 2, 3, 4, 5} {
			w.fail(n, time.Minute)
		}
		w.topic.put(header("retry-count", "often"))
		w.after(5 * time.Second)
		require.Equal(t, map[string]float64{"1": 3, "2": 1, "3": 1, "more": 0}, w.metric("retries_total", "attempt"))
		require.Equal(t, map[string]float64{"exhausted": 2, "permanent": 1}, w.metric("given_up_records_total", "why"))
		require.Equal(t, map[string]float64{"a": 5}, w.metric("retries_total", "business"))
	})
}

func TestRetryMetricLimitsAttemptLabelValues(t *testing.T) {
	withHarness(t, func(t *testing.T, w *harness) {
		w.retrying(1000, time.Second)
		w.start()
		for _, n := range []int{9, 10, 11, 999} {
			w.fail(n, time.Minute)
		}
		w.after(time.Second)
		got := w.metric("retries_total", "attempt")
		require.Len(t, got, 11)
		require.Equal(t, []float64{1, 1, 2}, []float64{got["9"], got["10"], got["more"]})
	})
}

// Records that are read again after a restart were counted by the first owner, even those above the committed offset.
func TestRetryMetricSkipsRecordsReadAgainAfterRestart(t *testing.T) {
	withHarness(t, func(t *testing.T, w *harness) {
		w.retrying(3, time.Hour)
		w.start()
		for range 50 {
			w.fail(1, 0)
		}
		w.topic.put(header("retry-count", "1"), header("delay-ms", "1"))
		w.after(3 * time.Second)
		require.EqualValues(t, 51, w.metric("retries_total", "attempt")["1"])
		w.crash()
		w.fail(1, 0) // while no scheduler runs
		w.start()
		w.after(3 * time.Second)
		require.EqualValues(t, 1, w.metric("retries_total", "attempt")["1"])
		require.Equal(t, 51, w.s.Partitions()[0].Pending)
	})
}

func TestOldestRetryMetricIsTimeSinceRecordFirstFailed(t *testing.T) {
	withHarness(t, func(t *testing.T, w *harness) {
		w.retrying(3, 10*time.Minute)
		w.start()
		age := func() time.Duration {
			return time.Duration(w.metric("oldest_retry_seconds", "topic")["a-delay"] * float64(time.Second)).Round(time.Second)
		}
		w.after(time.Second)
		require.Zero(t, age())
		w.fail(1, 0)
		w.fail(3, 5*time.Hour) // later in the log, and older
		w.after(time.Minute)
		require.Equal(t, 5*time.Hour+time.Minute, age())
		require.Equal(t, "Timeout3", w.s.Partitions()[0].LastError)
		w.after(8 * time.Minute)
		w.fail(1, 0)
		w.after(5 * time.Minute) // the first two have been sent
		require.Equal(t, 5*time.Minute, age())
		w.after(10 * time.Minute)
		require.Zero(t, age())
		require.Empty(t, w.s.Partitions()[0].LastError)
	})
}

func TestOldestRetryMetricIncludesDueButUnsentRetries(t *testing.T) {
	withHarness(t, func(t *testing.T, w *harness) {
		w.retrying(3, time.Second)
		w.start()
		w.out.set(func() { w.out.refuse["a"] = true })
		w.fail(1, time.Hour)
		w.after(time.Hour)
		require.InDelta(t, (2 * time.Hour).Seconds(), w.metric("oldest_retry_seconds", "topic")["a-delay"], 1)
		w.out.set(func() { w.out.refuse["a"] = false })
		w.after(5 * time.Second)
		require.Zero(t, w.metric("oldest_retry_seconds", "topic")["a-delay"])
	})
}

func TestDelaySourceHasNoRetryMetrics(t *testing.T) {
	withHarness(t, func(t *testing.T, w *harness) {
		w.start()
		w.topic.put(header("target-topic", "a"), header("delay-ms", "soon"))
		w.after(time.Second)
		require.Empty(t, w.metric("retries_total", "attempt"))
		require.Empty(t, w.metric("oldest_retry_seconds", "topic"))
		require.Equal(t, map[string]float64{"permanent": 1}, w.metric("given_up_records_total", "why"))
	})
}

func TestUpdatingRetryMetricsDoesNotAllocate(t *testing.T) {
	m := newMetrics(&Scheduler{}, nil)
	r := newRetries(m, "a-retry", Source{Rules: &delay.Rules{}, Policy: fixedBackoff{3, 0}, Attempts: 3})
	rec, req := &delay.Record{Timestamp: 1}, &delay.Request{Attempt: 2, Due: 10_000}
	r.add(rec, req, false, 0)
	require.Zero(t, testing.AllocsPerRun(1000, func() {
		rec.Offset++
		r.add(rec, req, false, 0)
	}))
}

// A pending retry counts as the oldest until it is due, and at most a quarter of its wait longer.
func TestOldestRetryMetricForgetsRecordSoonAfterItIsDue(t *testing.T) {
	const now = 1_700_000_000_123
	var r retries
	oldest := func(at int64) int64 {
		st := PartitionStatus{Pending: 1}
		known := r
		known.describe(&st, at)
		return st.OldestRetry
	}
	for wait := int64(1); wait < 90*24*time.Hour.Milliseconds(); wait += 1 + wait/50 {
		r.track(now+wait, now-wait, now) // the later it is due, the earlier it first failed
		require.Equal(t, int64(now-wait), oldest(now+wait-1))
		require.Zero(t, oldest(now+wait+max(wait/4, 1<<minSpanBits)))
	}
	for at := int64(1); at < 90*24*time.Hour.Milliseconds(); at *= 2 {
		require.Equal(t, oldest(now), oldest(now+at), "the one that is due last is not forgotten")
	}
}

func BenchmarkNotingARetry(b *testing.B) {
	r := newRetries(newMetrics(&Scheduler{}, nil), "a-retry", Source{Rules: &delay.Rules{}, Policy: fixedBackoff{3, 0}, Attempts: 3})
	rec, req := &delay.Record{Timestamp: 1}, &delay.Request{Attempt: 2}
	for b.Loop() {
		rec.Offset++
		req.Due = 1000 + rec.Offset*7919%600_000 // spread over the next ten minutes
		r.add(rec, req, false, 0)
	}
}
