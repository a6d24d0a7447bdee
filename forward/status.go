package forward

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	dto "github.com/prometheus/client_model/go"

	"delay-scheduler/delay"
	"delay-scheduler/internal/figures"
	"delay-scheduler/internal/kafkaio"
)

// LaneStatus is the state of one target, for the status API.
type LaneStatus struct {
	Target        string     `json:"target"`
	State         string     `json:"state"` // resolving, open (healthy), half-open (recovering), parked
	Since         time.Time  `json:"since"`
	InFlight      int        `json:"in_flight"`
	InFlightBytes int64      `json:"in_flight_bytes"`
	Waiting       int        `json:"waiting"`              // dead letters queued for this topic
	GivenUp       bool       `json:"given_up"`             // the target's records currently go to the dead-letter topic
	Error         string     `json:"error,omitempty"`      // the current error, if the target is failing and that affects records
	NextProbe     *time.Time `json:"next_probe,omitempty"` // when a failing target is checked again
	// LastError is the latest error for the target or one of its records. It is kept after the target recovers,
	// until the target has been idle for Options.IdleAfter.
	LastError   string     `json:"last_error,omitempty"`
	LastErrorAt *time.Time `json:"last_error_at,omitempty"`
}

// Lanes returns the status of all lanes, sorted by name.
func (f *Forwarder) Lanes() []LaneStatus {
	f.mu.Lock()
	defer f.mu.Unlock()
	at := f.boot()
	all := make([]LaneStatus, 0, len(f.lanes.byName))
	for _, l := range f.lanes.byName {
		s := LaneStatus{
			Target: l.name, State: l.state.String(), Since: f.wall(l.since),
			InFlight: l.inFlight, InFlightBytes: l.used, Waiting: f.dlq.count(l.name), GivenUp: l.givenUp(),
		}
		s.Error, _ = f.stalled(l, at)
		affects := f.affectsRecords(l, at)
		// Without a record to test the target, no write may ever confirm what a probe has found.
		presumedRecovered := l.state == recovering && l.probeFailed
		if l.err != nil && affects && !presumedRecovered {
			s.Error = l.err.Error()
		}
		abandoned := l.parkedAsRefused() && !affects // such as a mistyped name whose records were cancelled
		if l.lastErr != nil && !abandoned {
			last := f.wall(l.lastErrAt)
			s.LastError = l.lastErr.Error()
			s.LastErrorAt = &last
		}
		if l.state == parked {
			next := f.wall(l.nextProbe)
			s.NextProbe = &next
		}
		all = append(all, s)
	}
	slices.SortFunc(all, func(a, b LaneStatus) int { return strings.Compare(a.Target, b.Target) })
	return all
}

// Reasons for which the forwarder reports itself degraded.
const (
	// degradedProducer means that the producer has failed, so nothing is sent.
	degradedProducer = "producer"
	// DegradedLane means that a target is failing, so its records wait or are dead-lettered.
	DegradedLane = "lane"
	// degradedDeadLetterTopic means that a dead-letter topic rejects some or all records, which stay pending.
	degradedDeadLetterTopic = "dead_letter_topic"
)

// DegradedReasons lists all reasons, so that a metric can export zeros for them.
func DegradedReasons() []string {
	return []string{degradedProducer, DegradedLane, degradedDeadLetterTopic, kafkaio.DegradedQuota, kafkaio.DegradedOtherCluster}
}

// Degraded returns the current problems, sorted by reason and subject.
func (f *Forwarder) Degraded() []kafkaio.Trouble {
	f.mu.Lock()
	defer f.mu.Unlock()
	at := f.boot()
	var all []kafkaio.Trouble
	if f.producer.err != nil {
		all = append(all, kafkaio.Trouble{Reason: degradedProducer, Subject: "producer", Detail: f.producer.err.Error()})
	}
	for _, l := range f.lanes.byName {
		reason := DegradedLane
		if l.isDLQ {
			reason = degradedDeadLetterTopic
		}
		switch failure := f.failure(l, at); {
		case failure != "":
			all = append(all, kafkaio.Trouble{Reason: reason, Subject: l.name, Detail: failure})
		case l.stuckAt != notYet && at-l.stuckAt < 2*f.opts.ProbeMax:
			// Report a rejected dead letter only if the rejection is recent. A lasting problem stays visible, because the
			// dead letter is sent and rejected again every Options.ProbeMax.
			all = append(all, kafkaio.Trouble{Reason: degradedDeadLetterTopic, Subject: l.name, Detail: fmt.Sprintf(
				"rejects dead letters, which stay pending: %v", l.stuckErr.Err)})
		}
	}
	slices.SortFunc(all, func(a, b kafkaio.Trouble) int {
		return cmp.Or(strings.Compare(a.Reason, b.Reason), strings.Compare(a.Subject, b.Subject))
	})
	return all
}

