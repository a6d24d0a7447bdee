package deadletter

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"strings"
	"time"

	"go.uber.org/zap"
)

// ReplayerOptions say how dead letters are replayed. Zero values mean the defaults.
type ReplayerOptions struct {
	// Limit is how often a record may be replayed without Request.Force. 0: 3.
	Limit int32
	// Prechecks lets a request run a command on this machine.
	Prechecks bool
	// Patience is how long store, brokers or a check may keep a replay waiting before it stops.
	// 0: a minute.
	Patience time.Duration
	// Batch is how many records go into a transaction. 0: 30,000, which makes its end a small
	// part of it, and a stop quick.
	Batch int
	// Now is the wall clock. Nil: time.Now.
	Now func() time.Time
}

const (
	// DefaultReplayLimit is how often a record may be replayed if nobody says.
	DefaultReplayLimit = 3
	replayPatience     = time.Minute
	replayBatch        = 30_000
)

func (o ReplayerOptions) withDefaults() ReplayerOptions {
	o.Limit = cmp.Or(o.Limit, DefaultReplayLimit)
	o.Patience = cmp.Or(o.Patience, replayPatience)
	o.Batch = cmp.Or(o.Batch, replayBatch)
	if o.Now == nil {
		o.Now = time.Now
	}
	return o
}

// errPrecheck: a command that checks records runs for those only who are at the machine.
var errPrecheck = fmt.Errorf("%w: a precheck runs a local command and is accepted only on the command line", ErrRequest)

// Replayer sends dead letters again, each once, and keeps account of it in a Roll. It may
// be used by several goroutines. Replays of the same topic exclude each other, whichever
// process makes them.
//
// Once is what consumers see that read committed records only (isolation.level). Others may
// see records twice that were in a transaction which came to nothing: of a process that was
// killed, or with a record that the target refused.
//
// A process may be killed anywhere. What it has sent is then known from the marks that its
// transactions have left (Mark): whoever goes on reads them first, once nobody else can
// write under the topic's name any more.
type Replayer struct {
	opts    ReplayerOptions
	roll    Roll
	cluster Cluster
	log     *zap.Logger
}

// NewReplayer starts nothing.
func NewReplayer(o ReplayerOptions, roll Roll, c Cluster, log *zap.Logger) *Replayer {
	return &Replayer{opts: o.withDefaults(), roll: roll, cluster: c, log: log.Named("replay")}
}

// Replay sends what a request selects. That ctx ends is a clean stop and no error. watch
// hears some times a second how it stands, never after the return; nil: nobody.
func (r *Replayer) Replay(ctx context.Context, req Request, watch func(Replay)) (Replay, error) {
	return r.replayAs(ctx, newReplayID(r.opts.Now()), req, watch)
}

func (r *Replayer) replayAs(ctx context.Context, id string, req Request, watch func(Replay)) (Replay, error) {
	if req.Precheck != "" && !r.opts.Prechecks {
		return Replay{}, errPrecheck
	}
	a, err := r.begin(ctx, id, req)
	if err != nil {
		return Replay{}, err
	}
	return newReplaying(r, a).run(ctx, watch)
}

// Resume goes on with a replay that was stopped, or has died.
func (r *Replayer) Resume(ctx context.Context, id string, watch func(Replay)) (Replay, error) {
	a, err := r.roll.Replay(ctx, id)
	switch {
	case err != nil:
		return Replay{}, err
	case a.State == ReplayDone:
		return a, nil
	case a.Request.Precheck != "" && !r.opts.Prechecks:
		return a, errPrecheck
	}
	if a, err = r.roll.Resume(ctx, id); err != nil {
		return a, err
	}
	p := newReplaying(r, a)
	p.resumed = true
	return p.run(ctx, watch)
}

// newReplayID makes an id that people can read out and that sorts by time.
func newReplayID(now time.Time) string {
	return now.UTC().Format("20060102-1504-") + strings.ToLower(rand.Text()[:5])
}

// begin writes a replay down, once those are ended that have died: what they have sent has
// to be known first.
func (r *Replayer) begin(ctx context.Context, id string, req Request) (Replay, error) {
	unended := r.endDead(ctx)
	var a Replay
	err := r.patiently(ctx, func(ctx context.Context) (err error) {
		a, err = r.roll.Begin(ctx, id, req, r.opts.Limit)
		return err
	})
	if errors.Is(err, ErrRunning) && unended != nil {
		err = fmt.Errorf("%w; %w", err, unended)
	}
	return a, err
}

// endDead ends the replays whose process has died.
func (r *Replayer) endDead(ctx context.Context) error {
	all, err := r.roll.Replays(ctx, recentReplays)
	for _, a := range all {
		if a.State != ReplayRunning {
			continue
		}
		_, failed := r.roll.Resume(ctx, a.ID)
		if errors.Is(failed, ErrRunning) {
			continue // It lives.
		}
		if failed == nil {
			failed = r.endOne(ctx, a)
		}
		if failed != nil {
			err = fmt.Errorf("recover crashed replay %s: %w", a.ID, failed)
		}
	}
	return err
}

// recentReplays is how many replays are looked through for one that runs. More than a few
// never run at a time, and those that began long ago have died.
const recentReplays = 1000

// endOne makes up for what a replay has sent and not noted, and ends it. It has been
// resumed, so nobody else does.
func (r *Replayer) endOne(ctx context.Context, a Replay) error {
	p := newReplaying(r, a)
	if err := p.settle(ctx); err != nil {
		return err
	}
	left, err := p.topics(ctx)
	if err != nil {
		return err
	}
	state, why := ReplayStopped, "its process died"
	if len(left) == 0 {
		state, why = ReplayDone, ""
	}
	r.log.Info("recovered a replay whose process had died", zap.String("replay", a.ID), zap.String("state", string(state)))
	_, err = r.roll.End(ctx, a.ID, state, why)
	return err
}
