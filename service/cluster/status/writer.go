package status

import (
	"context"
	"crypto/rand"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"
	"go.uber.org/zap"

	"delay-scheduler/config"
	"delay-scheduler/internal/base/wait"
	"delay-scheduler/internal/base/wall"
	"delay-scheduler/internal/figures"
	"delay-scheduler/service/cluster/missing"
)

const (
	// leastGap is the shortest time between two reports, however often the health changes.
	leastGap     = 200 * time.Millisecond
	writeTimeout = 10 * time.Second
	// stopTimeout is the longest that the last report delays a shutdown.
	stopTimeout = time.Second
	// refusedRetry is the longest wait before the next write after an error that an operator must fix, such as a missing ACL.
	refusedRetry = time.Minute
	// requestOverhead is room in a produce request for everything but the report.
	requestOverhead = 2 << 10
)

// Process is the process that a Writer reports on.
type Process interface {
	// Report returns a new report, without any network request. It leaves the fields Group, Process, At, Forecast and Missing empty.
	Report() *Report
	// Forecast counts the pending records by due time. It is called only if the latest Report showed pending records.
	Forecast(context.Context) (*figures.Forecast, error)
}

// appender writes to the status topic, one record at a time.
type appender interface {
	append(ctx context.Context, key, value []byte) error
	close()
}

// Writer makes a process's reports and writes them to the status topic. A failed write does not affect delivery.
type Writer struct {
	group, id string
	process   Process
	topic     appender // nil if status.enabled is false
	retry     time.Duration
	limit     int // of a report, in bytes
	log       *zap.Logger

	forecaster      *forecaster
	sources         []string // those that the configuration lists by name
	missing         *missing.Watcher
	history         *history // this process's own history, shown if the status topic cannot be read
	wake            chan struct{}
	failure         atomic.Pointer[string]    // why the last write failed
	acknowledged    atomic.Pointer[time.Time] // when the last write succeeded
	warned          bool                      // the current write failure has been logged; only Run's goroutine uses this field
	omitStop        atomic.Bool
	written, failed prometheus.Counter
}

// NewWriter returns a Writer that is not running yet. reg may be nil.
func NewWriter(c *config.Config, p Process, log *zap.Logger, reg prometheus.Registerer) *Writer {
	reports := promauto.With(reg).NewCounterVec(prometheus.CounterOpts{
		Name: "delay_scheduler_status_reports_total", Help: "Attempts to write a report to the status topic.",
	}, []string{"result"})
	w := &Writer{
		group: c.Group.ID, id: rand.Text()[:12], process: p, retry: min(c.Kafka.MetadataRefresh, refusedRetry), log: log.Named("status"),
		forecaster: newForecaster(p.Forecast), history: newHistory(), wake: make(chan struct{}, 1),
		sources: missing.SourceNames(c), missing: missing.NewWatcher(c),
		written: reports.WithLabelValues("written"), failed: reports.WithLabelValues("failed"),
	}
	w.limit = MaxReport
	if request := int(c.Forward.MaxRequestSize); request > 0 {
		w.limit = min(MaxReport, request-requestOverhead)
	}
	if c.Status.Enabled {
		w.topic = &topicWriter{config: c, log: w.log}
	}
	return w
}

// Wake asks for a report now. It does not wait.
func (w *Writer) Wake() { wait.Signal(w.wake) }

// OmitStop keeps Run from reporting a clean stop.
func (w *Writer) OmitStop() { w.omitStop.Store(true) }

// report returns the process's current report. watched is true if a reader, such as a console page, is waiting for it.
func (w *Writer) report(ctx context.Context, watched bool) *Report {
	r := w.process.Report()
	r.Group = w.group
	r.Process = w.id
	r.At = wall.Now().UTC()
	r.Forecast = w.forecaster.get(ctx, r.Partitions, watched)
	r.Missing = w.missing.Among(w.neededTopics(r))
	return r
}

// Attempted reports whether the first write has ended, or there is no topic to write to.
func (w *Writer) Attempted() bool {
	ended := w.acknowledged.Load() != nil || w.failure.Load() != nil
	return ended || w.topic == nil
}

// Run writes a report every Interval until ctx ends. It then writes a last report that says that the process has stopped.
// Cancelling hurry aborts that last write.
func (w *Writer) Run(ctx, hurry context.Context) {
	var background sync.WaitGroup
	defer background.Wait()
	background.Go(func() { w.forecaster.run(ctx) })
	if w.topic != nil {
		defer w.topic.close()
	}
	writing, cancel := context.WithCancel(hurry)
	defer cancel()
	background.Go(func() {
		<-ctx.Done()
		wait.Sleep(writing, stopTimeout)
		cancel()
	})
	var last *Report // the last report written; nil if that write failed
	var retryAt time.Time
	for timer := time.NewTimer(0); ctx.Err() == nil; {
		began := time.Now()
		r := w.report(ctx, false)
		timer.Reset(Interval)
		w.history.add(r.reporter(), began, sample{r.Total, headOf(r).Pending, r.Generation})
		// A scheduler writes no report until it has a member id, because the status topic's readers would ignore it.
		if w.topic != nil && (r.Member != "" || r.DLQOnly) && !time.Now().Before(retryAt) {
			last = r
			if err := w.write(writing, r); err != nil {
				last = nil
				if errors.As(err, new(refusal)) {
					retryAt = time.Now().Add(w.retry)
				}
			}
		}
		select {
		case <-timer.C:
		case <-w.wake:
			wait.Sleep(ctx, leastGap-time.Since(began))
		case <-ctx.Done():
		}
	}
	if last != nil && !w.omitStop.Load() {
		_ = w.write(writing, &Report{ // If this write fails, readers only see that the reports have ceased.
			Group: last.Group, Process: last.Process, Member: last.Member, Generation: last.Generation, DLQOnly: last.DLQOnly, Stopped: true,
			Host: last.Host, Version: last.Version, Started: last.Started, At: wall.Now(), NotReady: "stopped",
		})
	}
}

// write writes one report. It logs when writes begin to fail, and when they work again.
func (w *Writer) write(ctx context.Context, r *Report) error {
	value, err := Encode(r, w.limit)
	if err == nil {
		limited, cancel := context.WithTimeout(ctx, writeTimeout)
		defer cancel()
		err = w.topic.append(limited, []byte(r.Process), value)
	}
	switch {
	case err == nil:
		if w.warned {
			w.log.Info("status reports are written again")
		}
		w.warned = false
		w.failure.Store(nil)
		w.acknowledged.Store(new(time.Now()))
		w.written.Inc()
	case ctx.Err() == nil:
		w.failed.Inc()
		// Warn at the second failure in a row, or at once if an operator must act. A single failure is normal while the brokers
		// learn of a new topic or leader.
		if again := w.failure.Swap(new(err.Error())) != nil; !w.warned && (again || errors.As(err, new(refusal))) {
			w.warned = true
			w.log.Warn("cannot write status reports, so other consoles show this process as unknown; delivery is not affected", zap.Error(err))
		}
	}
	return err
}
