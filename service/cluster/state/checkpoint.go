package state

import (
	"encoding/hex"
	"encoding/json"
	"maps"
	"slices"
	"time"

	"delay-scheduler/delay"
	"delay-scheduler/internal/offset"
)

const (
	// checkpointEvery is how many records may follow a checkpoint before the next is due. It is half of firstTail.
	checkpointEvery = 256
	// maxCheckpoint limits a checkpoint in bytes, so that it fits in a record beside the most claims.
	maxCheckpoint = 128 << 10
	// tombstoneLife is how long checkpoints repeat a tombstone. It is Kafka's default delete.retention.ms.
	tombstoneLife = 24 * time.Hour
)

// checkpoint is what compaction would leave of the topic below an offset, without the reports. A reader that finds one need not
// read the records before it. It is a field of a report, so that compaction removes it.
type checkpoint struct {
	// TopicID keeps a checkpoint from being used in a mirrored or recreated topic, whose offsets differ.
	TopicID string             `json:"topic_id"`
	Below   int64              `json:"below"`
	Records []checkpointRecord `json:"records,omitempty"`
}

type checkpointRecord struct {
	Key       string          `json:"key"`
	Offset    int64           `json:"offset"`
	Timestamp int64           `json:"ms"`
	Value     json.RawMessage `json:"value,omitempty"`
}

// change is a valid record that is not a report. It keeps the value as written, with any fields of a later release.
type change struct {
	Entry
	value []byte
}

// changes holds the last change of each record key.
type changes map[string]change

func (c changes) add(rec *delay.Record, e Entry) {
	c[string(rec.Key)] = change{e, slices.Clone(rec.Value)}
}

// checkpoint encodes the changes below an offset. It returns nil if they are too large.
func (c changes) checkpoint(id offset.TopicID, below int64, now time.Time) json.RawMessage {
	all := checkpoint{TopicID: hex.EncodeToString(id[:]), Below: below}
	for _, key := range slices.Sorted(maps.Keys(c)) {
		last := c[key]
		if last.value != nil || now.Sub(time.UnixMilli(last.Timestamp)) < tombstoneLife {
			all.Records = append(all.Records, checkpointRecord{key, last.Offset, last.Timestamp, last.value})
		}
	}
	data, err := json.Marshal(all)
	if err != nil || len(data) > maxCheckpoint {
		return nil
	}
	return data
}

// parseCheckpoint decodes the checkpoint in a report. ok is false if there is none that is valid for the topic.
func parseCheckpoint(report Entry, id offset.TopicID) (below int64, all changes, ok bool) {
	var c checkpoint
	if json.Unmarshal(report.Report.Checkpoint, &c) != nil {
		return 0, nil, false
	}
	if c.TopicID != hex.EncodeToString(id[:]) || c.Below > report.Offset {
		return 0, nil, false
	}
	all = make(changes, len(c.Records))
	for _, r := range c.Records {
		rec := delay.Record{Key: []byte(r.Key), Value: r.Value, Offset: r.Offset, Timestamp: r.Timestamp}
		e, err := Parse(&rec)
		if err != nil || e.Report != nil || e.Offset >= c.Below {
			return 0, nil, false
		}
		all.add(&rec, e)
	}
	return c.Below, all, true
}

// Checkpoint returns the value for Report.Checkpoint if the topic needs a new checkpoint, and otherwise nil. The value stays the
// same for checkpointEvery records.
func (r *Reader) Checkpoint() json.RawMessage {
	if r.id == (offset.TopicID{}) || r.Position-r.checkpointed < checkpointEvery {
		return nil
	}
	if r.Position-r.offeredAt >= checkpointEvery {
		r.offered = r.changes.checkpoint(r.id, r.Position, time.Now())
		r.offeredAt = r.Position
	}
	return r.offered
}
