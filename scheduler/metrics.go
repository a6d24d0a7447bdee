package scheduler

import (
	"cmp"
	"maps"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"delay-scheduler/delay"
	"delay-scheduler/internal/figures"
	"delay-scheduler/internal/kafkaio"
)

const namespace = "delay_scheduler"

// metrics are the counters of all partition loops. Gauges are not stored here: each scrape computes them from the partitions'
// status. Labels are source topics and partitions, never anything that a producer chooses.
type metrics struct {
	inDoubt, skipped, lost, truncated, future, stalls prometheus.Counter
	commitErrors, metadataRefused, rebalances         prometheus.Counter
	evicted, refetched, gone, passes                  prometheus.Counter
	swapped, skippedBackoffs, misspelt                prometheus.Counter
	leftOut, incomplete                               prometheus.Counter
	rebuild                                           prometheus.Histogram
	retries, snoozes, givenUp                         *prometheus.CounterVec
	cancelled, unmatched, lateCancels, collisions     *prometheus.CounterVec
	carried, copiesRejected, carryErrors              *prometheus.CounterVec
	series                                            topicSeries

	// These are for the status reports.
	misspellings  misspellings
	recentRetries recentRetries
	recentIntake  recentIntake
}

func (m *metrics) carryCounters() []*prometheus.CounterVec {
	return []*prometheus.CounterVec{m.carried, m.copiesRejected, m.carryErrors}
}

func newMetrics(s *Scheduler, reg prometheus.Registerer) *metrics {
	counter := func(name, help string) prometheus.Counter {
		return prometheus.NewCounter(prometheus.CounterOpts{Namespace: namespace, Name: name, Help: help})
	}
	byTopic := func(name, help string, labels ...string) *prometheus.CounterVec {
		return prometheus.NewCounterVec(prometheus.CounterOpts{Namespace: namespace, Name: name, Help: help}, append([]string{"topic"}, labels...))
	}
	m := &metrics{
		cancelled:       byTopic("cancelled_records_total", "Pending records cancelled by name, by a replacement or by position.", "by"),
		unmatched:       byTopic("unmatched_cancels_total", "Cancels that found no pending record with their name in their partition."),
		collisions:      byTopic("name_collisions_total", "Pending records that a record with the same name and another key has replaced or cancelled."),
		lateCancels:     byTopic("late_cancels_total", "Records that were cancelled while in flight, and were delivered."),
		carried:         byTopic("carried_total", "Pending records that a copy has taken the place of."),
		copiesRejected:  byTopic("copies_rejected_total", "Copies that were ignored because their original was in flight, had ended or had another copy."),
		carryErrors:     byTopic("carry_errors_total", "Batches of copies that could not be written in full."),
		inDoubt:         counter("in_doubt_records_total", "Sends that were unanswered when their partition was released; they may be sent again."),
		skipped:         counter("skipped_as_done_records_total", "Records skipped as already completed when a partition was rebuilt."),
		leftOut:         counter("left_out_records_total", "Records that were not sent again after a crash, because their target has them."),
		incomplete:      counter("incomplete_searches_total", "Searches of a target after a crash that failed or ended too late; records may be repeated."),
		lost:            counter("lost_offsets_total", "Offsets deleted from a source before they were read."),
		truncated:       counter("truncated_logs_total", "Truncations of a source log below what was read of it."),
		future:          counter("future_timestamp_records_total", "Records whose producer timestamp is ahead of our clock by more than clock.max_skew."),
		swapped:         counter("swapped_integer_records_total", "Records with a binary number that was read as big-endian and looks little-endian."),
		skippedBackoffs: counter("skipped_backoff_records_total", "Retries that waited too little because their timestamp was old when they arrived."),
		misspelt:        counter("misspelt_headers_total", "Headers whose name is almost delay-name, delay-cancel or delay-expires-at."),
		stalls:          counter("budget_stalls_total", "How often a partition stopped reading because memory.budget was used up."),
		commitErrors:    counter("commit_errors_total", "Commits that were refused."),
		metadataRefused: counter("commit_metadata_refused_total", "Commit metadata that was damaged or foreign when a partition was claimed."),
		rebalances:      counter("rebalances_total", "Assignments received from the group."),
		evicted:         counter("payloads_given_up_total", "Payloads of pending records evicted from memory; they are refetched before they are due."),
		refetched:       counter("payloads_read_back_total", "Payloads refetched from the source."),
		gone:            counter("gone_records_total", "Pending records lost to retention, log truncation or deletion of their source."),
		passes:          counter("recall_passes_total", "Passes over a source to refetch payloads."),
		rebuild: prometheus.NewHistogram(prometheus.HistogramOpts{
			Namespace: namespace, Name: "rebuild_seconds", Help: "Time from a claim until its buckets were rebuilt.",
			Buckets: []float64{.01, .05, .1, .5, 1, 5, 10, 30, 60, 300, 1800},
		}),
		retries: prometheus.NewCounterVec(prometheus.CounterOpts{
			Namespace: namespace, Name: "retries_total", Help: "Failed records that were read from a retry source, by attempt number.",
		}, []string{"business", "topic", "attempt"}),
		snoozes: prometheus.NewCounterVec(prometheus.CounterOpts{
			Namespace: namespace, Name: "snoozes_total", Help: "Snoozed records that were read from a retry source. They are not in retries_total.",
		}, []string{"business", "topic"}),
		givenUp: prometheus.NewCounterVec(prometheus.CounterOpts{
			Namespace: namespace, Name: "given_up_records_total", Help: "Records of a source that became dead letters: their retries were used up (exhausted), or no retry would help (permanent).",
		}, []string{"business", "topic", "why"}),
	}
	m.series.vectors = append(m.carryCounters(), m.retries, m.snoozes, m.givenUp, m.cancelled, m.unmatched, m.lateCancels, m.collisions)
	if reg != nil {
		reg.MustRegister(m.inDoubt, m.skipped, m.leftOut, m.incomplete, m.lost, m.truncated, m.future, m.swapped, m.misspelt, m.skippedBackoffs, m.stalls,
			m.commitErrors, m.metadataRefused, m.rebalances, m.evicted, m.refetched, m.gone, m.passes, m.rebuild, m.retries, m.givenUp,
			m.snoozes, m.cancelled, m.unmatched, m.lateCancels, m.collisions, m.carried, m.copiesRejected, m.carryErrors, newGauges(s))
	}
	return m
}

