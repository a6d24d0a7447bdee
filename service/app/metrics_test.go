package app

import (
	"fmt"
	"net/http"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"delay-scheduler/internal/testing/testkafka"
	"delay-scheduler/service/http/topicmetrics"
)

// scraped starts a process with one record pending in partition 0 and two in partition 1. It returns
// /metrics once the page has the wanted lines, in which TOPIC stands for the source.
func scraped(t *testing.T, per string, want ...string) (r *running, page string) {
	t.Helper()
	b := testkafka.Fake(t)
	base, c := planned(t, b, 24*time.Hour)
	c.HTTP.MetricsPer = per
	c.DeadLetters.Enabled, c.DeadLetters.DataDir = true, t.TempDir()
	for _, partition := range []int32{0, 1, 1} {
		testkafka.ProduceTo(t, b, &kgo.Record{Topic: base + "-delay", Partition: partition, Headers: []kgo.RecordHeader{
			{Key: "target-topic", Value: []byte(base)}, {Key: "delay-ms", Value: []byte("3600000")},
		}})
	}
	r = run(t, c)
	t.Cleanup(func() { r.stop(); require.NoError(t, r.ended()) })
	r.awaitReady()
	want = append(want, "delay_scheduler_unread_dead_letters{") // The DLQ service has a registry of its own.
	for _, line := range want {
		line = strings.ReplaceAll(line, "TOPIC", base+"-delay")
		require.Eventually(t, func() bool {
			_, page = ask(t, http.DefaultClient, "http://"+r.Address()+"/metrics", "")
			return strings.Contains(page, line)
		}, waitLimit, 20*time.Millisecond, "no %s", line)
	}
	return r, page
}

func TestMetricsPerTopicHaveNoPartitionLabel(t *testing.T) {
	_, page := scraped(t, "topic",
		`delay_scheduler_pending_records{topic="TOPIC"} 3`+"\n",
		`delay_scheduler_log_end_offset{topic="TOPIC"} 3`+"\n",
		`delay_scheduler_retention_at_risk_records{topic="TOPIC"} 0`+"\n")
	require.NotContains(t, page, `partition="`)
	require.NotContains(t, page, "delay_scheduler_watermark_offset")
}

// The test reads the metric descriptors, so it also covers metrics that have no series yet.
func TestPartitionMetricsAggregateByTopic(t *testing.T) {
	r, _ := scraped(t, "partition",
		`delay_scheduler_pending_records{partition="0",topic="TOPIC"} 1`+"\n",
		`delay_scheduler_pending_records{partition="1",topic="TOPIC"} 2`+"\n")
	descs := make(chan *prometheus.Desc)
	go func() {
		defer close(descs)
		r.registry.Describe(descs)
	}()
	perPartition := regexp.MustCompile(`fqName: "(\w+)".*variableLabels: \{.*\bpartition\b`)
	var names []string
	for d := range descs {
		if m := perPartition.FindStringSubmatch(d.String()); m != nil {
			names = append(names, m[1])
		}
	}
	require.Contains(t, names, "delay_scheduler_retention_margin_seconds")
	for _, name := range names {
		require.False(t, strings.HasSuffix(name, "_total"), "%s would fall when a partition moves: count it by topic", name)
		one := prometheus.NewRegistry()
		one.MustRegister(prometheus.NewGauge(prometheus.GaugeOpts{Name: name, ConstLabels: prometheus.Labels{"partition": "0"}}))
		families, err := topicmetrics.Gatherer(one).Gather()
		require.NoError(t, err)
		require.NotContains(t, fmt.Sprint(families), `"partition"`, "%s has a partition label: give it a rule in service/http/topicmetrics", name)
	}
}
