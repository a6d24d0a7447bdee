package forward

import (
	"maps"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"delay-scheduler/delay"
)

// Producers choose the targets, so only a limited number of names become label values.
const (
	maxTargetLabels = 100
	// maxUnprovenLabels is the lower limit for a target that has accepted no record. Invented names thus leave room for real ones.
	maxUnprovenLabels = 20
	// labelKeptFor is how long a name counts against the limits after its last failure.
	labelKeptFor = 24 * time.Hour
	// otherTargets stands for all further targets. No topic can have this name.
	otherTargets = "(other)"
)

var (
	targetFailingDesc = prometheus.NewDesc(namespace+"_target_failing",
		"1 for each failing target whose records wait or are dead-lettered.", []string{"target"}, nil)
	awaitingTargetDesc = prometheus.NewDesc(namespace+"_source_awaiting_target",
		"1 for each source with due records that wait for a failing target.", []string{"topic"}, nil)
)

// failingTargets exports the failing targets, and the sources that wait for them. Forwarder.mu guards labels.
type failingTargets struct {
	f      *Forwarder
	labels map[string]time.Duration // when each target was last exported
}

func newFailingTargets(f *Forwarder) *failingTargets {
	return &failingTargets{f: f, labels: map[string]time.Duration{}}
}

// Describe implements prometheus.Collector.
func (c *failingTargets) Describe(ch chan<- *prometheus.Desc) {
	ch <- targetFailingDesc
	ch <- awaitingTargetDesc
}

// Collect implements prometheus.Collector.
func (c *failingTargets) Collect(ch chan<- prometheus.Metric) {
	targets, sources := c.read()
	for target := range targets {
		ch <- prometheus.MustNewConstMetric(targetFailingDesc, prometheus.GaugeValue, 1, target)
	}
	for source := range sources {
		ch <- prometheus.MustNewConstMetric(awaitingTargetDesc, prometheus.GaugeValue, 1, source)
	}
}

func (c *failingTargets) read() (targets, sources map[string]bool) {
	c.f.mu.Lock()
	defer c.f.mu.Unlock()
	at := c.f.boot()
	maps.DeleteFunc(c.labels, func(_ string, last time.Duration) bool { return at-last >= labelKeptFor })
	targets = map[string]bool{}
	sources = map[string]bool{}
	for _, l := range c.f.lanes.byName {
		if l.isDLQ || c.f.failure(l, at) == "" {
			continue
		}
		targets[c.label(l, at)] = true
		if l.givenUp() { // Its records no longer wait, so it explains no overdue record.
			continue
		}
		for _, w := range l.waiting.waiters {
			if w.port != nil {
				sources[w.port.topic] = true
			}
		}
	}
	return targets, sources
}

func (c *failingTargets) label(l *sharedLane, at time.Duration) string {
	limit := maxUnprovenLabels
	if l.written || l.parent != nil {
		limit = maxTargetLabels
	}
	_, known := c.labels[l.target]
	fits := known || len(c.labels) < limit
	if !fits || !delay.ValidTopic(l.target) {
		return otherTargets
	}
	c.labels[l.target] = at
	return l.target
}
