package scheduler

import (
	"context"
	"strconv"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	dto "github.com/prometheus/client_model/go"
	"github.com/stretchr/testify/require"

	"delay-scheduler/delay"
	"delay-scheduler/internal/kafkaio"
)

// failAt appends a failure whose producer set the timestamp.
func (w *harness) failAt(ago time.Duration, more ...delay.Header) int64 {
	return w.topic.putEdited(time.Now().Add(-ago).UnixMilli(), func(r *delay.Record) {
		r.AppendTime, r.Headers = false, append(more, header("__connect.errors.topic", "a"))
	})
}

func (w *harness) count(c prometheus.Counter) float64 {
	var m dto.Metric
	require.NoError(w.t, c.Write(&m))
	return m.GetCounter().GetValue()
}

func (w *harness) skippedBackoffs() (count float64, detail string) {
	for _, t := range w.s.Troubles() {
		if t.Reason == degradedBackoff {
			detail = t.Detail
		}
	}
	return w.count(w.s.metrics.skippedBackoffs), detail
}

func TestBackoffCountsFromErrorTimestampHeader(t *testing.T) {
	withHarness(t, func(t *testing.T, w *harness) {
		w.retrying(3, 5*time.Second)
		w.start()
		o := w.failAt(time.Hour, header("error.timestamp", time.Now().Format(time.RFC3339Nano)))
		w.after(5*time.Second - time.Millisecond)
		require.Empty(t, w.out.offsets())
		w.after(time.Second)
		require.Equal(t, []int64{o}, w.out.offsets())
		count, detail := w.skippedBackoffs()
		require.Zero(t, count)
		require.Empty(t, detail)
	})
}

func TestRetryArrivingWithBackoffAlreadyOverDegradesHealth(t *testing.T) {
	withHarness(t, func(t *testing.T, w *harness) {
		w.retrying(3, 5*time.Second)
		w.start()
		w.failAt(time.Second)
		w.failAt(time.Hour, header("next-retry-time", strconv.FormatInt(time.Now().UnixMilli(), 10)))
		w.failAt(time.Hour)
		w.after(time.Second)
		count, detail := w.skippedBackoffs()
		require.InDelta(t, 1, count, 0)
		require.Contains(t, detail, "offset 2 arrived with a timestamp that was 1h0m0s old")
		require.Contains(t, detail, "message.timestamp.type=LogAppendTime")

		w.after(skipReportedFor)
		_, detail = w.skippedBackoffs()
		require.Empty(t, detail)
	})
}

func TestRetryBacklogIsNotReportedAsSkippingBackoff(t *testing.T) {
	withHarness(t, func(t *testing.T, w *harness) {
		w.retrying(3, 5*time.Second)
		for range 1200 { // several batches
			w.failAt(0)
		}
		w.after(time.Hour)
		w.start()
		w.after(time.Second)
		require.Len(t, w.out.offsets(), 1200)
		count, detail := w.skippedBackoffs()
		require.Zero(t, count)
		require.Empty(t, detail)
	})
}

// The process is suspended for an hour while an empty batch waits for it.
func TestRetriesReadAfterSuspendAreNotReportedAsSkippingBackoff(t *testing.T) {
	sc := newScope()
	f := newProducerFaults(sc)
	began := sc.clock.Now().UnixMilli()
	for range batchesAhead - 1 {
		f.endBatch(&kafkaio.Batch{}, began+time.Hour.Milliseconds())
	}
	require.LessOrEqual(t, f.caughtUp, began)
	for range 2 {
		f.endBatch(&kafkaio.Batch{}, began+time.Hour.Milliseconds())
	}
	require.Equal(t, began+time.Hour.Milliseconds(), f.caughtUp)
}

func TestMetricCountsLittleEndianDelayHeader(t *testing.T) {
	withHarness(t, func(t *testing.T, w *harness) {
		w.start()
		w.topic.put(header("target-topic", "a"), header("delay-ms", "\x00\x5c\x26\x05")) // 24 hours
		w.topic.put(header("target-topic", "a"), header("delay-ms", "\x05\x26\x5c\x00"))
		w.after(time.Second)
		require.InDelta(t, 1, w.count(w.s.metrics.swapped), 0)
	})
}

// Commits with the mark of offset.Tracker.MarkReread must restore the same state as other commits.
func TestRetryHeadersThatFirstReleaseMisreadsCauseNoDuplicates(t *testing.T) {
	withHarness(t, func(t *testing.T, w *harness) {
		w.retrying(3, 10*time.Second)
		w.failAt(0, header("delay-ms", "3600000")) // pins the watermark
		refused := w.topic.put(header("retry-count", "many"))
		want := []int64{refused}
		for i := range 20 {
			at := time.Now().Add(time.Duration(i) * time.Second).Format(time.RFC3339)
			want = append(want, w.failAt(time.Hour, header("error.timestamp", strconv.FormatInt(time.Now().UnixMilli()+int64(i)*1000, 10))),
				w.failAt(0, header("next-retry-time", at)), w.failAt(0, header("delay-ms", strconv.Itoa(i*1000)+".0")), w.failAt(0))
		}
		for range 10 {
			w.start()
			w.after(3500 * time.Millisecond)
			ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
			w.s.Drain(ctx)
			cancel()
			w.crash()
		}
		require.ElementsMatch(t, want, w.out.offsets())
		w.noneEarly()
	})
}
