package targets

import (
	"strconv"
	"strings"

	"github.com/prometheus/client_golang/prometheus"

	"delay-scheduler/internal/base/boottime"
)

// The label values of these metrics are bounded: operators choose the paused targets, and the configuration lists
// the rate limits. Rate-limited targets get no label of their own, because producers choose their names.
// No label names a tenant.
var (
	pausedDesc   = prometheus.NewDesc("delay_scheduler_target_paused", "1 for each paused target.", []string{"target"}, nil)
	limitDesc    = prometheus.NewDesc("delay_scheduler_target_rate_limit", "Records a second that the group may send to each target of an entry of targets.limits.", []string{"limit", "topics"}, nil)
	shareDesc    = prometheus.NewDesc("delay_scheduler_target_rate_share", "Records a second that this process may send, summed over the entry's targets that it is sending to.", []string{"limit", "topics"}, nil)
	fallbackDesc = prometheus.NewDesc("delay_scheduler_target_rate_fallback", "1 while rate limits are divided by the number of members, because the state topic cannot be used.", nil, nil)
)

// Describe implements prometheus.Collector.
func (m *Member) Describe(ch chan<- *prometheus.Desc) {
	for _, d := range []*prometheus.Desc{pausedDesc, limitDesc, shareDesc, fallbackDesc} {
		ch <- d
	}
}

// Collect implements prometheus.Collector.
func (m *Member) Collect(ch chan<- prometheus.Metric) {
	gauge := func(d *prometheus.Desc, value float64, labels ...string) {
		ch <- prometheus.MustNewConstMetric(d, prometheus.GaugeValue, value, labels...)
	}
	for target := range m.Pauses() {
		gauge(pausedDesc, 1, target)
	}
	shares, failing := m.Limiter.shares(boottime.Now())
	for i, limit := range m.config.Targets.Limits {
		patterns := limit.TargetPatterns()
		if len(patterns) == 0 {
			continue
		}
		labels := []string{strconv.Itoa(i), strings.Join(patterns, ",")}
		gauge(limitDesc, limit.PerSecond(), labels...)
		gauge(shareDesc, shares[i], labels...)
	}
	fallback := 0.0
	if failing {
		fallback = 1
	}
	gauge(fallbackDesc, fallback)
}
