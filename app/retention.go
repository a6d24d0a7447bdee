package app

import (
	"context"
	"fmt"
	"strconv"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"go.uber.org/zap"

	"delay-scheduler/config"
	"delay-scheduler/delay"
	"delay-scheduler/kafka"
	"delay-scheduler/preflight"
	"delay-scheduler/scheduler"
)

const (
	// marginEvery is how often the oldest pending records are looked at: the alarm is an
	// hour ahead.
	marginEvery = time.Minute
	// marginFirst lets a partition that was just claimed read what it has.
	marginFirst = 2 * time.Second
	// marginWithin bounds one look.
	marginWithin = 20 * time.Second
)

// retentionWatch reports the claimed partitions whose pending records Kafka may delete.
// The loops count the records that are due too late. The watch reads the oldest pending
// record, which may also be overdue or held.
type retentionWatch struct {
	config     *config.Config
	partitions func() []scheduler.PartitionStatus
	retention  func(topic string) time.Duration // 0: unlimited or unknown
	log        *zap.Logger
	every      time.Duration

	mu     sync.Mutex // guards oldest
	oldest map[margined]heldBack
}

// margined is a partition with something pending.
type margined struct {
	topic     string
	partition int32
}

// heldBack is the oldest pending record of a partition.
type heldBack struct {
	from   int64 // the offset from which it was looked for
	record preflight.Pending
}

func newRetentionWatch(c *config.Config, partitions func() []scheduler.PartitionStatus, retention func(string) time.Duration, log *zap.Logger) *retentionWatch {
	return &retentionWatch{config: c, partitions: partitions, retention: retention, log: log.Named("retention"), every: marginEvery}
}

func (w *retentionWatch) run(ctx context.Context) {
	made, err := newSources(w.config)
	if err != nil {
		return // newParts has said so
	}
	admin, err := kafka.NewAdmin(clusterOptions(w.config))
	if err != nil {
		return
	}
	defer admin.Close()
	sleep(ctx, min(marginFirst, w.every))
	for ctx.Err() == nil {
		limited, cancel := context.WithTimeout(ctx, marginWithin)
		w.look(limited, admin, made)
		cancel()
		sleep(ctx, w.every)
	}
}

// look replaces what is known. What cannot be read now is not known any more.
func (w *retentionWatch) look(ctx context.Context, admin *kafka.Admin, made *sources) {
	from := map[string]map[int32]int64{}
	for _, st := range w.partitions() {
		if st.Pending == 0 && st.Position >= st.LogEnd {
			continue
		}
		if from[st.Topic] == nil {
			from[st.Topic] = map[int32]int64{}
		}
		from[st.Topic][st.Partition] = max(st.Watermark, st.LogStart)
	}
	next := map[margined]heldBack{}
	for topic, partitions := range from {
		if err := w.lookAt(ctx, admin, made, topic, partitions, next); err != nil {
			w.log.Debug("the retention margin is not known", zap.String("topic", topic), zap.Error(err))
		}
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.oldest = next
}

// lookAt fills in the partitions of one topic. A record is read only when another one
// has become the oldest.
func (w *retentionWatch) lookAt(ctx context.Context, admin *kafka.Admin, made *sources, topic string, from map[int32]int64, next map[margined]heldBack) error {
	unread := map[int32]int64{}
	for p, at := range from {
		key := margined{topic, p}
		if known, ok := w.known(key); ok && known.from == at {
			next[key] = known
		} else {
			unread[p] = at
		}
	}
	var err error
	if len(unread) > 0 {
		var records map[int32]delay.Record
		records, err = admin.FirstRecords(ctx, topic, unread)
		for p, rec := range records {
			next[margined{topic, p}] = heldBack{from: unread[p], record: pendingOf(rec, made)}
		}
	}
	return err
}

func (w *retentionWatch) known(key margined) (heldBack, bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	h, ok := w.oldest[key]
	return h, ok
}

// troubles are the partitions whose records may be deleted before they are sent.
func (w *retentionWatch) troubles(now time.Time) (out []Trouble) {
	for _, st := range w.partitions() {
		retention := w.retention(st.Topic)
		if retention == 0 {
			continue
		}
		var oldest *preflight.Pending
		if h, ok := w.known(margined{st.Topic, st.Partition}); ok {
			oldest = &h.record
		}
		risk := preflight.Risk{Records: st.AtRisk, DelayMillis: st.AtRiskDelay}
		if why := risk.Describe(oldest, retention, now); why != "" {
			out = append(out, Trouble{
				Reason: troubleRetention, Subject: fmt.Sprintf("%s/%d", st.Topic, st.Partition),
				Detail: why + ": raise retention.ms of the topic; a deleted record is lost at the next restart",
			})
		}
	}
	return out
}

var marginDesc = prometheus.NewDesc("delay_scheduler_retention_margin_seconds",
	"Time until Kafka may delete the oldest pending record: its timestamp + retention.ms - now. Absent if nothing is pending or retention is unlimited.", []string{"topic", "partition"}, nil)

var atRiskDesc = prometheus.NewDesc("delay_scheduler_retention_at_risk_records",
	"Upper bound of the pending records that are due after retention.ms lets Kafka delete them.", []string{"topic", "partition"}, nil)

// Describe implements prometheus.Collector.
func (w *retentionWatch) Describe(ch chan<- *prometheus.Desc) {
	ch <- marginDesc
	ch <- atRiskDesc
}

// Collect implements prometheus.Collector.
func (w *retentionWatch) Collect(ch chan<- prometheus.Metric) {
	now := time.Now()
	for _, st := range w.partitions() {
		partition := strconv.Itoa(int(st.Partition))
		ch <- prometheus.MustNewConstMetric(atRiskDesc, prometheus.GaugeValue, float64(st.AtRisk), st.Topic, partition)
		h, ok := w.known(margined{st.Topic, st.Partition})
		if retention := w.retention(st.Topic); ok && retention > 0 {
			margin := preflight.Margin(h.record.Timestamp, retention, now)
			ch <- prometheus.MustNewConstMetric(marginDesc, prometheus.GaugeValue, margin.Seconds(), st.Topic, partition)
		}
	}
}
