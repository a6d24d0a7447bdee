package stage

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"go.uber.org/zap"

	"delay-scheduler/config"
	"delay-scheduler/internal/base/safejson"
	"delay-scheduler/internal/base/wait"
	"delay-scheduler/internal/kafkaio/kafkaadmin"
	"delay-scheduler/scheduler"
	"delay-scheduler/service/cluster/inspect"
	"delay-scheduler/service/cluster/redelivery"
	"delay-scheduler/service/cluster/setup"
)

const (
	pollInterval = 15 * time.Second // a typical scrape interval
	pollTimeout  = 10 * time.Second
	firstPoll    = 2 * time.Second // the poll interval until partitions are assigned
)

// Monitor tracks the backlog of each business topic's delay, retry, redelivery and dead-letter topics in a
// running scheduler. Pending counts come from the local partitions. Only one member polls a business topic's
// offsets, so that the load on Kafka does not grow with the group, and metrics can be summed over members.
type Monitor struct {
	config     *config.Config
	sources    *setup.Sources
	partitions func() []scheduler.PartitionStatus
	targets    func() []string
	log        *zap.Logger
	interval   time.Duration

	list     *inspect.TopicList
	listedAt time.Time
	lastErr  string // the last failure, so that it is logged once

	mu     sync.Mutex // guards what follows
	seen   []Stage    // the result of the last poll
	topics []string   // the last result of list; only Run writes it
}

// NewMonitor returns a monitor that has not polled yet. targets returns the topics to which the member has sent lately, or is nil.
func NewMonitor(c *config.Config, sources *setup.Sources, partitions func() []scheduler.PartitionStatus, targets func() []string, log *zap.Logger) *Monitor {
	return &Monitor{
		config: c, sources: sources, partitions: partitions, targets: targets, list: newTopicList(c, sources),
		log: log.Named("stages"), interval: min(pollInterval, c.Kafka.MetadataRefresh),
	}
}

// newTopicList lists the stages of named sources. Only the names of redelivery topics cannot be derived.
func newTopicList(c *config.Config, sources *setup.Sources) *inspect.TopicList {
	named := setup.SourceNames(c)
	var businesses []string
	for _, source := range named {
		business, _ := sources.Locate(source)
		businesses = append(businesses, business)
		named = append(named, business, sources.Of(source).Rules.DeadLetter(source))
	}
	return inspect.NewTopicList(setup.Named(named), func(topic string) bool {
		_, group := redelivery.Split(topic, businesses)
		return group != ""
	})
}

// Run polls until ctx ends.
func (m *Monitor) Run(ctx context.Context, admin *kafkaadmin.Admin) {
	pause := min(firstPoll, m.interval)
	for wait.Sleep(ctx, pause) {
		limited, cancel := wait.WithTimeout(ctx, pollTimeout)
		var seen []Stage
		var err error
		if len(m.partitions()) > 0 {
			seen, err = m.poll(limited, admin)
			pause = m.interval
		}
		cancel()
		m.mu.Lock()
		m.seen = seen // Store even a failed poll's empty result, so that no stale figures remain.
		m.mu.Unlock()
		if ctx.Err() == nil && inspect.ErrText(err) != m.lastErr {
			m.lastErr = inspect.ErrText(err)
			m.log.Debug("refreshed the stages", zap.Error(err))
		}
	}
}

func (m *Monitor) poll(ctx context.Context, admin *kafkaadmin.Admin) ([]Stage, error) {
	if time.Since(m.listedAt) >= m.config.Kafka.MetadataRefresh {
		var sentTo []string
		if m.targets != nil {
			sentTo = m.targets()
		}
		topics, err := m.list.Read(ctx, admin, sentTo...)
		if err != nil {
			return nil, err
		}
		m.listedAt = time.Now()
		m.mu.Lock()
		m.topics = inspect.TopicNames(topics)
		m.mu.Unlock()
	}
	stages := m.owned()
	if _, err := readOffsets(ctx, admin, stages, redeliveryGroups(stages)); err != nil {
		return nil, err
	}
	return stages, nil
}

