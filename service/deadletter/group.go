package deadletter

import (
	"time"

	"github.com/axiomhq/hyperloglog"

	"delay-scheduler/service/deadletter/internal/fingerprint"
)

// GroupID identifies an error group. It has 16 hexadecimal digits, and filters accept a prefix of 4 or more.
type GroupID string

// GroupState is the state of an error group.
type GroupState string

// The states of an error group. A new incident reopens a resolved group, but not an acknowledged one.
const (
	GroupOpen         GroupState = "open"
	GroupAcknowledged GroupState = "acknowledged" // an operator is working on it
	GroupResolved     GroupState = "resolved"     // none of its incidents is open
)

// Group is an error group: the incidents with the same topic, reason, error class and Fingerprint.
type Group struct {
	ID      GroupID    `json:"id"`
	Topic   string     `json:"topic"`
	Reason  string     `json:"reason"`
	Class   string     `json:"class,omitempty"`
	Pattern string     `json:"pattern"` // the Fingerprint of the error message
	Sample  string     `json:"sample"`  // the first incident's error message, verbatim; a later one's once that has expired or is withheld
	State   GroupState `json:"state"`
	First   time.Time  `json:"first_seen"`
	Last    time.Time  `json:"last_seen"`
	Count   int64      `json:"count"`
	Open    int64      `json:"open"`
	Keys    int64      `json:"keys"`      // distinct record keys: exact up to a few hundred, then within a few percent
	Rate    float64    `json:"rate_hour"` // incidents in the last 60 minutes
	Silence time.Time  `json:"silenced_until,omitzero"`
	By      string     `json:"by,omitempty"` // the operator who last changed the group; Note is their comment
	Note    string     `json:"note,omitempty"`
}

// NewKeySketch returns an empty estimator of Group.Keys. It grows with the keys, up to 4 KiB.
func NewKeySketch() *hyperloglog.Sketch {
	sketch, _ := hyperloglog.NewSketch(12, true) // It fails only for a precision outside 4 to 18.
	return sketch
}

// GroupOf returns the id of an incident's error group and the fingerprint of its error message.
func GroupOf(i *Incident) (id GroupID, pattern string) {
	pattern = Fingerprint(i.Cause())
	key := fingerprint.AppendKey(make([]byte, 0, 512), i.Position.Topic, string(i.Reason), i.Class, pattern)
	return GroupID(fingerprint.ID(key)), pattern
}

// Fingerprint replaces the parts of a message that vary between records with placeholders:
// numbers, ids, addresses, times, quoted text and the values in PostgreSQL's constraint errors.
// It keeps status and error codes and the names of columns, fields and constraints. It runs in linear time.
func Fingerprint(message string) string { return fingerprint.Pattern(message) }
