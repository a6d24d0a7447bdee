// Package dlqops has the code that the dead-letter API and the console share: the validation of requests, the
// audit log, and the replays that run in this process. Each replay has a goroutine, which Operations.StopAll
// stops.
package dlqops

import (
	"context"
	"errors"
	"fmt"
	"time"

	"go.uber.org/zap"

	"delay-scheduler/service/deadletter"
)

// Operations wraps a deadletter.Operations for the API and the console. It validates and logs changes, and runs
// replays in the background. It is safe for concurrent use.
type Operations struct {
	deadletter.Operations
	log     *zap.Logger
	replays replays
}

// New wraps the given operations. If they are already wrapped, New returns them as they are, so that the API and
// the console can stop each other's replays.
func New(ops deadletter.Operations, log *zap.Logger) *Operations {
	if o, ok := ops.(*Operations); ok {
		return o
	}
	return &Operations{Operations: ops, log: log.Named("dead-letters"), replays: replays{ops: ops}}
}

// Change validates an operator's state change, applies it to the selected dead letters and logs it.
func (o *Operations) Change(ctx context.Context, c deadletter.Change) (deadletter.Changed, error) {
	switch c.Action {
	case deadletter.Ack, deadletter.Resolve, deadletter.Discard, deadletter.Reopen:
	default:
		return deadletter.Changed{}, invalid(fmt.Errorf("action: is %q, must be ack, resolve, discard or reopen", c.Action))
	}
	if err := errors.Join(checkSignature(c.By, c.Note), CheckFilter(&c.Filter)); err != nil {
		return deadletter.Changed{}, invalid(err)
	}
	changed, err := o.Operations.Change(ctx, c)
	if err == nil {
		o.log.Info("dead letters changed", zap.String("action", string(c.Action)), zap.String("by", c.By),
			zap.Int64("incidents", changed.Incidents), zap.Int64("groups", changed.Groups))
	}
	return changed, err
}

// Silence suppresses the alerts of error groups until a time. It validates the request first, and logs it.
func (o *Operations) Silence(ctx context.Context, groups []deadletter.GroupID, until time.Time, by, note string) error {
	err := checkSignature(by, note)
	if len(groups) == 0 {
		err = errors.Join(errors.New("groups: must not be empty"), err)
	}
	if err := errors.Join(err, CheckFilter(&deadletter.Filter{Groups: groups})); err != nil {
		return invalid(err)
	}
	err = o.Operations.Silence(ctx, groups, until, by, note)
	if err == nil {
		o.log.Info("error groups silenced", zap.String("by", by), zap.Int("groups", len(groups)), zap.Time("until", until))
	}
	return err
}

// Plan validates a replay request and returns what the replay would send.
func (o *Operations) Plan(ctx context.Context, r deadletter.Request) (deadletter.Plan, error) {
	if err := checkRequest(&r); err != nil {
		return deadletter.Plan{}, invalid(err)
	}
	return o.Operations.Plan(ctx, r)
}

// StartReplay starts a replay in the background and returns once it has an id. The replay outlives ctx.
func (o *Operations) StartReplay(ctx context.Context, r deadletter.Request) (Status, error) {
	err := checkRequest(&r)
	if err == nil {
		err = checkSignature(r.By, r.Note)
	}
	if err != nil {
		return Status{}, invalid(err)
	}
	s, err := o.replays.perform(ctx, func(ctx context.Context, watch func(deadletter.Replay)) (deadletter.Replay, error) {
		return o.Replay(ctx, r, watch)
	})
	if err == nil {
		o.log.Info("replay started", zap.String("replay", s.ID), zap.String("by", r.By), zap.Int64("selected", s.Selected),
			zap.Bool("edited", r.Edit != nil))
	}
	return s, err
}

// ResumeReplay continues a stopped or crashed replay. by is empty if the operator is unknown. again accepts
// that records may be sent twice.
func (o *Operations) ResumeReplay(ctx context.Context, id, by string, again bool) (Status, error) {
	was, err := o.ReplayOf(ctx, id)
	if err != nil {
		return Status{}, err
	}
	if was.Request.Precheck != "" {
		return Status{}, invalid(errPrecheck)
	}
	s, err := o.replays.perform(ctx, func(ctx context.Context, watch func(deadletter.Replay)) (deadletter.Replay, error) {
		return o.Resume(ctx, id, again, watch)
	})
	if err == nil {
		o.log.Info("replay resumed", zap.String("replay", id), zap.String("by", by), zap.Int64("left", s.Left), zap.Bool("again", again))
	}
	return s, err
}

// StopReplay stops a replay that runs in this process and waits for it. It does nothing to a replay that has
// ended. by is empty if the operator is unknown.
func (o *Operations) StopReplay(ctx context.Context, id, by string) (Status, error) {
	s, err := o.replays.stop(ctx, id, by)
	if err == nil && s.State == deadletter.ReplayStopped {
		o.log.Info("replay stopped", zap.String("replay", id), zap.String("by", by), zap.Int64("left", s.Left))
	}
	return s, err
}

// ReplayStatus returns the status of a replay, whichever process runs or ran it.
func (o *Operations) ReplayStatus(ctx context.Context, id string) (Status, error) {
	return o.replays.status(ctx, id)
}

// StopAll stops the running replays, waits for them until ctx ends, and refuses new ones. It does
// not close the wrapped operations.
func (o *Operations) StopAll(ctx context.Context) error { return o.replays.close(ctx) }
