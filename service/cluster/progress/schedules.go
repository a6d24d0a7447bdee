package progress

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"

	"delay-scheduler/config"
	"delay-scheduler/internal/kafkaio/kafkaadmin"
	"delay-scheduler/internal/offset"
	"delay-scheduler/internal/offset/evidence"
)

// ScheduleCheckpoint is a copy of the schedule runner's commit for one partition of a schedule topic.
//
// It is stored as a checkpoint of the runner's group, which the sources' searches ignore. The stored commit is
//
//	scc1 SOURCE_ID [17,950] sch1{…}
//
// A checkpoint without a commit withdraws the earlier ones.
type ScheduleCheckpoint struct {
	Topic     string
	Partition int32
	TopicID   offset.TopicID

	Offset   int64
	Metadata string // empty in a withdrawal
	// SourceID and SourceEnds are the topic id and the last stable offsets of the source, by partition. They were read before the
	// commit, so every run that a later commit adds is at or above them.
	SourceID   string
	SourceEnds []int64
}

const scheduleCheckpointPrefix = "scc1"

func (s *ScheduleCheckpoint) encode() evidence.Checkpoint {
	c := evidence.Checkpoint{Topic: s.Topic, Partition: s.Partition, TopicID: s.TopicID, Offset: s.Offset}
	if s.Metadata != "" {
		ends, _ := json.Marshal(s.SourceEnds) // Numbers cannot fail.
		c.Commit = fmt.Sprintf("%s %s %s %s", scheduleCheckpointPrefix, s.SourceID, ends, s.Metadata)
	}
	return c
}

// decodeScheduleCheckpoint takes a checkpoint that it cannot read for a withdrawal.
func decodeScheduleCheckpoint(c *evidence.Checkpoint) ScheduleCheckpoint {
	s := ScheduleCheckpoint{Topic: c.Topic, Partition: c.Partition, TopicID: c.TopicID, Offset: c.Offset}
	fields := strings.SplitN(c.Commit, " ", 4)
	if len(fields) == 4 && fields[0] == scheduleCheckpointPrefix && json.Unmarshal([]byte(fields[2]), &s.SourceEnds) == nil {
		s.SourceID = fields[1]
		s.Metadata = fields[3]
	}
	return s
}

// WriteScheduleCheckpoints appends checkpoints to the progress topic.
func WriteScheduleCheckpoints(ctx context.Context, c *config.Config, to offset.ProgressLog, all []ScheduleCheckpoint) error {
	var encoded []evidence.Checkpoint
	for i := range all {
		encoded = append(encoded, all[i].encode())
	}
	return appendCheckpoints(ctx, to, c.ScheduleGroup(), encoded, checkpointTimeout)
}

// FindScheduleCheckpoints returns the latest checkpoint of each of the partitions that has one. A progress topic that is missing or
// forbidden has none.
func FindScheduleCheckpoints(ctx context.Context, c *config.Config, admin *kafkaadmin.Admin, topic string, partitions ...int32) (map[int32]ScheduleCheckpoint, error) {
	if len(partitions) == 0 {
		return nil, nil
	}
	s := &search{config: c, group: c.ScheduleGroup(), admin: admin, wanted: map[Source]*evidence.Traces{}, written: map[Source]int64{}}
	for _, id := range partitions {
		s.wanted[Source{topic, id}] = &evidence.Traces{}
	}
	if err := s.run(ctx); kafkaadmin.Refused(err) {
		return nil, nil
	} else if err != nil {
		return nil, err
	}
	found := map[int32]ScheduleCheckpoint{}
	for at, traces := range s.wanted {
		if traces.Checkpoint != nil {
			found[at.Partition] = decodeScheduleCheckpoint(traces.Checkpoint)
		}
	}
	return found, nil
}
