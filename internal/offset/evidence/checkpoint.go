package evidence

import (
	"bytes"
	"cmp"
	"encoding/json"
	"slices"

	"delay-scheduler/internal/offset"
)

// Checkpoint is a copy of an accepted commit in the progress topic. It tells in which direction a reset has moved the offset, and
// replaces a commit that has expired. It may lag behind the commit.
type Checkpoint struct {
	Topic     string
	Partition int32
	TopicID   offset.TopicID
	Offset    int64 // the watermark
	Held      bool  // records waited for an operator's decision
	// Metadata is the commit's, if it has verdicts on copies, which cannot be derived from the log.
	Metadata string
	// Provisional is true if the log has no id and nothing of it was read. Its first record will make the checkpoint look like a
	// deleted topic's, so the next one must follow at once. The field is not stored.
	Provisional bool

	// Commit is the commit's metadata, and Epoch its leader epoch. A stored checkpoint may have neither.
	Commit string
	Epoch  offset.Epoch
	// Drained is true if the commit was the last of a clean stop, and no send was unanswered.
	Drained bool
	// StateTopic is where the group keeps its pauses. Release 1.1.0 does not store it.
	StateTopic string
}

// CheckpointOf returns the checkpoint of a commit, unless no scheduler wrote that commit for this log.
func CheckpointOf(topic string, partition int32, id offset.TopicID, committed int64, metadata string) (Checkpoint, bool) {
	set, err := offset.Decode(metadata, id, committed)
	if err != nil {
		return Checkpoint{}, false
	}
	c := Checkpoint{Topic: topic, Partition: partition, TopicID: id, Offset: committed, Held: undecided(set.Hold), Commit: metadata}
	c.Provisional = id == offset.TopicID{} && set.Reached() == 0
	if set.Judged() > 0 {
		c.Metadata = metadata
	}
	return c, true
}

// A checkpoint record has the checkpoints of one member's partitions. No commit leads to it. Its
// value is "dsc1" and then JSON:
//
//	{"group":"billing","topics":[{"name":"orders-delay","id":"BASE64","offsets":{"0":17,"3":950},"held":[3],"metadata":{"0":"ds3.…"},
//	"commits":{"0":{"epoch":4,"drained":true},"3":{"metadata":"ds1.…","epoch":4}}}],"state_topic":"__billing-targets"}
//
// "commits" and "state_topic" may be missing. A commit with verdicts is in "metadata", and is not repeated in "commits".
const (
	checkpointPrefix = "dsc1"
	// A record is full at recordBytes, which leaves room below offset.SplitProgressAt for one more checkpoint of any size.
	// A checkpoint takes at most checkpointBytes beside its topic's name and its metadata.
	recordBytes, checkpointBytes = offset.SplitProgressAt * 2 / 5, 240
)

type checkpointRecord struct {
	Group  string            `json:"group"`
	Topics []checkpointTopic `json:"topics"`

	StateTopic string `json:"state_topic,omitempty"`
}

type checkpointTopic struct {
	Name     string           `json:"name"`
	ID       []byte           `json:"id"`
	Offsets  map[int32]int64  `json:"offsets"`
	Held     []int32          `json:"held,omitempty"`
	Metadata map[int32]string `json:"metadata,omitempty"`

	Commits map[int32]checkpointCommit `json:"commits,omitempty"`
}

type checkpointCommit struct {
	Metadata string `json:"metadata,omitempty"`
	Epoch    int32  `json:"epoch"`
	Drained  bool   `json:"drained,omitempty"`
}

func (t *checkpointTopic) has(c Checkpoint) bool {
	return t.Name == c.Topic && bytes.Equal(t.ID, c.TopicID[:])
}

// EncodeCheckpoints returns the values of the records that store a group's checkpoints. They are shortest if all is sorted by topic.
func EncodeCheckpoints(group string, all []Checkpoint) (values [][]byte) {
	for len(all) > 0 {
		record := checkpointRecord{Group: group, StateTopic: all[0].StateTopic}
		for size := 0; len(all) > 0 && size < recordBytes; all = all[1:] {
			record.add(all[0])
			size += checkpointBytes + len(all[0].Topic) + max(len(all[0].Metadata), len(all[0].Commit))
		}
		text, _ := json.Marshal(record) // These types cannot fail.
		values = append(values, append([]byte(checkpointPrefix), text...))
	}
	return values
}

func (r *checkpointRecord) add(c Checkpoint) {
	if n := len(r.Topics); n == 0 || !r.Topics[n-1].has(c) {
		r.Topics = append(r.Topics, checkpointTopic{
			Name: c.Topic, ID: c.TopicID[:], Offsets: map[int32]int64{}, Metadata: map[int32]string{}, Commits: map[int32]checkpointCommit{},
		})
	}
	topic := &r.Topics[len(r.Topics)-1]
	topic.Offsets[c.Partition] = c.Offset
	if c.Metadata != "" {
		topic.Metadata[c.Partition] = c.Metadata
	}
	if c.Held {
		topic.Held = append(topic.Held, c.Partition)
	}
	if c.Commit == "" {
		return
	}
	commit := checkpointCommit{Epoch: c.Epoch.Number(), Drained: c.Drained}
	if c.Commit != c.Metadata {
		commit.Metadata = c.Commit
	}
	topic.Commits[c.Partition] = commit
}

func (t *checkpointTopic) checkpoint(partition int32) Checkpoint {
	c := Checkpoint{
		Topic: t.Name, Partition: partition, TopicID: offset.TopicID(t.ID),
		Offset: t.Offsets[partition], Held: slices.Contains(t.Held, partition), Metadata: t.Metadata[partition],
	}
	commit, stored := t.Commits[partition]
	if metadata := cmp.Or(commit.Metadata, c.Metadata); stored && metadata != "" {
		c.Commit = metadata
		c.Epoch = offset.EpochOf(commit.Epoch)
		c.Drained = commit.Drained
	}
	return c
}

// DecodeCheckpoints returns the checkpoints in a record of the progress topic. It returns none for any other kind of
// record, a damaged one, or another group's.
func DecodeCheckpoints(group string, value []byte) (all []Checkpoint) {
	text, ok := bytes.CutPrefix(value, []byte(checkpointPrefix))
	if !ok {
		return nil
	}
	var record checkpointRecord
	if err := json.Unmarshal(text, &record); err != nil || record.Group != group {
		return nil
	}
	for _, topic := range record.Topics {
		if len(topic.ID) != len(offset.TopicID{}) {
			return nil
		}
		for partition, at := range topic.Offsets {
			if at < 0 {
				return nil
			}
			c := topic.checkpoint(partition)
			c.StateTopic = record.StateTopic
			all = append(all, c)
		}
	}
	return all
}