// failure returns why a lane's records wait or are dead-lettered, or "" if they do not. Called with mu held.
func (f *Forwarder) failure(l *sharedLane, at time.Duration) string {
	// A topic that denies only writes passes every probe, so only a write shows that it has recovered.
	deniedWrite := l.refused.ongoing() && !l.probeFailed
	unconfirmed := l.state == recovering && deniedWrite
	failing := l.state == parked || unconfirmed
	if failing && f.affectsRecords(l, at) {
		return l.err.Error()
	}
	if silence, throttled := f.stalled(l, at); !throttled { // The producer reports throttling itself.
		return silence
	}
	return ""
}

// wantedFor is how long a failing target is reported after records were last offered or announced for it. It outlasts the
// 5 s from Port.Expect to the due time.
const wantedFor = 6 * time.Second

// affectsRecords reports whether records wait for a failing lane, or were dead-lettered because of it. Called with mu held.
func (f *Forwarder) affectsRecords(l *sharedLane, at time.Duration) bool {
	switch {
	case !l.waiting.empty(), l.inFlight > 0, f.dlq.count(l.name) > 0:
		return true
	case l.refused.diverted:
		return true
	}
	return at-l.usedAt < wantedFor
}

func (f *Forwarder) countLanes(s laneState) int {
	f.mu.Lock()
	defer f.mu.Unlock()
	n := 0
	for _, l := range f.lanes.byName {
		if l.state == s {
			n++
		}
	}
	return n
}

const (
	readingEvery = 10 * time.Second
	readingsKept = 8 // enough snapshots to cover recentFor
	recentFor    = time.Minute
)

// reading is a snapshot of the forwarder's metrics. Forwarder.Activity computes rates from the difference of two snapshots.
type reading struct {
	at           time.Duration // when the snapshot was taken, in boot time
	deadLettered int64
	forwarded    int64
	within       [len(latenessBuckets)]int64 // for each histogram bucket, how many forwarded records were at most that late
}

// history holds the latest snapshots of the metrics, oldest first, for Activity. It is never empty.
type history struct {
	mu       sync.Mutex
	start    time.Duration // when the first snapshot was taken
	readings []reading
}

func (m *metrics) read(at time.Duration) reading {
	r := reading{at: at}
	var metric dto.Metric
	for _, c := range m.byReason {
		_ = c.Write(&metric) // Write never fails for a counter or a histogram.
		r.deadLettered += int64(metric.GetCounter().GetValue())
	}
	_ = m.lateness.Write(&metric)
	r.forwarded = int64(metric.GetHistogram().GetSampleCount())
	for i, b := range metric.GetHistogram().GetBucket() {
		r.within[i] = int64(b.GetCumulativeCount())
	}
	return r
}

func (h *history) update(m *metrics, at time.Duration) {
	h.mu.Lock()
	defer h.mu.Unlock()
	n := len(h.readings)
	if n == 0 {
		h.start = at
	} else if at-h.readings[n-1].at < readingEvery {
		return
	}
	h.readings = append(slices.Delete(h.readings, 0, max(n+1-readingsKept, 0)), m.read(at))
}

// Activity returns the rates and the lateness of the last minute and since the start.
func (f *Forwarder) Activity() figures.Activity {
	f.history.mu.Lock()
	defer f.history.mu.Unlock()
	readings := f.history.readings
	now := f.metrics.read(f.boot())
	wall := f.now().UTC()
	from := readings[0]
	for _, r := range readings[1:] {
		if now.at-r.at >= recentFor {
			from = r
		}
	}
	return figures.Activity{Recent: now.since(from, wall), Total: now.since(reading{at: f.history.start}, wall)}
}

func (r reading) since(from reading, end time.Time) figures.Period {
	p := figures.Period{End: end, Length: r.at - from.at, Forwarded: r.forwarded - from.forwarded, DeadLettered: r.deadLettered - from.deadLettered}
	for i := range p.Within {
		p.Within[i] = r.within[i] - from.within[i]
	}
	p.SetPercentiles()
	return p
}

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
