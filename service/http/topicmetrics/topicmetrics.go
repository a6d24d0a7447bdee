// Package topicmetrics turns the metrics that have a series for each partition into a series for
// each topic (http.metrics_per). It has no state: each scrape is aggregated by itself.
package topicmetrics

import (
	"maps"
	"slices"
	"strings"

	"github.com/prometheus/client_golang/prometheus"
	dto "github.com/prometheus/client_model/go"
)

const partitionLabel = "partition"

// Gatherer wraps g and combines each per-partition gauge into one series per topic. Other metrics are unchanged.
func Gatherer(g prometheus.Gatherer) prometheus.Gatherer {
	return prometheus.GathererFunc(func() ([]*dto.MetricFamily, error) {
		families, err := g.Gather() // On an error, Gather still returns what it could gather.
		out := make([]*dto.MetricFamily, 0, len(families))
		for _, f := range families {
			switch r, ok := rules[f.GetName()]; {
			case !ok || f.GetType() != dto.MetricType_GAUGE:
				out = append(out, f)
			case r != omit:
				out = append(out, &dto.MetricFamily{Name: f.Name, Help: f.Help, Type: f.Type, Unit: f.Unit, Metric: aggregate(f.GetMetric(), r)})
			}
		}
		return out, err
	})
}

// aggregate combines the series that differ only in their partition. It does not change its
// input, which shares labels and values with the collectors.
func aggregate(series []*dto.Metric, r rule) []*dto.Metric {
	combined := map[string]*dto.Metric{}
	for _, m := range series {
		k := key(m)
		value := m.GetGauge().GetValue()
		if c, ok := combined[k]; ok {
			*c.Gauge.Value = r.combine(*c.Gauge.Value, value)
			continue
		}
		combined[k] = &dto.Metric{Label: slices.DeleteFunc(slices.Clone(m.GetLabel()), isPartition), Gauge: &dto.Gauge{Value: new(value)}}
	}
	out := make([]*dto.Metric, 0, len(combined))
	for _, k := range slices.Sorted(maps.Keys(combined)) {
		out = append(out, combined[k])
	}
	return out
}

func key(m *dto.Metric) string {
	var b strings.Builder
	for _, l := range m.GetLabel() {
		if !isPartition(l) {
			b.WriteString(l.GetValue())
			b.WriteByte(0) // NUL separates the values: no topic name contains it, and it sorts first.
		}
	}
	return b.String()
}

func isPartition(l *dto.LabelPair) bool { return l.GetName() == partitionLabel }
