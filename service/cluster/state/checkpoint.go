package state

import (
	"encoding/hex"
	"encoding/json"
	"slices"
	"strings"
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
	// maxTenantRanges limits checkpoint.TenantRanges, because a load may need a connection for each.
	maxTenantRanges = 16
)

// checkpoint is what compaction would leave of the topic below an offset, without the reports. A reader that finds one need not
// read the records before it. It is a field of a report, so that compaction removes it.
type checkpoint struct {
	// TopicID keeps a checkpoint from being used in a mirrored or recreated topic, whose offsets differ.
	TopicID string             `json:"topic_id"`
	Below   int64              `json:"below"`
	Records []checkpointRecord `json:"records,omitempty"`
	// TenantRanges says where the tenants' records are, because thousands would not fit in Records. Release 1.1.0 ignores those
	// records and omits the field, so its checkpoints are not used.
	TenantRanges []offsetRange `json:"tenant_ranges"`
}

// offsetRange is the offsets from the first number up to, but not including, the second.
type offsetRange [2]int64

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
	var tenants []int64
	for key, last := range c {
		switch {
		case last.IsTenant(): // An old tombstone too, because a range may include the pause that it has ended.
			tenants = append(tenants, last.Offset)
		case last.value != nil || now.Sub(time.UnixMilli(last.Timestamp)) < tombstoneLife:
			all.Records = append(all.Records, checkpointRecord{key, last.Offset, last.Timestamp, last.value})
		}
	}
	slices.SortFunc(all.Records, func(a, b checkpointRecord) int { return strings.Compare(a.Key, b.Key) })
	all.TenantRanges = rangesOf(tenants)
	data, err := json.Marshal(all)
	if err != nil || len(data) > maxCheckpoint {
		return nil
	}
	return data
}

// rangesOf returns ascending ranges that cover the offsets, and never nil. The oldest range takes what the others have no room
// for, because compaction has removed the reports there.
func rangesOf(offsets []int64) []offsetRange {
	slices.Sort(offsets)
	ranges := []offsetRange{}
	for _, at := range slices.Backward(offsets) {
		last := len(ranges) - 1
		if last >= 0 && (ranges[last][0]-at <= firstTail || len(ranges) == maxTenantRanges) {
			ranges[last][0] = at
		} else {
			ranges = append(ranges, offsetRange{at, at + 1})
		}
	}
	slices.Reverse(ranges)
	return ranges
}

// parseCheckpoint decodes the checkpoint in a report. ok is false if there is none that is valid for the topic.
func parseCheckpoint(report Entry, id offset.TopicID) (c checkpoint, all changes, ok bool) {
	if json.Unmarshal(report.Report.Checkpoint, &c) != nil || c.TenantRanges == nil {
		return checkpoint{}, nil, false
	}
	if c.TopicID != hex.EncodeToString(id[:]) || c.Below > report.Offset {
		return checkpoint{}, nil, false
	}
	all = make(changes, len(c.Records))
	for _, r := range c.Records {
		rec := delay.Record{Key: []byte(r.Key), Value: r.Value, Offset: r.Offset, Timestamp: r.Timestamp}
		e, err := Parse(&rec)
		if err != nil || e.Report != nil || e.Offset >= c.Below {
			return checkpoint{}, nil, false
		}
		all.add(&rec, e)
	}
	return c, all, true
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