type gauges struct {
	s                                                       *Scheduler
	pending, bytes, nextDue, overdue, watermark, above, pos *prometheus.Desc
	oldest, logEnd, setBytes, used, limit                   *prometheus.Desc
	far, late, horizon, rebuilt, indexBytes, failing, kept  *prometheus.Desc
	limited, barrier, names                                 *prometheus.Desc
}

func newGauges(s *Scheduler) *gauges {
	per := func(name, help string) *prometheus.Desc {
		return prometheus.NewDesc(namespace+"_"+name, help, []string{"topic", "partition"}, nil)
	}
	one := func(name, help string) *prometheus.Desc {
		return prometheus.NewDesc(namespace+"_"+name, help, nil, nil)
	}
	return &gauges{
		s:          s,
		pending:    per("pending_records", "Records read and not yet done."),
		bytes:      per("pending_bytes", "Bytes of pending records charged against memory.budget."),
		nextDue:    per("next_due_timestamp_seconds", "Due time of the next record; 0 when nothing is pending."),
		overdue:    per("overdue_not_in_flight_records", "Records that are due and neither sent nor in flight."),
		oldest:     per("oldest_overdue_seconds", "Time since the oldest overdue record was due; 0 when there is none."),
		watermark:  per("watermark_offset", "Everything below this offset is done."),
		above:      per("completed_above_watermark", "Offsets above the watermark that are completed but still count as consumer lag."),
		pos:        per("position_offset", "Next offset to be read."),
		logEnd:     per("log_end_offset", "Last stable offset of the source."),
		setBytes:   per("completed_set_bytes", "Length of the commit metadata."),
		far:        per("far_records", "Pending records whose payload is not in memory."),
		late:       per("awaiting_payload_records", "Records that are due and whose payload is not refetched yet."),
		horizon:    per("payload_horizon_timestamp_seconds", "Records due before this have their payload in memory or under way; 0 when all have."),
		rebuilt:    per("rebuild_share", "How much of what the log held at the claim has been read, 0 to 1; 1 when it is over."),
		failing:    per("oldest_retry_seconds", "Time since the earliest first failure of the pending retries; 0 when there is none."),
		kept:       per("kept_back_records", "Due records that wait for an open circuit breaker or a slow start."),
		limited:    per("limited_records", "Due records that wait for a pause or a rate limit."),
		barrier:    per("read_barrier_wait_seconds", "How long due records have waited for the partition to be read to its high watermark."),
		names:      per("name_index_bytes", "Bytes of memory.budget used by the names of pending records."),
		indexBytes: one("budget_index_bytes", "Bytes of memory.budget used by indexes and completed sets."),
		used:       one("budget_used_bytes", "Bytes of memory.budget in use."),
		limit:      one("budget_limit_bytes", "memory.budget."),
	}
}

