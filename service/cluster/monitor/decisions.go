package monitor

import (
	"context"
	"fmt"
	"slices"
	"time"

	"go.uber.org/zap"

	"delay-scheduler/internal/base/wait"
	"delay-scheduler/internal/kafkaio/kafkaadmin"
	"delay-scheduler/internal/offset"
)

// decisionMonitor reads the decisions that operators make with "scheduler offsets accept", and passes them to this process's
// partitions. A decision says whether to send or drop records that may already have been delivered.
type decisionMonitor struct {
	group     string
	scheduler Scheduler
	log       *zap.Logger
}

// run polls for operators' decisions until ctx ends. It sends no request unless some records are waiting for a decision.
func (m decisionMonitor) run(ctx context.Context, admin *kafkaadmin.Admin) {
	var lastErr string
	for wait.Sleep(ctx, time.Second) {
		err := m.poll(ctx, admin)
		if err == nil || ctx.Err() != nil {
			lastErr = ""
			continue
		}
		if err.Error() != lastErr {
			lastErr = err.Error()
			m.log.Warn("decisions about held records cannot be read", zap.Error(err))
		}
	}
}

func (m decisionMonitor) poll(ctx context.Context, admin *kafkaadmin.Admin) error {
	var topics []string
	for st := range m.scheduler.EachPartition {
		if st.Held != nil {
			topics = append(topics, st.Topic)
		}
	}
	if len(topics) == 0 {
		return nil
	}
	slices.Sort(topics)
	decided, err := admin.Committed(ctx, m.group, slices.Compact(topics)...)
	if err != nil {
		return fmt.Errorf("look for decisions: %w", err)
	}
	for topic, partitions := range decided {
		for number, commit := range partitions {
			if d, err := offset.ParseDecision(commit.Metadata); err == nil {
				m.scheduler.Decide(topic, number, d)
			}
		}
	}
	return nil
}
