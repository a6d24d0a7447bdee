package status

import (
	"context"
	"errors"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	dto "github.com/prometheus/client_model/go"
	"github.com/stretchr/testify/require"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"delay-scheduler/config"
	"delay-scheduler/internal/figures"
)

// fake is a process and its status topic.
type fake struct {
	mu      sync.Mutex
	pending int
	err     error
	hangs   bool
	counts  int
	written []*Report
}

// with calls the function once every goroutine is idle.
func (f *fake) with(use func()) {
	synctest.Wait()
	f.mu.Lock()
	defer f.mu.Unlock()
	use()
}

func (f *fake) Report() *Report {
	f.mu.Lock()
	defer f.mu.Unlock()
	return &Report{Member: "m", Partitions: []Partition{{Topic: source, Pending: f.pending}}}
}

func (f *fake) Forecast(context.Context) (*figures.Forecast, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	forecast := figures.NewForecast(time.Now())
	f.counts, forecast.Pending = f.counts+1, f.pending
	return forecast, nil
}

func (f *fake) append(ctx context.Context, _, value []byte) error {
	f.mu.Lock()
	if f.hangs {
		f.mu.Unlock()
		<-ctx.Done()
		return ctx.Err()
	}
	defer f.mu.Unlock()
	r, err := parse(value)
	if err = errors.Join(f.err, err); err == nil {
		f.written = append(f.written, r)
	}
	return err
}

func (*fake) close() {}

func withWriter(t *testing.T, test func(f *fake, w *Writer, logs *observer.ObservedLogs, stop func())) {
	synctest.Test(t, func(t *testing.T) {
		c, f := config.Default(), &fake{}
		c.Group.ID, c.Kafka.MetadataRefresh = "g", time.Hour
		core, logs := observer.New(zap.InfoLevel)
		w := NewWriter(c, f, zap.New(core), nil)
		w.topic = f
		ctx, cancel := context.WithCancel(t.Context())
		var running sync.WaitGroup
		running.Go(func() { w.Run(ctx, t.Context()) })
		test(f, w, logs, func() {
			cancel()
			running.Wait()
		})
	})
}

func TestStatusIsWrittenPeriodicallyAndOnRequest(t *testing.T) {
	withWriter(t, func(f *fake, w *Writer, _ *observer.ObservedLogs, stop func()) {
		pass(5*Interval + time.Second)
		f.with(func() { require.Len(t, f.written, 6) })
		for range 100 {
			w.Wake()
		}
		f.with(func() { require.Len(t, f.written, 7) })
		stop()
		require.True(t, f.written[len(f.written)-1].Stopped)
		require.Zero(t, f.counts, "without pending records no loop is woken")
	})
}

func TestIdleProcessRarelyRecountsPendingRecords(t *testing.T) {
	withWriter(t, func(f *fake, w *Writer, _ *observer.ObservedLogs, stop func()) {
		defer stop()
		f.with(func() { f.pending = 3 })
		pass(10 * time.Minute)
		f.with(func() {
			require.Equal(t, 10, f.counts)
			f.pending = 4
		})
		pass(Interval)
		f.with(func() { require.Equal(t, 4, f.written[len(f.written)-1].Forecast.Pending) })
		require.Len(t, w.history.points("", time.Now()), 59)
	})
}

func TestStatusTopicFailureDoesNotBlockShutdown(t *testing.T) {
	withWriter(t, func(f *fake, w *Writer, logs *observer.ObservedLogs, stop func()) {
		f.with(func() { f.err = refusal{errors.New("denied")} })
		pass(3 * refusedRetry)
		f.with(func() { f.err = nil })
		var failed dto.Metric
		require.NoError(t, w.failed.Write(&failed))
		require.InDelta(t, 3, failed.GetCounter().GetValue(), 0)
		require.Equal(t, 1, logs.Len())
		pass(Interval)
		f.with(func() { f.hangs = true })
		require.Nil(t, w.failure.Load())

		pass(Interval)
		began := time.Now()
		require.NotNil(t, w.report(t.Context(), true))
		stop()
		require.Equal(t, stopTimeout, time.Since(began))
	})
}