// Describe implements prometheus.Collector.
func (g *gauges) Describe(ch chan<- *prometheus.Desc) {
	for _, d := range []*prometheus.Desc{g.pending, g.bytes, g.nextDue, g.overdue, g.oldest, g.watermark, g.above, g.pos, g.logEnd, g.setBytes, g.far, g.late, g.horizon, g.rebuilt, g.failing, g.kept, g.limited, g.barrier, g.names, g.indexBytes, g.used, g.limit} {
		ch <- d
	}
}

// Collect implements prometheus.Collector.
func (g *gauges) Collect(ch chan<- prometheus.Metric) {
	gauge := func(d *prometheus.Desc, v float64, labels ...string) {
		ch <- prometheus.MustNewConstMetric(d, prometheus.GaugeValue, v, labels...)
	}
	now := g.s.parts.Clock.Now()
	for _, st := range g.s.Partitions() {
		if !st.HasMetrics() {
			continue
		}
		l := []string{st.Topic, strconv.Itoa(int(st.Partition))}
		gauge(g.pending, float64(st.Pending), l...)
		gauge(g.bytes, float64(st.Bytes), l...)
		gauge(g.nextDue, float64(st.NextDue)/1000, l...)
		gauge(g.overdue, float64(st.Overdue), l...)
		gauge(g.oldest, st.overdueFor(now).Seconds(), l...)
		gauge(g.watermark, float64(st.Watermark), l...)
		gauge(g.above, float64(st.CompletedAbove), l...)
		gauge(g.pos, float64(st.Position), l...)
		gauge(g.logEnd, float64(st.LogEnd), l...)
		gauge(g.setBytes, float64(st.CommitBytes), l...)
		gauge(g.far, float64(st.Far), l...)
		gauge(g.late, float64(st.AwaitingPayload), l...)
		gauge(g.horizon, float64(st.PayloadHorizon)/1000, l...)
		gauge(g.rebuilt, st.RebuildShare, l...)
		if st.retries {
			gauge(g.failing, st.failingFor(now).Seconds(), l...)
		}
		gauge(g.kept, sum(st.KeptBack), l...)
		gauge(g.limited, sum(st.Limited), l...)
		gauge(g.barrier, st.BarrierWait.Seconds(), l...)
		gauge(g.names, float64(st.NameBytes), l...)
	}
	gauge(g.indexBytes, float64(g.s.indexBytes.Load()))
	gauge(g.used, float64(g.s.parts.Budget.Used()))
	gauge(g.limit, float64(g.s.parts.Budget.Limit()))
}

func sum(byTarget map[string]int) (total float64) {
	for _, n := range byTarget {
		total += float64(n)
	}
	return total
}

// seriesKeptFor is how long a topic's metric series outlast its last partition here, so that a scrape gets their final values.
const seriesKeptFor = time.Minute

// topicSeries deletes the counters of topics that were deleted or are no longer assigned.
type topicSeries struct {
	vectors []*prometheus.CounterVec // those with the label topic

	mu     sync.Mutex               // guards usedAt, and orders each deletion before or after a new partition's use
	usedAt map[string]time.Duration // boot time
}

// use keeps a topic's series. A new partition calls it before it looks up its counters.
func (t *topicSeries) use(topic string, boot time.Duration) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.usedAt == nil {
		t.usedAt = map[string]time.Duration{}
	}
	t.usedAt[topic] = boot
}

