package deadletter

import (
	"bytes"
	"cmp"
	"time"

	"delay-scheduler/delay"
	"delay-scheduler/internal/offset"
)

// Log identifies a partition of a dead-letter topic. It includes the topic id, so that a recreated topic's
// partitions differ from the old ones.
type Log struct {
	Cluster   string // the cluster's id
	TopicID   offset.TopicID
	Topic     string
	Partition int32
}

// State is the state of an incident.
type State string

// The states of an incident.
const (
	Open      State = "open"      // not handled yet
	Replayed  State = "replayed"  // sent by a replay
	Resolved  State = "resolved"  // handled in another way
	Discarded State = "discarded" // given up on purpose
)

// Incident is the stored metadata of one dead letter, without its payload.
type Incident struct {
	Cluster  string         `json:"-"`
	TopicID  offset.TopicID `json:"-"`
	Position delay.Position `json:"position"`
	Group    GroupID        `json:"group"`
	State    State          `json:"state"`
	Died     time.Time      `json:"died"`
	// Key is nil, or the record's key truncated to MaxKey bytes.
	Key []byte `json:"key"`
	// KeyJSON is the record key, decoded to JSON with its Schema Registry schema and masked. It is set only for
	// display, and is not stored.
	KeyJSON      string         `json:"key_json,omitempty"`
	Size         int            `json:"size"` // bytes of key, value and headers
	Reason       delay.Reason   `json:"reason"`
	Detail       string         `json:"detail,omitempty"`
	Class        string         `json:"class,omitempty"`
	Message      string         `json:"message,omitempty"`
	Attempts     int32          `json:"attempts"` // failed attempts to process the record; -1: unknown
	TargetGroup  string         `json:"target_group,omitempty"`
	Born         delay.Position `json:"original,omitzero"`
	Previous     delay.Position `json:"previous,omitzero"`
	FirstFailure time.Time      `json:"first_failure,omitzero"`
	// Replays counts how often the record was replayed before. ReplayedFrom and ReplayedAt describe the last replay.
	Replays      int32          `json:"replays"`
	ReplayedFrom delay.Position `json:"replayed_from,omitzero"`
	ReplayedAt   time.Time      `json:"replayed_at,omitzero"`
	// Replay is the id of the last replay that selected this incident, if any. Note is the comment of the last
	// state change or replay.
	Replay string `json:"replay,omitempty"`
	Note   string `json:"note,omitempty"`
	delay.Route
	// Arrival tells IngestStore.Add when the dead letter arrived. Queries do not return it.
	Arrival Arrival `json:"-"`
}

// MaxKey is how many bytes of a record's key an Incident keeps.
const MaxKey = 256

// NewIncident builds the incident of a dead letter. It does not retain the record's memory.
func NewIncident(log Log, rec *delay.Record) Incident {
	i := incidentOf(log, rec, delay.ReadLetter(rec))
	i.Group, _ = GroupOf(&i)
	return i
}

// incidentOf is like NewIncident, but leaves out the error group, which is slow to compute.
func incidentOf(log Log, rec *delay.Record, l delay.Letter) Incident {
	return Incident{
		Cluster: log.Cluster, TopicID: log.TopicID,
		Position:     positionIn(log, rec.Offset),
		State:        Open,
		Died:         timeOf(l.Died),
		Key:          bytes.Clone(rec.Key[:min(len(rec.Key), MaxKey)]),
		Size:         sizeOf(rec.Key, rec.Value, rec.Headers),
		Reason:       l.Reason,
		Detail:       l.Detail,
		Class:        l.Class,
		Message:      l.Message,
		Attempts:     l.Attempts,
		TargetGroup:  l.TargetGroup,
		Born:         l.Born,
		Route:        l.Route,
		Previous:     l.Previous,
		FirstFailure: timeOf(l.FirstFailure),
		Replays:      l.Replays,
		ReplayedFrom: l.ReplayedFrom,
		ReplayedAt:   timeOf(l.ReplayedAt),
	}
}

// timeOf converts epoch milliseconds. 0 means unknown and gives the zero time.
func timeOf(ms int64) time.Time {
	if ms == 0 {
		return time.Time{}
	}
	return time.UnixMilli(ms).UTC()
}

func sizeOf(key, value []byte, headers []delay.Header) int {
	n := len(key) + len(value)
	for i := range headers {
		n += len(headers[i].Key) + len(headers[i].Value)
	}
	return n
}

// Cause returns the text that explains the failure. That is Detail if the scheduler refused the record, and
// otherwise Message, the consumer's last error. If the preferred field is empty, Cause returns the other.
func (i *Incident) Cause() string {
	if i.Reason.IsRefusal() {
		return cmp.Or(i.Detail, i.Message)
	}
	return cmp.Or(i.Message, i.Detail)
}

// Log returns the dead-letter partition that the incident was read from.
func (i *Incident) Log() Log {
	return Log{Cluster: i.Cluster, TopicID: i.TopicID, Topic: i.Position.Topic, Partition: i.Position.Partition}
}

func positionIn(log Log, offset int64) delay.Position {
	return delay.Position{Topic: log.Topic, Partition: log.Partition, Offset: offset}
}
