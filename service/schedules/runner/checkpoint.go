package runner

import (
	"cmp"
	"context"
	"maps"
	"reflect"
	"slices"
	"time"

	"go.uber.org/zap"

	"delay-scheduler/internal/base/wait"
	"delay-scheduler/internal/cron/spec"
	"delay-scheduler/internal/kafkaio/kafkaadmin"
	"delay-scheduler/internal/offset"
	"delay-scheduler/service/cluster/progress"
)

const (
	// checkpointTimeout limits what the checkpoints add to a stop.
	checkpointTimeout = 4 * time.Second
	// A stop reads the commits up to checkpointRounds times, checkpointPause apart.
	checkpointRounds, checkpointPause = 4, 50 * time.Millisecond
	// recentCommit is how old a working runner's commit can be, with room for a rebalance. Another group waits longer before it takes a topic.
	recentCommit = time.Minute
	// withdrawPause is the time between two attempts to withdraw a checkpoint.
	withdrawPause = 5 * time.Second
)

// isRecent reports whether a runner has advanced the commit lately, and while this process was running. Only then is it certain
// that no other group has written later runs.
func (c *clients) isRecent(p *spec.WrittenRuns) bool {
	at := max(p.Time, cmp.Or(p.Step, &spec.Step{}).Until)
	return c.now()-at <= min(time.Since(c.started), recentCommit).Milliseconds()
}

// writeCheckpoints copies the group's commits to the progress topic, and reports whether it has copied all. It includes the other
// members' partitions, which may be changing hands, so the last member to stop leaves the whole state.
func (r *Runner) writeCheckpoints(ctx context.Context) (whole bool) {
	ctx, cancel := context.WithTimeout(ctx, checkpointTimeout)
	defer cancel()
	var written []progress.ScheduleCheckpoint
	// Read again after a write: it may have overtaken that of a member which stopped later, or a transaction's last marker.
	for range checkpointRounds {
		all, complete, err := r.readCheckpoints(ctx)
		if err == nil && reflect.DeepEqual(all, written) {
			return complete
		}
		if err == nil {
			err = progress.WriteScheduleCheckpoints(ctx, r.config, r.progressLog, all)
		}
		if err != nil {
			if written == nil && !kafkaadmin.Refused(err) { // The member has already warned of a topic that it cannot use.
				r.log.Warn("the commits were not copied to the progress topic: if they expire, missed runs are reported and not sent", zap.Error(err))
			}
			return whole
		}
		written = all
		whole = complete
		wait.Sleep(ctx, checkpointPause)
	}
	return whole
}

// readCheckpoints returns the checkpoints of the recent commits. complete is false if a commit has none.
func (r *Runner) readCheckpoints(ctx context.Context) (all []progress.ScheduleCheckpoint, complete bool, err error) {
	r.mu.Lock()
	topics := r.listed
	r.mu.Unlock()
	sourceOf := map[string]string{}
	for _, topic := range topics {
		sourceOf[topic], _ = r.config.ScheduleSource(topic)
	}
	sources := slices.Compact(slices.Sorted(maps.Values(sourceOf)))
	states, err := r.admin.DescribeTopics(ctx, slices.Concat(topics, sources)...)
	if err != nil {
		return nil, false, err
	}
	bounds, _, err := r.admin.AllBounds(ctx, sources...)
	if err != nil {
		return nil, false, err
	}
	topics = slices.DeleteFunc(slices.Clone(topics), func(topic string) bool { return states[topic].Err != nil })
	if len(topics) == 0 {
		return nil, false, nil
	}
	commits, err := r.admin.Committed(ctx, r.config.ScheduleGroup(), topics...)
	if err != nil {
		return nil, false, err
	}
	complete = true
	for _, topic := range topics {
		id := states[topic].ID
		source := sourceOf[topic]
		ends := stableOffsets(bounds[source])
		identified := id != offset.TopicID{} && states[source].ID != offset.TopicID{} // Otherwise a recreated topic would go unnoticed.
		for _, partition := range slices.Sorted(maps.Keys(commits[topic])) {
			commit := commits[topic][partition]
			if p, _ := spec.ReadProgress(commit.Metadata, id.String()); p == nil || !r.isRecent(p) || !identified || ends == nil {
				complete = complete && commit.Offset < 0
				continue
			}
			all = append(all, progress.ScheduleCheckpoint{
				Topic: topic, Partition: partition, TopicID: id, Offset: commit.Offset, Metadata: commit.Metadata,
				SourceID: states[source].ID.String(), SourceEnds: ends,
			})
		}
	}
	return all, complete, nil
}

func stableOffsets(bounds map[int32]kafkaadmin.Bounds) (ends []int64) {
	for id := range int32(len(bounds)) {
		ends = append(ends, bounds[id].Stable)
	}
	return ends
}

// withdrawCheckpoint withdraws the partition's checkpoint, once a stop would write a new one. Runs do not wait for that, because
// the source shows whether a checkpoint is outdated. It runs in its own goroutine, until ctx ends at the latest.
func (p *partition) withdrawCheckpoint(ctx context.Context) {
	select {
	case <-p.advanced:
	case <-ctx.Done():
		return
	}
	withdrawal := []progress.ScheduleCheckpoint{{Topic: p.topic, Partition: p.id, TopicID: p.topicID}}
	for {
		err := progress.WriteScheduleCheckpoints(ctx, p.config, p.progressLog, withdrawal)
		if err == nil || kafkaadmin.Refused(err) || !wait.Sleep(ctx, withdrawPause) {
			return
		}
	}
}
