package deadletter

import (
	"context"
	"fmt"
	"time"

	"delay-scheduler/delay"
)

// Target is a replay's destination. Set at most one. By default a record goes to its target-topic,
// else to the redelivery topic of its target-group, else to its original topic.
type Target struct {
	Original   bool   `json:"original,omitempty"`   // the original topic, even if only one group failed
	Redelivery string `json:"redelivery,omitempty"` // the redelivery topic of this group
	Retry      bool   `json:"retry,omitempty"`      // the original topic's -retry topic, due after Delay
	Delay      Span   `json:"delay,omitempty"`
	Topic      string `json:"topic,omitempty"` // an explicit topic
}

// Span is a duration that is encoded as text, such as 5m0s.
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

// Request describes a replay.
type Request struct {
	Filter Filter  `json:"filter"`
	To     Target  `json:"to,omitzero"`
	Again  bool    `json:"again,omitempty"` // include replayed, resolved and discarded incidents
	Force  bool    `json:"force,omitempty"` // ignore the replay limit
	Max    int64   `json:"max,omitempty"`   // at most this many, oldest first; 0: all
	Rate   float64 `json:"rate,omitempty"`  // records per second; 0: no limit
	By     string  `json:"by"`
	Note   string  `json:"note,omitempty"`
	// Precheck is a local command that accepts or rejects each record. The HTTP API refuses it.
	Precheck string `json:"precheck,omitempty"`
}

// PrecheckHelp documents the protocol of Request.Precheck. Its value is part of the released API.
const PrecheckHelp = `The command is started once, by sh, and gets each record as a line of JSON on its standard input:
  {"position":"orders-dlq/0/42","topic":"orders","key":"4711","value":"{\"total\":3}","headers":[{"name":"type","value":"order"}]}
position is where the dead letter is, topic where the record will go. What is no UTF-8 is in key_base64 or value_base64
instead; null is null. It answers with a line of JSON for each, in the same order, and flushes it:
  {"ok":true}
  {"ok":false,"reason":"total must not be negative"}
Records that do not pass stay open, with the reason as their note. If the command ends, is silent for a minute or says
anything else, the replay stops. What it writes to standard error is shown then.`

// ReplayState is the state of a replay.
type ReplayState string

// The states of a replay.
const (
	ReplayRunning ReplayState = "running"
	ReplayDone    ReplayState = "done"
	ReplayStopped ReplayState = "stopped" // by a user, a crash or an error; resumable
)

// Replay is the status of a replay. A store never expires it.
type Replay struct {
	ID      string      `json:"id"`
	Request Request     `json:"request"`
	State   ReplayState `json:"state"`
	Began   time.Time   `json:"began"`
	Ended   time.Time   `json:"ended,omitzero"`
	Why     string      `json:"why,omitempty"` // why it stopped
	// Selected = Sent + Skipped + Left. DiedAgain counts sent records that were dead-lettered again.
	Selected  int64 `json:"selected"`
	Sent      int64 `json:"sent"`
	Skipped   int64 `json:"skipped"`
	Left      int64 `json:"left"`
	DiedAgain int64 `json:"died_again"`
	// DiedAgainUnknown makes DiedAgain a lower bound: dead letters have arrived that can be
	// neither matched to this replay nor ruled out.
	DiedAgainUnknown bool `json:"died_again_unknown,omitempty"`
}

// Item is an incident that a replay selected. It is pending until it is sent or skipped.
type Item struct {
	Position delay.Position
}

// Skip is an item that is not sent. Its incident keeps its state and gets Why as its note.
type Skip struct {
	Position delay.Position
	Why      string
}

// Share is a partition's part in a replay.
type Share struct {
	Log     Log
	Waiting int64 // pending items
}

// Roll is the replay journal. The package documentation explains the order of its writes.
//
// A pending item of a stopped replay was certainly not sent. In a running replay it may have been,
// and only the Marks can tell.
type Roll interface {
	// Begin creates a replay and fixes its selection, without incidents at the replay limit. It takes
	// over pending items of stopped replays. It returns ErrRunning, with the id in the text, if a
	// replay of the same topics is running. A crashed one must be resumed and ended first.
	Begin(ctx context.Context, id string, r Request, limit int32) (Replay, error)
	// Resume restarts a stopped replay, or a running one with no heartbeat for 30 s. Every method but
	// the last two is a heartbeat. ErrRunning: it is alive, or another replay of its topics is
	// running.
	Resume(ctx context.Context, id string) (Replay, error)
	Shares(ctx context.Context, id string) ([]Share, error)
	// Items returns pending items from an offset, ascending.
	Items(ctx context.Context, id string, log Log, from int64, limit int) ([]Item, error)
	// Skip records skips. It ignores items that are no longer pending.
	Skip(ctx context.Context, id string, log Log, skips []Skip) error
	// Sent records every pending item below an offset as sent. It is idempotent.
	Sent(ctx context.Context, id string, log Log, below int64) error
	// Alive records a heartbeat.
	Alive(ctx context.Context, id string) error
	End(ctx context.Context, id string, s ReplayState, why string) (Replay, error)
	// Replays returns the newest first.
	Replays(ctx context.Context, limit int) ([]Replay, error)
	Replay(ctx context.Context, id string) (Replay, error)
}
