package deadletter

import (
	"context"
	"errors"

	"delay-scheduler/delay"
)

// ErrNoStore reports that an operation needs the incident store and a scan cannot do it.
var ErrNoStore = errors.New("this needs the incident store and is not available with --scan")

// ErrBrokers reports that the brokers gave no usable response.
var ErrBrokers = errors.New("the brokers do not answer")

// brokerError makes a cluster's error match ErrBrokers.
type brokerError struct{ error }

func (brokerError) Is(target error) bool { return target == ErrBrokers }

func (e brokerError) Unwrap() error { return e.error }

// Desk is the set of operations on dead letters. NewDesk implements it on a store, NewScanDesk on
// the topics alone, and api.NewClient on another process's HTTP API.
type Desk interface {
	Register
	// Show reads a record from its topic. A deleted record is not an error (Exhibit.Gone).
	Show(ctx context.Context, p delay.Position) (Exhibit, error)
	// Plan is a dry run of Replay.
	Plan(ctx context.Context, r Request) (Plan, error)
	// Replay sends until it is done or ctx ends, which is a clean stop and not an error. It calls
	// watch several times a second once the replay has an id.
	Replay(ctx context.Context, r Request, watch func(Replay)) (Replay, error)
	// Resume continues a stopped replay.
	Resume(ctx context.Context, id string, watch func(Replay)) (Replay, error)
	Replays(ctx context.Context, limit int) ([]Replay, error)
	ReplayOf(ctx context.Context, id string) (Replay, error)
	Close() error
}

// Gallery is a Desk that can fetch many records in one pass.
type Gallery interface {
	// ShowAll returns the result of Show for each incident, in the same order.
	ShowAll(ctx context.Context, all []Incident) ([]Exhibit, error)
}
