package monitor

import (
	"context"
	"fmt"
	"iter"
	"strconv"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"go.uber.org/zap"

	"delay-scheduler/config"
	"delay-scheduler/delay"
	"delay-scheduler/internal/base/wait"
	"delay-scheduler/internal/kafkaio"
	"delay-scheduler/internal/kafkaio/kafkaadmin"
	"delay-scheduler/internal/offset"
	"delay-scheduler/scheduler"
	"delay-scheduler/service/cluster/inspect"
	"delay-scheduler/service/cluster/preflight"
	"delay-scheduler/service/cluster/setup"
)

const (
	retentionInterval  = time.Minute     // often enough, because the warning comes an hour before deletion
	retentionFirstPoll = 2 * time.Second // gives newly assigned partitions time to read their records
	retentionTimeout   = 20 * time.Second
	// carryPolls is how often per retention.ms the monitor fetches the oldest pending record of a source with carry (at most once
	// a second). Carry keeps replacing that record with a newer copy, so an outdated result would cause a false retention
	// warning.
	carryPolls = 32
)

// retentionMonitor reports the assigned partitions whose pending records Kafka's retention may delete. The scheduler itself
// counts only the records that are due after their deletion. Records that are overdue or wait for an operator are at risk too, so
// the monitor also checks the age of each partition's oldest pending record.
type retentionMonitor struct {
	config     *config.Config
	sources    *setup.Sources
	partitions iter.Seq[scheduler.PartitionStatus]
	cache      *RetentionCache
	carries    bool // at least one source has carry: true
	log        *zap.Logger

	mu     sync.Mutex // guards oldest
	oldest map[topicPartition]oldestRecord
}

type topicPartition struct {
	topic     string
	partition int32
}

type oldestRecord struct {
	from   int64 // the offset from which the partition was read to find this record
	record preflight.Pending
}

func (m *retentionMonitor) run(ctx context.Context, admin *kafkaadmin.Admin) {
	var all time.Time // when all topics were last polled
	polled := map[string]time.Time{}
	for pause := retentionFirstPoll; wait.Sleep(ctx, pause); pause = m.pollInterval() {
		now := time.Now()
		if now.Sub(all) >= retentionInterval {
			all = now
			clear(polled)
		}
		limited, cancel := wait.WithTimeout(ctx, retentionTimeout)
		m.poll(limited, admin, func(topic string) bool {
			retention := m.cache.Of(topic)
			carried := m.carried(topic) || m.cache.Protected(topic)
			due := all.Equal(now) || carried && retention > 0 && now.Sub(polled[topic]) >= retention/carryPolls
			if due {
				polled[topic] = now
			}
			return due
		})
		cancel()
	}
}

// pollInterval returns how soon a topic's next poll may be due.
func (m *retentionMonitor) pollInterval() time.Duration {
	if m.carries {
		return time.Second
	}
	interval := retentionInterval
	for st := range m.partitions {
		if retention := m.cache.Of(st.Topic); retention > 0 && m.cache.Protected(st.Topic) {
			interval = min(interval, max(retention/carryPolls, time.Second))
		}
	}
	return interval
}

