package deadletter

import (
	"context"
	"errors"

	"delay-scheduler/delay"
)

// ErrNoStore says that what was asked for needs an incident store, and there are only the
// topics.
var ErrNoStore = errors.New("this needs the incident store and is not available with --scan")

// ErrBrokers says that the brokers do not answer, or not so that anything could be done.
var ErrBrokers = errors.New("the brokers do not answer")

// brokerError is what the cluster has said instead of an answer.
type brokerError struct{ error }

func (brokerError) Is(target error) bool { return target == ErrBrokers }

func (e brokerError) Unwrap() error { return e.error }

// Desk is what people can do with dead letters. A store with a cluster behind it offers it,
// the topics alone (as far as they can), and a client of another process's HTTP API.
type Desk interface {
	Register
	// Show reads a record from its topic. That it is gone is no error (Exhibit.Gone).
	Show(ctx context.Context, p delay.Position) (Exhibit, error)
	// Plan says what a replay would do, and does nothing.
	Plan(ctx context.Context, r Request) (Plan, error)
	// Replay sends until all is done or ctx ends, which is a clean stop and no error. It tells
	// watch how it stands, at once when the replay has its id and then some times a second.
	Replay(ctx context.Context, r Request, watch func(Replay)) (Replay, error)
	// Resume goes on with one that was stopped.
	Resume(ctx context.Context, id string, watch func(Replay)) (Replay, error)
	Replays(ctx context.Context, most int) ([]Replay, error)
	ReplayOf(ctx context.Context, id string) (Replay, error)
	Close() error
}

// Gallery is a desk that shows many dead letters as fast as their topics can be read.
type Gallery interface {
	// ShowAll is Show for each of them, in their order.
	ShowAll(ctx context.Context, all []Incident) ([]Exhibit, error)
}

// Exhibit is a dead letter with all that is in it, fit to be shown to a person.
type Exhibit struct {
	Incident Incident `json:"incident"`
	Key      Shown    `json:"key"`
	Value    Shown    `json:"value"`
	Headers  []Shown  `json:"headers"`
	Gone     string   `json:"gone,omitempty"` // why there is no record any more
}

// Shown is a value that was made readable. What a rule masks is not in it.
type Shown struct {
	Name   string `json:"name,omitempty"` // of a header
	Form   Form   `json:"form"`
	Text   string `json:"text,omitempty"`
	Size   int    `json:"size"` // bytes of the original
	Masked bool   `json:"masked,omitempty"`
	Cut    bool   `json:"cut,omitempty"` // the text is only its beginning
}

// Form is how a value is written in Shown.Text.
type Form string

// The forms.
const (
	FormNull   Form = "null"
	FormText   Form = "text"
	FormJSON   Form = "json" // indented
	FormNumber Form = "number"
	FormHex    Form = "hex"
)

// Plan is what a replay would do.
type Plan struct {
	Total   int64   `json:"total"`
	Topics  []Tally `json:"topics"`
	Classes []Tally `json:"classes"`
	Targets []Tally `json:"targets"`
	// Limited were replayed as often as is allowed and need Request.Force; Taken need
	// Request.Again. Neither is in Total.
	Limited int64 `json:"limited"`
	Taken   int64 `json:"taken"`
	// Problems would keep the replay from beginning: a target that is missing, or is a
	// source or a dead-letter topic.
	Problems []string `json:"problems,omitempty"`
	// Warnings name records that would be skipped, or whose target is uncertain.
	Warnings []string `json:"warnings,omitempty"`
}

// Bundle is a number of incidents that a replay treats alike.
type Bundle struct {
	Topic        string // their dead-letter topic
	Class        string
	Born         string // topic
	TargetGroup  string
	State        State
	Limited      bool // replayed as often as is allowed
	Count        int64
	Route        delay.Route
	RouteUnknown bool // stored by a version that did not record Route
}

// Bundler sums up what a request selects, whatever its state and replays.
type Bundler interface {
	Bundles(ctx context.Context, r Request, limit int32) ([]Bundle, error)
}

// Store is all that a store does.
type Store interface {
	Intake
	Register
	Roll
	Bundler
	Close() error
}
