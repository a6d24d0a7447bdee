package forward

import (
	"github.com/prometheus/client_golang/prometheus"

	"delay-scheduler/delay"
	"delay-scheduler/internal/figures"
	"delay-scheduler/internal/kafkaio"
)

const namespace = "delay_scheduler"

// latenessBuckets are the upper bounds of the lateness histogram, in seconds.
var latenessBuckets = figures.LatenessBuckets

// metrics holds the forwarder's counters. No label value comes from a record, so cardinality is bounded.
type metrics struct {
	forwarded   prometheus.Counter
	deadLetters *prometheus.CounterVec
	byReason    map[delay.Reason]prometheus.Counter
	lateness    prometheus.Histogram
	returned    prometheus.Counter
	inDoubt     prometheus.Counter
	parks       *prometheus.CounterVec
}

func newMetrics(f *Forwarder, reg prometheus.Registerer) *metrics {
	m := &metrics{
		forwarded: counter("forwarded_records_total", "Records that every in-sync replica of their target has acknowledged."),
		deadLetters: prometheus.NewCounterVec(prometheus.CounterOpts{
			Namespace: namespace, Name: "dead_letters_total",
			Help: "Records that their dead-letter topic has acknowledged, by reason.",
		}, []string{"reason"}),
		byReason: map[delay.Reason]prometheus.Counter{},
		lateness: prometheus.NewHistogram(prometheus.HistogramOpts{
			Namespace: namespace, Name: "lateness_seconds",
			Help:    "Time from a record's due time to its acknowledgement by the target.",
			Buckets: latenessBuckets[:],
		}),
		returned: counter("returned_total", "Sends that failed without writing the record and are retried."),
		inDoubt:  counter("in_doubt_total", "Sends with an unknown outcome: the record may have been written."),
		parks: prometheus.NewCounterVec(prometheus.CounterOpts{
			Namespace: namespace, Name: "parks_total",
			Help: "Times that sending to a target was paused after an error, by error class.",
		}, []string{"class"}),
	}
	for _, r := range delay.Reasons() {
		m.byReason[r] = m.deadLetters.WithLabelValues(string(r))
	}
	for c := kafkaio.Transient; c <= kafkaio.Fatal; c++ {
		m.parks.WithLabelValues(className(c))
	}
	if reg != nil {
		reg.MustRegister(m.forwarded, m.deadLetters, m.lateness, m.returned, m.inDoubt, m.parks, newFailingTargets(f))
		reg.MustRegister(gauges(f)...)
	}
	return m
}

func counter(name, help string) prometheus.Counter {
	return prometheus.NewCounter(prometheus.CounterOpts{Namespace: namespace, Name: name, Help: help})
}

// gauges returns the gauges, which read the forwarder's state at scrape time.
func gauges(f *Forwarder) []prometheus.Collector {
	gauge := func(name, help string, labels prometheus.Labels, read func() float64) prometheus.Collector {
		return prometheus.NewGaugeFunc(prometheus.GaugeOpts{
			Namespace: namespace, Name: name, Help: help, ConstLabels: labels,
		}, read)
	}
	all := []prometheus.Collector{
		gauge("in_flight_bytes", "Bytes passed to the producer and not yet acknowledged.", nil, func() float64 {
			f.mu.Lock()
			defer f.mu.Unlock()
			return float64(f.admission.capacity.used)
		}),
		gauge("in_flight_limit_bytes", "Limit on bytes in flight (memory.max_in_flight).", nil, func() float64 {
			return float64(f.opts.MaxInFlight)
		}),
	}
	for s := range laneStates {
		all = append(all, gauge("lanes", "Lanes (send queues for target topics), by state.", prometheus.Labels{"state": s.String()}, func() float64 {
			return float64(f.countLanes(s))
		}))
	}
	return all
}

// deadLetter counts a dead letter. It ignores unknown reasons, which keeps the label bounded.
func (m *metrics) deadLetter(r delay.Reason) {
	if c, ok := m.byReason[r]; ok {
		c.Inc()
	}
}

func (m *metrics) late(ms int64) { m.lateness.Observe(float64(ms) / 1000) }

var classNames = map[kafkaio.Class]string{
	kafkaio.Transient: "transient", kafkaio.UnknownTopic: "unknown-topic", kafkaio.NotAuthorized: "not-authorized",
	kafkaio.TooLarge: "too-large", kafkaio.Rejected: "rejected", kafkaio.Fatal: "fatal", kafkaio.Aborted: "aborted",
}

func className(c kafkaio.Class) string {
	if name, ok := classNames[c]; ok {
		return name
	}
	return "unknown"
}
