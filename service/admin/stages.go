package admin

import (
	"context"

	"delay-scheduler/config"
	"delay-scheduler/internal/kafkaio/connection"
	"delay-scheduler/service/cluster/stage"
	"delay-scheduler/service/pending"
)

// StagesOptions select the business topics that ReadStages reports.
type StagesOptions struct {
	Topics []string // business topics, or any topic that belongs to one; empty means all
	// Read limits how many records of each source partition are read to count the pending ones. 0 reads none.
	Read     int64
	Progress func(topic string, read int64)
}

// ReadStages reports how many records wait in each business topic and its delay, retry and dead-letter topics. It needs no
// running scheduler.
func ReadStages(ctx context.Context, c *config.Config, o StagesOptions) ([]stage.Stage, error) {
	stages, err := stage.Read(ctx, c, o.Topics)
	for i := range stages { // Count last, because counting may run until ctx's deadline.
		if s := &stages[i]; s.Stage == stage.Delay || s.Stage == stage.Retry {
			countPending(ctx, c, o, s)
		}
	}
	return stages, err
}

// countPending counts the pending records of a delay or retry topic, by reading it from the committed offsets.
func countPending(ctx context.Context, c *config.Config, o StagesOptions, s *stage.Stage) {
	all, err := Offsets(ctx, c, OffsetsOptions{Topics: []string{s.Topic}, Read: o.Read, Progress: func(read int64) {
		if o.Progress != nil {
			o.Progress(s.Topic, read)
		}
	}})
	if err != nil {
		s.Fail(err)
		return
	}
	var waiting int64
	for i := range all {
		if connection.IsForbidden(all[i].unread) {
			s.Fail(all[i].unread)
			return
		}
		n, exact, known := all[i].Estimate()
		if !known {
			s.Unknown = "pending records were not counted"
			if all[i].Progress == pending.Exact && all[i].Problem != "" {
				s.Unknown = all[i].Problem
			}
			return
		}
		waiting += n
		s.Estimated = s.Estimated || !exact
		if counted := all[i].Counted; counted != nil && counted.since != 0 {
			s.ObserveOldest(counted.since)
		}
	}
	s.Waiting = &waiting
	if waiting == 0 {
		s.LastError = "" // nothing is pending, so the record with that error has been delivered
	}
}
