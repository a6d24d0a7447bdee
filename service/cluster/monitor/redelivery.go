package monitor

import (
	"context"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"go.uber.org/zap"

	"delay-scheduler/internal/base/wait"
	"delay-scheduler/internal/kafkaio"
	"delay-scheduler/internal/kafkaio/connection"
	"delay-scheduler/internal/kafkaio/kafkaadmin"
	"delay-scheduler/service/cluster/inspect"
	"delay-scheduler/service/cluster/redelivery"
)

const (
	redeliveryInterval = 30 * time.Second
	// absentFor is how long a group that exists must be found not to read. A consumer may restart with an old backlog.
	absentFor = 5 * time.Minute
)

// redeliveryMonitor reports the redelivery topics with records that no consumer group reads.
type redeliveryMonitor struct {
	topics   func() []redelivery.Topic
	interval time.Duration
	log      *zap.Logger

	mu     sync.Mutex // guards unread
	unread map[string]unreadTopic
}

type unreadTopic struct {
	redelivery.Result

	first, last time.Time // when it was found unread
}

func (m *redeliveryMonitor) run(ctx context.Context, admin *kafkaadmin.Admin) {
	for pause := m.interval; wait.Sleep(ctx, pause); {
		results := redelivery.Examine(ctx, admin, m.topics()) // Each request has a timeout, so slow brokers only slow the poll.
		m.observe(results, time.Now())
		searched := 0
		for _, r := range results {
			searched += r.Searched
		}
		pause = max(m.interval, min(time.Duration(searched)*searchPausePerGroup, absentFor))
	}
}

// observe stores the results of a poll. A topic whose lookup failed keeps its last result, unless the ACLs now hide it.
func (m *redeliveryMonitor) observe(results []redelivery.Result, now time.Time) {
	m.mu.Lock()
	defer m.mu.Unlock()
	next := map[string]unreadTopic{}
	for _, r := range results {
		before, known := m.unread[r.Name]
		switch {
		case r.Err != nil:
			m.log.Debug("cannot tell whether a group reads the topic", zap.String("topic", r.Name), zap.Error(r.Err))
			if known && !connection.IsForbidden(r.Err) {
				next[r.Name] = before
			}
		case r.Unread && known:
			next[r.Name] = unreadTopic{Result: r, first: before.first, last: now}
		case r.Unread:
			next[r.Name] = unreadTopic{Result: r, first: now, last: now}
		}
	}
	m.unread = next
}

func (m *redeliveryMonitor) confirmed() (all []redelivery.Result) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, t := range m.unread {
		if t.GroupGone || t.last.Sub(t.first) >= absentFor {
			all = append(all, t.Result)
		}
	}
	return all
}

func (m *redeliveryMonitor) troubles() (out []kafkaio.Trouble) {
	for _, r := range m.confirmed() {
		f := inspect.RedeliveryBacklog(r).Finding()
		out = append(out, kafkaio.Trouble{Reason: reasonRedelivery, Subject: f.Subject, Detail: f.Found + ": " + f.Do})
	}
	return out
}

var unreadDesc = prometheus.NewDesc("delay_scheduler_redelivery_unread_records",
	"Upper bound of the records in a redelivery topic that no consumer group reads. Absent if there are none.", []string{"topic"}, nil)

// Describe implements prometheus.Collector.
func (m *redeliveryMonitor) Describe(ch chan<- *prometheus.Desc) { ch <- unreadDesc }

// Collect implements prometheus.Collector.
func (m *redeliveryMonitor) Collect(ch chan<- prometheus.Metric) {
	for _, r := range m.confirmed() {
		ch <- prometheus.MustNewConstMetric(unreadDesc, prometheus.GaugeValue, float64(r.Records), r.Name)
	}
}