// expire deletes the series that no partition has used for seriesKeptFor. The partitions are sorted by topic.
func (t *topicSeries) expire(partitions []*partition, boot time.Duration) {
	var used string
	for _, p := range partitions {
		if p.claim.Topic == used {
			continue
		}
		if st := p.status.latest.Load(); st == nil || !st.Deleted() {
			used = p.claim.Topic
			t.use(used, boot)
		}
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	for topic, at := range t.usedAt {
		if boot-at < seriesKeptFor {
			continue
		}
		delete(t.usedAt, topic)
		for _, v := range t.vectors {
			v.DeletePartialMatch(prometheus.Labels{"topic": topic})
		}
	}
}

// invalidLogEvery is the least time between two log lines about invalid records with one topic and reason.
const invalidLogEvery = time.Minute

// recentIntake tracks, for all partitions, whether each source topic's latest records are malformed. The zero value is ready to use.
type recentIntake struct {
	mu     sync.Mutex // guards the map and its values
	topics map[string]*topicIntake
}

// topicIntake has boot times.
type topicIntake struct {
	wellFormedAt time.Duration
	malformedAt  time.Duration
	malformed    figures.Intake // without its topic and ages
	loggedAt     map[delay.Reason]time.Duration
}

func (r *recentIntake) of(topic string, boot time.Duration) *topicIntake {
	if r.topics == nil {
		r.topics = map[string]*topicIntake{}
	}
	if r.topics[topic] == nil {
		longAgo := boot - figures.IntakeFor
		r.topics[topic] = &topicIntake{wellFormedAt: longAgo, malformedAt: longAgo, loggedAt: map[delay.Reason]time.Duration{}}
	}
	return r.topics[topic]
}

func (r *recentIntake) addWellFormed(topic string, boot time.Duration) {
	r.mu.Lock()
	defer r.mu.Unlock()
	t := r.of(topic, boot)
	t.wellFormedAt = boot
	t.malformed = figures.Intake{}
}

func (r *recentIntake) addMalformed(c *kafkaio.Claim, offset int64, boot time.Duration) {
	r.mu.Lock()
	defer r.mu.Unlock()
	t := r.of(c.Topic, boot)
	t.malformedAt = boot
	t.malformed = figures.Intake{Malformed: t.malformed.Malformed + 1, Partition: c.Partition, Offset: offset}
}

// mayLog returns true once in invalidLogEvery.
func (r *recentIntake) mayLog(topic string, reason delay.Reason, boot time.Duration) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	t := r.of(topic, boot)
	if at, ok := t.loggedAt[reason]; ok && boot-at < invalidLogEvery {
		return false
	}
	t.loggedAt[reason] = boot
	return true
}

// RecentIntake describes each source topic with recent records. Those with the most malformed ones come first.
func (s *Scheduler) RecentIntake() (recent []figures.Intake) {
	r := &s.metrics.recentIntake
	r.mu.Lock()
	defer r.mu.Unlock()
	boot := s.parts.Clock.Boot()
	age := func(at time.Duration) time.Duration { return min(max(boot-at, 0), figures.IntakeFor) }
	for topic, t := range r.topics {
		if age(max(t.wellFormedAt, t.malformedAt)) == figures.IntakeFor {
			delete(r.topics, topic)
			continue
		}
		one := t.malformed
		one.Topic = topic
		one.WellFormedAge = age(t.wellFormedAt)
		if one.Malformed > 0 {
			one.MalformedAge = age(t.malformedAt)
		}
		recent = append(recent, one)
	}
	slices.SortFunc(recent, func(a, b figures.Intake) int {
		return cmp.Or(cmp.Compare(b.Malformed, a.Malformed), cmp.Compare(a.Topic, b.Topic))
	})
	return recent
}

// recentRetries counts, for all partitions, the records that began to be retried and those that had no retry left. It counts by
// business topic, because the two may be in different sources. The zero value is ready to use.
type recentRetries struct {
	mu      sync.Mutex                                   // guards the maps
	minutes map[time.Duration]map[string]figures.Retries // by the minute's boot time, and by business topic
}

// countRetry adds a record of a retry source to counts.
func countRetry(counts *figures.Retries, req *delay.Request, ref *delay.Refusal) {
	switch {
	case ref == nil && req.Attempt <= 1 && !req.Snoozed:
		counts.Began++
	case ref != nil && ref.Reason == delay.ReasonMaxRetryExceeded:
		counts.Exhausted++
	}
}

// take adds a partition's counts, and sets them to zero.
func (r *recentRetries) take(counts *figures.Retries, boot time.Duration) {
	if counts.Began+counts.Exhausted == 0 {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.minutes == nil {
		r.minutes = map[time.Duration]map[string]figures.Retries{}
	}
	minute := boot.Truncate(time.Minute)
	if r.minutes[minute] == nil {
		r.expire(boot)
		r.minutes[minute] = map[string]figures.Retries{}
	}
	counts.AddTo(r.minutes[minute])
	*counts = figures.Retries{Business: counts.Business}
}

func (r *recentRetries) expire(boot time.Duration) {
	for minute := range r.minutes {
		if boot-minute >= figures.RetriesFor {
			delete(r.minutes, minute)
		}
	}
}

// RecentRetries returns the counts of each business topic with recent retries. Those with the most exhausted retries come first.
func (s *Scheduler) RecentRetries() []figures.Retries {
	r := &s.metrics.recentRetries
	r.mu.Lock()
	defer r.mu.Unlock()
	r.expire(s.parts.Clock.Boot())
	sums := map[string]figures.Retries{}
	for _, minute := range r.minutes {
		for _, counts := range minute {
			counts.AddTo(sums)
		}
	}
	return slices.SortedFunc(maps.Values(sums), func(a, b figures.Retries) int {
		return cmp.Or(cmp.Compare(b.Exhausted, a.Exhausted), cmp.Compare(a.Business, b.Business))
	})
}
