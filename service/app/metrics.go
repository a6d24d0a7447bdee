package app

import (
	"slices"
	"strings"

	"github.com/prometheus/client_golang/prometheus"

	"delay-scheduler/forward"
	"delay-scheduler/scheduler"
	"delay-scheduler/service/cluster/monitor"
	"delay-scheduler/service/deadletter"
	"delay-scheduler/service/http/topicmetrics"
	"delay-scheduler/service/schedules/runner"
	"delay-scheduler/service/targets"
)

func (a *App) metrics() prometheus.Gatherer {
	if a.config.HTTP.MetricsPer == "topic" {
		// Aggregate the series by topic before merging, so that prometheus.Gatherers has fewer series to check and sort.
		return prometheus.Gatherers{topicmetrics.Gatherer(a.registry), a.dlq}
	}
	return prometheus.Gatherers{a.registry, a.dlq}
}

// infoGauge names the process's service and what it runs, so that alerts can tell apart the services of one scrape job.
func (a *App) infoGauge() prometheus.Collector {
	info := prometheus.NewGaugeVec(prometheus.GaugeOpts{
		Name: "delay_scheduler_info", Help: "1 for each role of the process: scheduler, dlq.",
	}, []string{"group_id", "runs"})
	group := strings.ToValidUTF8(a.config.Group.ID, "?")
	if !a.dlqOnly {
		info.WithLabelValues(group, "scheduler").Set(1)
	}
	if a.dlqOnly || a.config.DeadLetters.Enabled {
		info.WithLabelValues(group, "dlq").Set(1)
	}
	return info
}

// healthGauges exports the process's readiness, and a count for each possible reason for being degraded. A reason
// that does not apply is exported as 0, so that every series always exists.
type healthGauges struct {
	health          *health
	ready, degraded *prometheus.Desc
}

func newHealthGauges(h *health) *healthGauges {
	return &healthGauges{
		health:   h,
		ready:    prometheus.NewDesc("delay_scheduler_ready", "1 if the process is ready, otherwise 0.", nil, nil),
		degraded: prometheus.NewDesc("delay_scheduler_degraded", "Degraded components, by reason.", []string{"reason"}, nil),
	}
}

// Describe implements prometheus.Collector.
func (g *healthGauges) Describe(ch chan<- *prometheus.Desc) {
	ch <- g.ready
	ch <- g.degraded
}

// Collect implements prometheus.Collector.
func (g *healthGauges) Collect(ch chan<- prometheus.Metric) {
	now := g.health.now()
	ready := 0.0
	if now.Ready {
		ready = 1
	}
	ch <- prometheus.MustNewConstMetric(g.ready, prometheus.GaugeValue, ready)
	counts := map[string]float64{}
	for _, reason := range slices.Concat(scheduler.DegradedReasons(), forward.DegradedReasons(), deadletter.DegradedReasons(), monitor.TroubleReasons(), runner.DegradedReasons(), targets.DegradedReasons()) {
		counts[reason] = 0
	}
	for _, t := range now.Degraded {
		counts[t.Reason]++
	}
	for reason, n := range counts {
		ch <- prometheus.MustNewConstMetric(g.degraded, prometheus.GaugeValue, n, reason)
	}
}
