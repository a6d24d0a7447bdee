package manage

import (
	"context"
	"time"

	"delay-scheduler/internal/cron/spec"
	"delay-scheduler/internal/kafkaio/connection"
	"delay-scheduler/service/cluster/progress"
)

// checkpointTimeout limits the search of the progress topic, without which the schedules can still be read and changed.
const checkpointTimeout = 3 * time.Second

// readCommits returns the runner's commits for a topic. A missing one is replaced by its copy in the progress topic, which is a
// lower bound of the runs that are written.
func (s *Service) readCommits(ctx context.Context, t *topic) (map[int32]connection.Committed, error) {
	all, err := s.admin.LastCommitted(ctx, s.config.ScheduleGroup(), t.name)
	if err != nil {
		return nil, err
	}
	commits := all[t.name]
	var missing []int32
	for id, c := range commits {
		if c.Offset < 0 {
			missing = append(missing, id)
		}
	}
	ctx, cancel := context.WithTimeout(ctx, checkpointTimeout)
	defer cancel()
	found, err := progress.FindScheduleCheckpoints(ctx, s.config, s.admin, t.name, missing...)
	if err != nil {
		t.warnf("a commit is missing, and the search for its copy has failed: %v", err)
	}
	var copied, withdrawn bool
	for id, c := range found {
		if p, _ := spec.ReadProgress(c.Metadata, t.id); p != nil {
			commits[id] = connection.Committed{Offset: c.Offset, Metadata: c.Metadata}
			copied = true
		} else if c.TopicID.String() == t.id {
			withdrawn = true
		}
	}
	t.commitLost = withdrawn
	if copied {
		t.warnf("its commit is gone, so the runs are shown as of the last clean stop: a scheduler continues from there if the source shows no later run, or else reports a gap")
	}
	return commits, nil
}
