package topicmetrics

import (
	"errors"
	"os"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
	dto "github.com/prometheus/client_model/go"
	"github.com/stretchr/testify/require"
)

// gauge registers a gauge with a value for each partition of each topic.
func gauge(reg *prometheus.Registry, name string, topics map[string][]float64) *prometheus.GaugeVec {
	g := prometheus.NewGaugeVec(prometheus.GaugeOpts{Name: "delay_scheduler_" + name, Help: "Help."}, []string{"topic", "partition"})
	reg.MustRegister(g)
	for topic, values := range topics {
		for partition, v := range values {
			g.WithLabelValues(topic, strconv.Itoa(partition)).Set(v)
		}
	}
	return g
}

// series returns the gathered series in order, each as "name label=value ... value".
func series(t *testing.T, g prometheus.Gatherer) (lines []string) {
	t.Helper()
	families, err := g.Gather()
	require.NoError(t, err)
	for _, f := range families {
		for _, m := range f.GetMetric() {
			words := []string{strings.TrimPrefix(f.GetName(), "delay_scheduler_")}
			for _, l := range m.GetLabel() {
				words = append(words, l.GetName()+"="+l.GetValue())
			}
			value := m.GetGauge().GetValue() + m.GetCounter().GetValue()
			lines = append(lines, strings.Join(append(words, strconv.FormatFloat(value, 'f', -1, 64)), " "))
		}
	}
	return lines
}

func TestPerTopicGaugeIsSumMinOrMaxOfItsPartitions(t *testing.T) {
	for _, c := range []struct {
		name   string
		values []float64
		want   string
	}{
		{"pending_records", []float64{3, 0, 4}, "7"},
		{"oldest_overdue_seconds", []float64{0, 9, 2}, "9"},
		{"completed_set_bytes", []float64{4000, 4000}, "4000"},
		{"rebuild_share", []float64{1, 0, 0.5}, "0"},
		{"retention_margin_seconds", []float64{60, -5, 0}, "-5"},
		{"next_due_timestamp_seconds", []float64{0, 200, 0, 100, 300, 0}, "100"},
		{"next_due_timestamp_seconds", []float64{0, 0}, "0"},
		{"payload_horizon_timestamp_seconds", []float64{100, 0}, "100"},
	} {
		reg := prometheus.NewRegistry()
		gauge(reg, c.name, map[string][]float64{"a": c.values, "a-b": {1}})
		require.Equal(t, []string{c.name + " topic=a " + c.want, c.name + " topic=a-b 1"}, series(t, Gatherer(reg)), "%v", c.values)
	}
}

func TestWatermarkIsOmittedAndGaugeWithoutRuleStaysPerPartition(t *testing.T) {
	reg := prometheus.NewRegistry()
	gauge(reg, "watermark_offset", map[string][]float64{"a": {1, 2}})
	gauge(reg, "unknown", map[string][]float64{"a": {1, 2}})
	require.Equal(t, []string{"unknown partition=0 topic=a 1", "unknown partition=1 topic=a 2"}, series(t, Gatherer(reg)))
}

func TestCountersKeepPartitionLabelInPerTopicMetrics(t *testing.T) {
	reg := prometheus.NewRegistry()
	c := prometheus.NewCounterVec(prometheus.CounterOpts{Name: "delay_scheduler_pending_records"}, []string{"topic", "partition"})
	reg.MustRegister(c)
	c.WithLabelValues("a", "0").Inc()
	require.Equal(t, []string{"pending_records partition=0 topic=a 1"}, series(t, Gatherer(reg)))
}

func TestPerTopicGaugeOmitsRevokedPartitions(t *testing.T) {
	reg := prometheus.NewRegistry()
	g := gauge(reg, "pending_records", map[string][]float64{"a": {1, 2}, "b": {4}})
	before, perTopic := series(t, reg), Gatherer(reg)
	require.Equal(t, []string{"pending_records topic=a 3", "pending_records topic=b 4"}, series(t, perTopic))
	require.Equal(t, before, series(t, reg))
	require.Equal(t, 2, g.DeletePartialMatch(prometheus.Labels{"partition": "0"}))
	require.Equal(t, []string{"pending_records topic=a 2"}, series(t, perTopic))
}

func TestPerTopicMetricsReturnPrometheusGatherError(t *testing.T) {
	failure := errors.New("collected twice")
	_, err := Gatherer(prometheus.GathererFunc(func() ([]*dto.MetricFamily, error) { return nil, failure })).Gather()
	require.ErrorIs(t, err, failure)
}

func read(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile("../../../" + path)
	require.NoError(t, err)
	return string(text)
}

// Alerts and dashboards must work with metrics per partition and per topic (http.metrics_per). So each query must
// combine partitions with the operator that Gatherer uses for that metric.
func TestAlertQueriesCombinePartitionsAsPerTopicMetricsDo(t *testing.T) {
	operator := map[rule]string{sum: "sum", maximum: "max", minimum: "min", earliest: "min"}
	aggregation := regexp.MustCompile(`\b(sum|max|min|avg|count|topk)\b`)
	for _, path := range []string{"deploy/prometheus/alerts.yaml", "deploy/grafana/dashboard.json"} {
		checked := 0
		for line := range strings.Lines(read(t, path)) {
			for name, r := range rules {
				before, _, found := strings.Cut(line, name)
				if !found {
					continue
				}
				require.NotEqual(t, omit, r, "%s uses %s, which is absent per topic", path, name)
				if outer := aggregation.FindAllString(before, -1); strings.Contains(before, "expr") || outer != nil {
					require.NotEmpty(t, outer, "%s: %s", path, line)
					require.Equal(t, operator[r], outer[len(outer)-1], "%s: %s", path, line)
					require.NotRegexp(t, `partition\s*[=!]`, line, path)
					checked++
				}
			}
		}
		require.NotZero(t, checked, path)
	}
}

func TestDocsListHowEachMetricIsAggregated(t *testing.T) {
	_, section, _ := strings.Cut(read(t, "docs/reference/metrics.md"), "\n## Per-topic metrics\n")
	section, _, _ = strings.Cut(section, "\n## ")
	named := map[string]rule{"Sum": sum, "Maximum": maximum, "Minimum": minimum, "Earliest": earliest, "Left": omit}
	documented := map[string]rule{}
	for _, row := range regexp.MustCompile("(?m)^\\| (\\w+).*? \\| (`.*) \\|$").FindAllStringSubmatch(section, -1) {
		require.Contains(t, named, row[1])
		for _, name := range regexp.MustCompile("`(\\w+)`").FindAllStringSubmatch(row[2], -1) {
			documented["delay_scheduler_"+name[1]] = named[row[1]]
		}
	}
	require.Equal(t, rules, documented)
}
