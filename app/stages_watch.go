package app

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"go.uber.org/zap"

	"delay-scheduler/config"
	"delay-scheduler/kafka"
	"delay-scheduler/scheduler"
)

const (
	// stagesEvery is how often ends and groups are looked at: as often as Prometheus scrapes.
	stagesEvery = 15 * time.Second
	// stagesWithin bounds one look.
	stagesWithin = 10 * time.Second
)

// stageWatch knows how the stages of business topics are. What is pending in sources is
// known to the partitions of this process. All else the cluster is asked, by one process of
// the group for each business topic, so that a fleet asks no more than one does and sums
// over processes are right.
type stageWatch struct {
	config     *config.Config
	made       *sources
	partitions func() []scheduler.PartitionStatus
	log        *zap.Logger
	every      time.Duration

	topics   []string // that there are
	listedAt time.Time
	told     string // the last failure, so that it is logged once

	mu   sync.Mutex // guards seen
	seen []Stage    // of the last look
}

func newStageWatch(c *config.Config, partitions func() []scheduler.PartitionStatus, log *zap.Logger) *stageWatch {
	made, err := newSources(c)
	if err != nil {
		made = &sources{config: c} // newParts has said so
	}
	return &stageWatch{config: c, made: made, partitions: partitions, log: log.Named("stages"), every: min(stagesEvery, c.Kafka.MetadataRefresh)}
}

func (w *stageWatch) run(ctx context.Context) {
	admin, err := kafka.NewAdmin(clusterOptions(w.config))
	if err != nil {
		return // newParts has said so
	}
	defer admin.Close()
	wait := min(marginFirst, w.every)
	for sleep(ctx, wait); ctx.Err() == nil; sleep(ctx, wait) {
		limited, cancel := context.WithTimeout(ctx, stagesWithin)
		var seen []Stage
		var err error
		if len(w.partitions()) > 0 { // else it is looked again soon
			seen, err = w.look(limited, admin)
			wait = w.every
		}
		cancel()
		w.mu.Lock()
		w.seen = seen // what cannot be seen now is not known any more
		w.mu.Unlock()
		if ctx.Err() == nil && reason(err) != w.told {
			w.told = reason(err)
			w.log.Debug("refreshed the stages", zap.Error(err))
		}
	}
}

func (w *stageWatch) look(ctx context.Context, admin *kafka.Admin) ([]Stage, error) {
	claimed := map[string]bool{} // topics whose first partition is ours
	for _, st := range w.partitions() {
		claimed[st.Topic] = claimed[st.Topic] || st.Partition == 0
	}
	if time.Since(w.listedAt) >= w.config.Kafka.MetadataRefresh {
		topics, err := admin.Topics(ctx)
		if err != nil {
			return nil, err
		}
		w.topics, w.listedAt = nil, time.Now()
		for _, t := range topics {
			w.topics = append(w.topics, t.Name)
		}
	}
	stages := looksAfter(findStages(w.made, w.topics), claimed)
	_, err := surveyStages(ctx, admin, stages, consumers(stages))
	if err != nil {
		return nil, err
	}
	return stages, nil
}

// looksAfter leaves the business topics of whose first source this process has the first
// partition: the group gives that to one process at a time.
func looksAfter(stages []Stage, claimed map[string]bool) []Stage {
	first := map[string]string{}
	for i := range stages {
		s := &stages[i]
		if source := s.Stage == stageDelay || s.Stage == stageRetry; source && first[s.Business] == "" {
			first[s.Business] = s.Topic
		}
	}
	return slices.DeleteFunc(stages, func(s Stage) bool { return !claimed[first[s.Business]] })
}

// current is what was seen last, with what the partitions of this process have pending now.
func (w *stageWatch) current() []Stage {
	w.mu.Lock()
	all := slices.Clone(w.seen)
	w.mu.Unlock()
	for _, st := range w.partitions() {
		i := slices.IndexFunc(all, func(s Stage) bool { return s.Topic == st.Topic })
		if i < 0 {
			i, all = len(all), append(all, sourceStage(w.made, st.Topic))
		}
		all[i].add(&st)
	}
	slices.SortFunc(all, compareStages)
	return all
}

// add counts a partition of a source.
func (s *Stage) add(st *scheduler.PartitionStatus) {
	waiting := int64(st.Pending)
	if s.Waiting != nil {
		waiting += *s.Waiting
	}
	s.Waiting = &waiting
	if at := instant(st.OldestRetry); st.OldestRetry != 0 && (s.Oldest == nil || at.Before(*s.Oldest)) {
		s.Oldest, s.LastError = &at, st.LastError
	}
}

var (
	stageEndDesc = prometheus.NewDesc("delay_scheduler_stage_end_offset",
		"Sum of the end offsets of a topic's partitions.", []string{"business", "stage", "topic"}, nil)
	stageWaitingDesc = prometheus.NewDesc("delay_scheduler_stage_waiting_records",
		"Pending records of a source, retained records of a dead-letter topic, or a group's lag on other topics.", []string{"business", "stage", "topic", "group"}, nil)
)

// Describe implements prometheus.Collector.
func (w *stageWatch) Describe(ch chan<- *prometheus.Desc) {
	ch <- stageEndDesc
	ch <- stageWaitingDesc
}

// Collect implements prometheus.Collector. What is not known has no series.
func (w *stageWatch) Collect(ch chan<- prometheus.Metric) {
	for _, s := range w.current() {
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
