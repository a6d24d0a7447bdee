package deadletter

import (
	"bytes"
	"cmp"
	"time"

	"delay-scheduler/delay"
	"delay-scheduler/offset"
)

// Log is a partition of a dead-letter topic. A topic that was deleted and made anew has
// other logs, whose offsets mean other records.
type Log struct {
	Cluster   string // the cluster's id
	TopicID   offset.TopicID
	Topic     string
	Partition int32
}

// State is what became of an incident.
type State string

// The states of an incident.
const (
	Open      State = "open"      // nobody has dealt with it
	Replayed  State = "replayed"  // sent again, and quiet since
	Resolved  State = "resolved"  // dealt with otherwise
	Discarded State = "discarded" // given up on purpose
)

// Incident is a dead letter without its payload.
type Incident struct {
	Cluster  string         `json:"-"`
	TopicID  offset.TopicID `json:"-"`
	Position delay.Position `json:"position"`
	Group    GroupID        `json:"group"`
	State    State          `json:"state"`
	Died     time.Time      `json:"died"`
	// Key is null, or the record's key, cut to MaxKey bytes.
	Key          []byte         `json:"key"`
	Size         int            `json:"size"` // bytes of key, value and headers
	Reason       delay.Reason   `json:"reason"`
	Detail       string         `json:"detail,omitempty"`
	Class        string         `json:"class,omitempty"`
	Message      string         `json:"message,omitempty"`
	Attempts     int32          `json:"attempts"` // -1: not told
	TargetGroup  string         `json:"target_group,omitempty"`
	Born         delay.Position `json:"original,omitzero"`
	Previous     delay.Position `json:"previous,omitzero"`
	FirstFailure time.Time      `json:"first_failure,omitzero"`
	// Replays is how often the record was replayed before it died here, ReplayedFrom where
	// it was dead then, and ReplayedAt when.
	Replays      int32          `json:"replays"`
	ReplayedFrom delay.Position `json:"replayed_from,omitzero"`
	ReplayedAt   time.Time      `json:"replayed_at,omitzero"`
	// Replay is the last replay that has taken this incident; empty: none. Note is what the
	// last change or replay said of it.
	Replay string `json:"replay,omitempty"`
	Note   string `json:"note,omitempty"`
	delay.Route
	// Arrival is for Intake.Add; stores do not return it.
	Arrival Arrival `json:"-"`
}

// MaxKey is how many bytes of a key are kept.
const MaxKey = 256

// NewIncident makes the incident of a dead letter. It keeps nothing of the record's memory.
func NewIncident(log Log, rec *delay.Record) Incident {
	i := incidentOf(log, rec, delay.ReadLetter(rec))
	i.Group, _ = GroupOf(&i)
	return i
}

// incidentOf leaves the group out.
func incidentOf(log Log, rec *delay.Record, l delay.Letter) Incident {
	return Incident{
		Cluster: log.Cluster, TopicID: log.TopicID,
		Position:     delay.Position{Topic: log.Topic, Partition: log.Partition, Offset: rec.Offset},
		State:        Open,
		Died:         timeOf(l.Died),
		Key:          bytes.Clone(rec.Key[:min(len(rec.Key), MaxKey)]),
		Size:         sizeOf(rec),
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

// timeOf gives a time in epoch ms; the zero time for 0, which is not known.
func timeOf(ms int64) time.Time {
	if ms == 0 {
		return time.Time{}
	}
	return time.UnixMilli(ms).UTC()
}

func sizeOf(rec *delay.Record) int {
	n := len(rec.Key) + len(rec.Value)
	for i := range rec.Headers {
		n += len(rec.Headers[i].Key) + len(rec.Headers[i].Value)
	}
	return n
}

// Cause is what the incident died of, in words: the last error's message, or the scheduler's
// detail where no consumer has failed or it was not for the failures that it died.
func (i *Incident) Cause() string {
	if noFailure(i.Reason) {
		return cmp.Or(i.Detail, i.Message)
	}
	return cmp.Or(i.Message, i.Detail)
}

// noFailure says whether a reason has nothing to do with what a consumer has failed at.
func noFailure(r delay.Reason) bool {
	switch r {
	case delay.ReasonMalformedHeader, delay.ReasonDelayOutOfRange, delay.ReasonTargetRefused, delay.ReasonUnknownTopic,
		delay.ReasonNotAuthorized, delay.ReasonRecordTooLarge, delay.ReasonLoop:
		return true
	}
	return false
}

// Log is where the incident was read.
func (i *Incident) Log() Log {
	return Log{Cluster: i.Cluster, TopicID: i.TopicID, Topic: i.Position.Topic, Partition: i.Position.Partition}
}
