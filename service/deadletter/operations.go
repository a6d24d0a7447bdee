package deadletter

import (
	"context"
	"errors"

	"delay-scheduler/delay"
)

// ErrNoStore reports that an operation needs the incident store, but the topics are being read directly (--scan).
var ErrNoStore = errors.New("this needs the incident store and is not available with --scan")

// ErrBrokers reports that the brokers gave no usable response.
var ErrBrokers = errors.New("the brokers do not answer")

// brokerError wraps an error from Kafka so that errors.Is matches it with ErrBrokers.
type brokerError struct{ error }

func (brokerError) Is(target error) bool { return target == ErrBrokers }

func (e brokerError) Unwrap() error { return e.error }

// Operations are the queries, state changes and replays that users run on dead letters. NewOperations
// implements them on a store, NewScanOperations on the topics alone, and api.NewClient on another
// process's HTTP API.
type Operations interface {
	Querier
	IngestChecker
	// Show reads a dead letter from its topic. A deleted record is not an error: DetailView.Gone reports it.
	Show(ctx context.Context, p delay.Position) (DetailView, error)
	// ShowEach passes the result of Show for each incident to take, in the same order. It may hold all their records in memory.
	ShowEach(ctx context.Context, all []Incident, take func(DetailView) error) error
	// Plan is a dry run of Replay.
	Plan(ctx context.Context, r Request) (Plan, error)
	// Replay sends the selected dead letters again, until all are sent or ctx ends. Cancelling ctx is a clean
	// stop and not an error. Once the replay has an id, watch gets its status several times a second.
	Replay(ctx context.Context, r Request, watch func(Replay)) (Replay, error)
	// Resume continues a stopped replay. again overrides a RepeatError: it also sends the dead letters that may have been sent
	// before, but selects no further ones.
	Resume(ctx context.Context, id string, again bool, watch func(Replay)) (Replay, error)
	Replays(ctx context.Context, limit int) ([]Replay, error)
	ReplayOf(ctx context.Context, id string) (Replay, error)
	// Retries searches the retry topics for the records of a replay. It takes a few seconds at most.
	Retries(ctx context.Context, r *Replay) Retries
	Close() error
}

// StoreOperations are Operations with what only a process that has opened the store can do.
type StoreOperations interface {
	Operations
	Browser
	Drafter
}

// Streamer passes on any number of dead letters in one pass and bounded memory. Of the Operations, only a scan implements it.
type Streamer interface {
	// Stream calls take for each matching dead letter, from one goroutine at a time. Each partition is in offset order. Unless
	// records is set, only DetailView.Incident is filled in. An error from take ends the stream.
	Stream(ctx context.Context, f Filter, records bool, take func(DetailView) error) error
}
