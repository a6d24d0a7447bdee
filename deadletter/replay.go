package deadletter

import (
	"context"
	"fmt"
	"time"

	"delay-scheduler/delay"
)

// Target is where a replay sends to. Exactly one of them is set, or none: then a record
// goes to its target-topic; without one, a record
// that was meant for one consumer group goes to that group's redelivery topic, and any other
// one to the topic where it was born.
type Target struct {
	Original   bool   `json:"original,omitempty"`   // where it was born, also if only one group had failed
	Redelivery string `json:"redelivery,omitempty"` // the redelivery topic of this group
	Retry      bool   `json:"retry,omitempty"`      // the -retry topic of where it was born, due after Delay
	Delay      Span   `json:"delay,omitempty"`
	Topic      string `json:"topic,omitempty"` // this one
}

// Span is a duration that JSON has as people write it: 5m0s.
type Span time.Duration

// MarshalText implements encoding.TextMarshaler.
func (s Span) MarshalText() ([]byte, error) { return []byte(time.Duration(s).String()), nil }

// UnmarshalText implements encoding.TextUnmarshaler.
func (s *Span) UnmarshalText(b []byte) error {
	d, err := time.ParseDuration(string(b))
	if err != nil || d < 0 {
		return fmt.Errorf("invalid duration %q: want a value such as 30s, 5m or 1h", b)
	}
	*s = Span(d)
	return nil
}

// Request is what somebody wants replayed.
type Request struct {
	Filter Filter  `json:"filter"`
	To     Target  `json:"to,omitzero"`
	Again  bool    `json:"again,omitempty"` // also what was replayed, resolved or discarded
	Force  bool    `json:"force,omitempty"` // also what was replayed as often as is allowed
	Max    int64   `json:"max,omitempty"`   // the oldest so many; 0: all
	Rate   float64 `json:"rate,omitempty"`  // records a second; 0: as fast as it goes
	By     string  `json:"by"`
	Note   string  `json:"note,omitempty"`
	// Precheck is a command on the machine of whoever replays, so it is refused over HTTP. It
	// says of every record whether it may go on.
	Precheck string `json:"precheck,omitempty"`
}

// ReplayState is how a replay stands.
type ReplayState string

// The states of a replay.
const (
	ReplayRunning ReplayState = "running"
	ReplayDone    ReplayState = "done"
	ReplayStopped ReplayState = "stopped" // by a person, a crash or trouble: it can be resumed
)

// Replay is the account of one, kept for good.
type Replay struct {
	ID      string      `json:"id"`
	Request Request     `json:"request"`
	State   ReplayState `json:"state"`
	Began   time.Time   `json:"began"`
	Ended   time.Time   `json:"ended,omitzero"`
	Why     string      `json:"why,omitempty"` // it was stopped
	// Selected = Sent + Skipped + Left. DiedAgain of those sent have come back dead.
	Selected  int64 `json:"selected"`
	Sent      int64 `json:"sent"`
	Skipped   int64 `json:"skipped"`
	Left      int64 `json:"left"`
	DiedAgain int64 `json:"died_again"`
	// DiedAgainUnknown makes DiedAgain a lower bound: dead letters have arrived that can be
	// neither matched to this replay nor ruled out.
	DiedAgainUnknown bool `json:"died_again_unknown,omitempty"`
}

// Item is an incident that a replay has taken.
type Item struct {
	Position delay.Position
}

// Skip is an item that a replay does not send, and why. Its incident stays as it was, with
// the reason as its note.
type Skip struct {
	Position delay.Position
	Why      string
}

// Share is a partition's part in a replay.
type Share struct {
	Log     Log
	Waiting int64 // items neither sent nor skipped
}

// Roll is what a replay needs of a store. What belongs to a replay is fixed when it begins,
// so nothing that dies later is taken. The order of writing is: skips, then the Kafka
// transaction with the records and the position below which all is done, then Sent. So
// whatever is waiting below a committed position was sent, and Sent can be made up for.
//
// That is done before a replay is ended as stopped: what is waiting in one that stopped was
// certainly not sent, and of one that is running only its process knows, or whoever resumes
// it after a crash.
type Roll interface {
	// Begin writes a replay down and takes what the request selects, but for what has been
	// replayed as often as limit allows. What is waiting in replays that stopped is taken
	// from them. Another one of the same topics in the state running gives ErrRunning, with
	// its id in the text, also if it has died: then it has to be resumed and ended first.
	Begin(ctx context.Context, id string, r Request, limit int32) (Replay, error)
	// Resume lets a stopped replay go on, or a running one that has given no sign of life (any
	// of these methods but the last two) for 30 s. ErrRunning: it has, or another one of the
	// same topics is running.
	Resume(ctx context.Context, id string) (Replay, error)
	Shares(ctx context.Context, id string) ([]Share, error)
	// Items gives what is waiting from an offset on, ascending.
	Items(ctx context.Context, id string, log Log, from int64, most int) ([]Item, error)
	// Skip passes over what is not waiting any more.
	Skip(ctx context.Context, id string, log Log, skips []Skip) error
	// Sent says that all that was waiting below an offset was sent. It may be said again.
	Sent(ctx context.Context, id string, log Log, below int64) error
	// Alive is a sign of life while nothing is to be written.
	Alive(ctx context.Context, id string) error
	End(ctx context.Context, id string, s ReplayState, why string) (Replay, error)
	// Replays gives the newest first; Replay one.
	Replays(ctx context.Context, most int) ([]Replay, error)
	Replay(ctx context.Context, id string) (Replay, error)
}