func (m *Monitor) owned() []Stage {
	claimed := map[string]bool{} // topics whose partition 0 is assigned to this member
	for _, st := range m.partitions() {
		claimed[st.Topic] = claimed[st.Topic] || st.Partition == 0
	}
	m.mu.Lock()
	topics := m.topics
	m.mu.Unlock()
	return ownedStages(find(m.sources, topics), claimed)
}

// Redeliveries returns the redelivery topics that this member monitors. A failed poll does not change them.
func (m *Monitor) Redeliveries() (topics []redelivery.Topic) {
	for _, s := range m.owned() {
		if s.Stage == Redelivery {
			topics = append(topics, redelivery.Topic{Name: s.Topic, Business: s.Business, Group: s.group})
		}
	}
	return topics
}

// ownedStages returns the topics whose offsets this member must poll. All topics that belong to one business topic are polled by
// one member: the owner of partition 0 of the first delay or retry topic among them.
func ownedStages(stages []Stage, claimed map[string]bool) []Stage {
	first := map[string]string{}
	for i := range stages {
		s := &stages[i]
		if source := s.Stage == Delay || s.Stage == Retry; source && first[s.Business] == "" {
			first[s.Business] = s.Topic
		}
	}
	return slices.DeleteFunc(stages, func(s Stage) bool { return !claimed[first[s.Business]] })
}

// Stages returns the result of the last poll, with the current pending counts of the local partitions.
func (m *Monitor) Stages() []Stage {
	m.mu.Lock()
	all := slices.Clone(m.seen)
	m.mu.Unlock()
	for _, st := range m.partitions() {
		if !st.HasMetrics() {
			continue
		}
		i := slices.IndexFunc(all, func(s Stage) bool { return s.Topic == st.Topic })
		if i < 0 {
			i = len(all)
			all = append(all, sourceStage(m.sources, st.Topic))
		}
		all[i].add(&st)
	}
	slices.SortFunc(all, compare)
	return all
}

func (s *Stage) add(st *scheduler.PartitionStatus) {
	waiting := int64(st.Pending)
	if s.Waiting != nil {
		waiting += *s.Waiting
	}
	s.Waiting = &waiting
	if at := safejson.Time(st.OldestRetry); st.OldestRetry != 0 && (s.Oldest == nil || at.Before(*s.Oldest)) {
		s.Oldest = &at
		s.LastError = st.LastError
	}
}

var (
	stageEndDesc = prometheus.NewDesc("delay_scheduler_stage_end_offset",
		"Sum of the end offsets of a topic's partitions.", []string{"business", "stage", "topic"}, nil)
	stageWaitingDesc = prometheus.NewDesc("delay_scheduler_stage_waiting_records",
		"Pending records of a source, retained records of a dead-letter topic, or a group's lag on other topics.", []string{"business", "stage", "topic", "group"}, nil)
)

// Describe implements prometheus.Collector.
func (m *Monitor) Describe(ch chan<- *prometheus.Desc) {
	ch <- stageEndDesc
	ch <- stageWaitingDesc
}

// Collect implements prometheus.Collector. It omits the series whose values are unknown.
func (m *Monitor) Collect(ch chan<- prometheus.Metric) {
	for _, s := range m.Stages() {
		if s.EndOffset != nil {
			ch <- prometheus.MustNewConstMetric(stageEndDesc, prometheus.GaugeValue, float64(*s.EndOffset), s.Business, s.Stage, s.Topic)
		}
		for _, g := range s.Groups {
			ch <- prometheus.MustNewConstMetric(stageWaitingDesc, prometheus.GaugeValue, float64(g.Waiting), s.Business, s.Stage, s.Topic, g.Group)
		}
		if s.Groups == nil && s.Waiting != nil {
			ch <- prometheus.MustNewConstMetric(stageWaitingDesc, prometheus.GaugeValue, float64(*s.Waiting), s.Business, s.Stage, s.Topic, "")
		}
	}
}
