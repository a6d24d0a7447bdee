package runner

import (
	"github.com/prometheus/client_golang/prometheus"
)

// metrics counts runs, and reads the gauges from the runner's partitions.
type metrics struct {
	runs                            *prometheus.CounterVec
	onTime, late, skipped, rejected prometheus.Counter
	invalid                         prometheus.Counter
	lastSkipped                     prometheus.Gauge
	schedules, lag                  *prometheus.Desc
}

func newMetrics() *metrics {
	m := &metrics{
		runs: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "delay_scheduler_schedule_runs_total", Help: "Runs of schedules, by whether they were written before they were due.",
		}, []string{"outcome"}),
		invalid: prometheus.NewCounter(prometheus.CounterOpts{
			Name: "delay_scheduler_schedule_invalid_versions_total", Help: "Versions of schedules that were invalid or over a limit.",
		}),
		lastSkipped: prometheus.NewGauge(prometheus.GaugeOpts{
			Name: "delay_scheduler_schedule_last_skipped_timestamp_seconds", Help: "When this process last skipped a run or had one rejected, or 0.",
		}),
		schedules: prometheus.NewDesc("delay_scheduler_schedules", "Schedules in this process's partitions, by state.", []string{"state"}, nil),
		lag:       prometheus.NewDesc("delay_scheduler_schedule_lag_seconds", "Age of the oldest run that is not written yet.", nil, nil),
	}
	m.onTime = m.runs.WithLabelValues("on_time")
	m.late = m.runs.WithLabelValues("late")
	m.skipped = m.runs.WithLabelValues("skipped")
	m.rejected = m.runs.WithLabelValues("rejected")
	return m
}

// wrote updates the metrics for a batch of runs that was written and committed.
func (m *metrics) wrote(b *batch, now int64) {
	var late, rejected int
	for i := range b.runs {
		switch t := b.runs[i].Tag.(*ticket); {
		case t.err != nil:
			rejected++
		case t.due < now:
			late++
		}
	}
	m.onTime.Add(float64(len(b.runs) - late - rejected))
	m.late.Add(float64(late))
	m.rejected.Add(float64(rejected))
	m.skipped.Add(float64(b.skipped))
	if rejected > 0 || b.skipped > 0 {
		m.lastSkipped.Set(float64(now) / 1000)
	}
}

// Describe implements prometheus.Collector.
func (r *Runner) Describe(ch chan<- *prometheus.Desc) { prometheus.DescribeByCollect(r, ch) }

// Collect implements prometheus.Collector.
func (r *Runner) Collect(ch chan<- prometheus.Metric) {
	r.mu.Lock()
	partitions := r.partitions
	r.mu.Unlock()
	var sum counts
	var lag int64
	for _, p := range partitions {
		s := p.status.get()
		if s.deleted {
			continue
		}
		sum.valid += s.counts.valid
		sum.paused += s.counts.paused
		sum.invalid += s.counts.invalid
		if s.next > 0 {
			lag = max(lag, r.now()-s.next)
		}
	}
	m := r.metrics
	for state, n := range map[string]int{"valid": sum.valid, "paused": sum.paused, "invalid": sum.invalid} {
		ch <- prometheus.MustNewConstMetric(m.schedules, prometheus.GaugeValue, float64(n), state)
	}
	ch <- prometheus.MustNewConstMetric(m.lag, prometheus.GaugeValue, float64(lag)/1000)
	m.runs.Collect(ch)
	m.invalid.Collect(ch)
	m.lastSkipped.Collect(ch)
}
