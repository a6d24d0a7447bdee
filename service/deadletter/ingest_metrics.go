package deadletter

import (
	"strings"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"delay-scheduler/internal/base/wall"
)

const namespace = "delay_scheduler"

// These limits bound the cardinality of metric labels, whose values come from records.
const (
	maxTopicLabels  = 100
	maxReasonLabels = 50
	maxClassLabels  = 50
	// otherLabel replaces new label values once the limit is reached.
	otherLabel = "other"
	// maxLabelLength limits the bytes of a label value. A longer one is cut at the front, because class names differ at the end.
	maxLabelLength = 120
)

// readerMetrics are the metrics of ingestion and the store. Only the ingestWriter's goroutine may use the fields
// topics, reasons and classes.
type readerMetrics struct {
	incidents *prometheus.CounterVec
	lost      prometheus.Counter
	open      atomic.Pointer[openGroups]   // nil until the store has been queried
	replayed  atomic.Pointer[replayTotals] // nil until the store has been queried

	topics, reasons, classes labels
}

type openGroups struct {
	count  int
	oldest time.Time
}

// replayWindow is how long after its start a replay counts in the replayed_records gauge.
const replayWindow = 24 * time.Hour

type replayTotals struct{ sent, skipped, left, diedAgain int64 }

func tallyReplays(all []Replay, now time.Time) *replayTotals {
	t := &replayTotals{}
	for i := range all {
		if r := &all[i]; now.Sub(r.Began) < replayWindow {
			t.sent += r.Sent
			t.skipped += r.Skipped
			t.left += r.Left
			t.diedAgain += r.DiedAgain
		}
	}
	return t
}

func newReaderMetrics(r *Reader, reg prometheus.Registerer) *readerMetrics {
	m := &readerMetrics{
		incidents: prometheus.NewCounterVec(prometheus.CounterOpts{
			Namespace: namespace, Name: "incidents_total", Help: "Dead letters stored, by topic, reason and error class. Values beyond 100 topics, 50 reasons or 50 classes are \"other\".",
		}, []string{"topic", "reason", "class"}),
		lost: prometheus.NewCounter(prometheus.CounterOpts{
			Namespace: namespace, Name: "incidents_lost_total", Help: "Offsets of dead-letter topics that were deleted before they were read.",
		}),
		topics: labels{limit: maxTopicLabels}, reasons: labels{limit: maxReasonLabels}, classes: labels{limit: maxClassLabels},
	}
	m.incidents.WithLabelValues(otherLabel, otherLabel, otherLabel) // Export the counter before the first dead letter.
	if reg != nil {
		reg.MustRegister(m.incidents, m.lost, readerGauges{r})
	}
	return m
}

// written updates the metrics after a Page is stored. It counts the new incidents and the offsets that were deleted unread.
func (m *readerMetrics) written(p *Page) {
	m.lost.Add(float64(p.Lost))
	type kind struct{ reason, class string }
	counts := map[kind]int{}
	for i := range p.Incidents {
		counts[kind{string(p.Incidents[i].Reason), p.Incidents[i].Class}]++
	}
	for k, n := range counts {
		m.incidents.WithLabelValues(m.topics.of(p.Log.Topic), m.reasons.of(k.reason), m.classes.of(k.class)).Add(float64(n))
	}
}

// labels limits a label's cardinality: after limit distinct values, new ones become otherLabel.
type labels struct {
	limit int
	seen  map[string]string
}

func (l *labels) of(value string) string {
	if known, ok := l.seen[value]; ok {
		return known
	}
	if len(l.seen) >= l.limit {
		return otherLabel
	}
	if l.seen == nil {
		l.seen = map[string]string{}
	}
	// Clone the value, because a substring would keep its whole backing array alive.
	value = strings.Clone(value)
	shown := strings.ToValidUTF8(value[max(0, len(value)-maxLabelLength):], "")
	l.seen[value] = shown
	return shown
}

// readerGauges is the collector of the Reader's gauges, which are computed on each scrape.
type readerGauges struct{ *Reader }

var (
	openGroupsDesc = prometheus.NewDesc(namespace+"_open_incident_groups", "Error groups that are neither acknowledged nor resolved.", nil, nil)
	oldestOpenDesc = prometheus.NewDesc(namespace+"_oldest_open_incident_seconds", "Age of the oldest open incident of the open error groups; 0 if there is none.", nil, nil)
	replayedDesc   = prometheus.NewDesc(namespace+"_replayed_records", "Records in replays started in the last 24 hours, by outcome: sent, skipped, left, died_again (sent, then dead-lettered again).", []string{"outcome"}, nil)
	unreadDesc     = prometheus.NewDesc(namespace+"_unread_dead_letters", "Lag of the incident store behind a dead-letter topic, in offsets, over this process's partitions.", []string{"topic"}, nil)
)

// Describe implements prometheus.Collector.
func (g readerGauges) Describe(ch chan<- *prometheus.Desc) {
	ch <- openGroupsDesc
	ch <- oldestOpenDesc
	ch <- replayedDesc
	ch <- unreadDesc
}

// Collect implements prometheus.Collector.
func (g readerGauges) Collect(ch chan<- prometheus.Metric) {
	if open := g.metrics.open.Load(); open != nil {
		age := 0.0
		if !open.oldest.IsZero() {
			age = max(wall.Since(open.oldest).Seconds(), 0)
		}
		ch <- prometheus.MustNewConstMetric(openGroupsDesc, prometheus.GaugeValue, float64(open.count))
		ch <- prometheus.MustNewConstMetric(oldestOpenDesc, prometheus.GaugeValue, age)
	}
	if t := g.metrics.replayed.Load(); t != nil {
		for outcome, n := range map[string]int64{"sent": t.sent, "skipped": t.skipped, "left": t.left, "died_again": t.diedAgain} {
			ch <- prometheus.MustNewConstMetric(replayedDesc, prometheus.GaugeValue, float64(n), outcome)
		}
	}
	lags := map[string]int64{}
	for _, p := range g.current() {
		topic := p.claim.Topic
		if _, ok := lags[topic]; !ok && len(lags) >= maxTopicLabels {
			topic = otherLabel
		}
		lags[topic] += p.lag()
	}
	for topic, lag := range lags {
		ch <- prometheus.MustNewConstMetric(unreadDesc, prometheus.GaugeValue, float64(lag), topic)
	}
}