// poll fetches the oldest pending record of each assigned partition. A partition keeps its previous result if
// due(topic) is false or its offset is unchanged. One that cannot be read loses it.
func (m *retentionMonitor) poll(ctx context.Context, admin *kafkaadmin.Admin, due func(topic string) bool) {
	from := map[string]map[int32]int64{}
	for st := range m.partitions {
		first := st.Watermark
		// If a whole offset range waits for "scheduler offsets accept", the range may begin below the committed offset.
		if h := st.Held; h != nil && h.Due == offset.Everything {
			first = min(first, h.From)
		} else if st.Pending == 0 && st.Position >= st.LogEnd {
			continue
		}
		if from[st.Topic] == nil {
			from[st.Topic] = map[int32]int64{}
		}
		from[st.Topic][st.Partition] = max(first, st.LogStart)
	}
	next := map[topicPartition]oldestRecord{}
	for topic, partitions := range from {
		isDue := due(topic)
		for p, at := range partitions {
			known, ok := m.known(topicPartition{topic, p})
			unchanged := ok && known.from == at
			if ok && !isDue || unchanged {
				next[topicPartition{topic, p}] = known
			}
			if !isDue || unchanged {
				delete(partitions, p)
			}
		}
		if len(partitions) == 0 {
			delete(from, topic)
		}
	}
	why := inspect.EachOldest(ctx, admin, m.sources, from, func(rec delay.Record) {
		source := m.sources.Of(rec.Topic)
		progress := inspect.LatestProgress(ctx, m.config, source, rec.Topic, rec.Partition)
		oldest := oldestRecord{from: from[rec.Topic][rec.Partition], record: inspect.Pending(rec, source, progress)}
		if progress.Err() != nil {
			oldest.from = -1 // Only its age is known, so the next poll reads it again.
		}
		next[topicPartition{rec.Topic, rec.Partition}] = oldest
	})
	for topic, err := range why {
		m.log.Debug("the retention margin is not known", zap.String("topic", topic), zap.Error(err))
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.oldest = next
}

func (m *retentionMonitor) known(key topicPartition) (oldestRecord, bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	h, ok := m.oldest[key]
	return h, ok
}

func (m *retentionMonitor) margin(st *scheduler.PartitionStatus, now time.Time) (time.Duration, bool) {
	oldest := m.oldestOf(st)
	retention := m.cache.Of(st.Topic)
	if oldest == nil || retention == 0 {
		return 0, false
	}
	return preflight.Margin(oldest.Timestamp, retention, now), true
}

func (m *retentionMonitor) oldestOf(st *scheduler.PartitionStatus) *preflight.Pending {
	if h, ok := m.known(topicPartition{st.Topic, st.Partition}); ok {
		if ended := h.record.Offset < st.Watermark && st.Held == nil; ended {
			h.record.Due = time.Time{} // Until the next poll, only its age says something about the records after it.
		}
		return &h.record
	}
	if st.UnreadSince > 0 {
		return &preflight.Pending{Partition: st.Partition, Offset: st.LogEnd, Timestamp: time.UnixMilli(st.UnreadSince)}
	}
	return nil
}

// troubles lists the partitions whose records may be deleted before they are sent, and the sources with carry
// whose retention cannot be read.
func (m *retentionMonitor) troubles(now time.Time) (out []kafkaio.Trouble) {
	carried := map[string]bool{}
	for st := range m.partitions {
		if st.Deleted() {
			continue
		}
		retention := m.cache.Of(st.Topic)
		carry, seen := carried[st.Topic]
		if !seen {
			carry = m.carried(st.Topic)
			carried[st.Topic] = carry
			if why := m.cache.unreadable(st.Topic, now); carry && why != "" {
				out = append(out, kafkaio.Trouble{Reason: scheduler.DegradedCarry, Subject: st.Topic, Detail: why + ": grant DescribeConfigs on the topic (scheduler topics acls)"})
			}
		}
		if retention == 0 {
			continue
		}
		if why := m.risk(&st, carry, retention, now); why != "" {
			out = append(out, kafkaio.Trouble{
				Reason: reasonRetention, Subject: fmt.Sprintf("%s/%d", st.Topic, st.Partition),
				Detail: why + "; a deleted record is lost at the next restart",
			})
		}
	}
	return out
}

func (m *retentionMonitor) carried(topic string) bool { return m.carries && m.sources.Of(topic).Carry }

// risk returns why Kafka may delete a partition's pending records and how to prevent that, or "" if there is
// no risk.
func (m *retentionMonitor) risk(st *scheduler.PartitionStatus, carry bool, retention time.Duration, now time.Time) string {
	oldest := m.oldestOf(st)
	var why, fix string
	switch {
	case !carry && !m.cache.Protected(st.Topic):
		why = preflight.Risk{Records: st.AtRisk, DelayMillis: st.AtRiskDelay}.Describe(oldest, retention, now)
		fix = ", or set sources[].carry: true"
		if m.sources.Of(st.Topic).CarryAuto {
			fix = ", or see in scheduler check what carry lacks"
		}
	case st.Pending > 0 && st.Watermark < st.LogStart && !st.Rebuilding:
		why = fmt.Sprintf("Kafka deleted offsets %d to %d before their pending records were carried, so those are at best in memory", st.Watermark, st.LogStart-1)
		fix = " to protect the others"
	default:
		why = m.carryBehind(st, retention, now)
		fix = ", and look for the degraded reasons carry, rules_changed, held and hanging_transaction"
	}
	if why == "" {
		return ""
	}
	return why + ": raise retention.ms of the topic" + fix
}

// carryBehind returns a warning if a partition's oldest pending record should have been carried by now, or else "".
func (m *retentionMonitor) carryBehind(st *scheduler.PartitionStatus, retention time.Duration, now time.Time) string {
	oldest := m.oldestOf(st)
	switch {
	case oldest == nil:
		return ""
	case m.carried(st.Topic):
		return preflight.CarryBehind(*oldest, retention, now)
	case !m.cache.Protected(st.Topic):
		return ""
	case oldest.Offset < st.Watermark && st.Held == nil: // It has left, and under auto the next ones may be as old and in time.
		return ""
	}
	return preflight.AutoCarryBehind(*oldest, retention, now)
}

var marginDesc = prometheus.NewDesc("delay_scheduler_retention_margin_seconds",
	"Time until Kafka may delete the oldest pending record: its timestamp + retention.ms - now. Absent if nothing is pending or retention is unlimited.", []string{"topic", "partition"}, nil)

var atRiskDesc = prometheus.NewDesc("delay_scheduler_retention_at_risk_records",
	"Upper bound of the pending records that are due after retention.ms lets Kafka delete them. 0 for a source with carry.", []string{"topic", "partition"}, nil)

var uncarriedDesc = prometheus.NewDesc("delay_scheduler_uncarried_seconds_left",
	"Time until Kafka may delete a record that should have been carried. Present only for a source with carry, in the last quarter of retention.ms.", []string{"topic", "partition"}, nil)

// Describe implements prometheus.Collector.
func (m *retentionMonitor) Describe(ch chan<- *prometheus.Desc) {
	ch <- marginDesc
	ch <- atRiskDesc
	ch <- uncarriedDesc
}

// Collect implements prometheus.Collector.
func (m *retentionMonitor) Collect(ch chan<- prometheus.Metric) {
	now := time.Now()
	for st := range m.partitions {
		if !st.HasMetrics() {
			continue
		}
		partition := strconv.Itoa(int(st.Partition))
		if m.carried(st.Topic) {
			st.AtRisk = 0
		}
		ch <- prometheus.MustNewConstMetric(atRiskDesc, prometheus.GaugeValue, float64(st.AtRisk), st.Topic, partition)
		margin, ok := m.margin(&st, now)
		if !ok {
			continue
		}
		ch <- prometheus.MustNewConstMetric(marginDesc, prometheus.GaugeValue, margin.Seconds(), st.Topic, partition)
		if m.carryBehind(&st, m.cache.Of(st.Topic), now) != "" {
			ch <- prometheus.MustNewConstMetric(uncarriedDesc, prometheus.GaugeValue, margin.Seconds(), st.Topic, partition)
		}
	}
}
