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

// ReplayerOptions configure replays. Zero values mean the defaults.
type ReplayerOptions struct {
	// Limit is how often a record may be replayed without Request.Force. 0: 3.
	Limit int32
	// Prechecks lets a request run a command on this machine.
	Prechecks bool
	// Patience is the timeout for the store, the brokers and the precheck. 0: a minute.
	Patience time.Duration
	// Batch is the most records per transaction. 0: 30,000, which amortises the commit and still stops
	// quickly.
	Batch int
	// Now is the wall clock. Nil: time.Now.
	Now func() time.Time
}

const (
	// DefaultReplayLimit is the default of ReplayerOptions.Limit.
	DefaultReplayLimit   = 3
	defaultReplayTimeout = time.Minute
	defaultReplayBatch   = 30_000
)

func (o ReplayerOptions) withDefaults() ReplayerOptions {
	o.Limit = cmp.Or(o.Limit, DefaultReplayLimit)
	o.Patience = cmp.Or(o.Patience, defaultReplayTimeout)
	o.Batch = cmp.Or(o.Batch, defaultReplayBatch)
	if o.Now == nil {
		o.Now = time.Now
	}
	return o
}

var errPrecheck = fmt.Errorf("%w: a precheck runs a local command and is accepted only on the command line", ErrRequest)

// Replayer replays dead letters in Kafka transactions and records its progress in a Roll. It is
// safe for concurrent use. Replays of one topic exclude each other across processes.
//
// A read_committed consumer sees each record once. Other consumers also see aborted transactions,
// which follow a crash or a record that the target rejected.
type Replayer struct {
	opts    ReplayerOptions
	journal Roll
	cluster Cluster
	log     *zap.Logger
}

// NewReplayer returns a Replayer. It starts no goroutines.
func NewReplayer(o ReplayerOptions, journal Roll, c Cluster, log *zap.Logger) *Replayer {
	return &Replayer{opts: o.withDefaults(), journal: journal, cluster: c, log: log.Named("replay")}
}

// Replay sends the records that a request selects. Cancelling ctx is a clean stop and not an
// error. watch, if not nil, receives the status several times a second until Replay returns.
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
	return newReplayJob(r, a).run(ctx, watch)
}

// Resume continues a stopped or crashed replay.
func (r *Replayer) Resume(ctx context.Context, id string, watch func(Replay)) (Replay, error) {
	a, err := r.journal.Replay(ctx, id)
	switch {
	case err != nil:
		return Replay{}, err
	case a.State == ReplayDone:
		return a, nil
	case a.Request.Precheck != "" && !r.opts.Prechecks:
		return a, errPrecheck
	}
	if a, err = r.journal.Resume(ctx, id); err != nil {
		return a, err
	}
	job := newReplayJob(r, a)
	job.resumed = true
	return job.run(ctx, watch)
}

// newReplayID returns a readable id that sorts by time.
func newReplayID(now time.Time) string {
	return now.UTC().Format("20060102-1504-") + strings.ToLower(rand.Text()[:5])
}

// begin creates a replay. Crashed replays are recovered first, so that their sent records are known.
func (r *Replayer) begin(ctx context.Context, id string, req Request) (Replay, error) {
	recoveryErr := r.recoverCrashed(ctx)
	var a Replay
	err := r.retryStore(ctx, func(ctx context.Context) (err error) {
		a, err = r.journal.Begin(ctx, id, req, r.opts.Limit)
		return err
	})
	if errors.Is(err, ErrRunning) && recoveryErr != nil {
		err = fmt.Errorf("%w; %w", err, recoveryErr)
	}
	return a, err
}

// recoverCrashed ends the replays whose process has died.
func (r *Replayer) recoverCrashed(ctx context.Context) error {
	all, err := r.journal.Replays(ctx, recentReplays)
	for _, a := range all {
		if a.State != ReplayRunning {
			continue
		}
		_, failed := r.journal.Resume(ctx, a.ID)
		if errors.Is(failed, ErrRunning) {
			continue // It is alive.
		}
		if failed == nil {
			failed = r.recoverOne(ctx, a)
		}
		if failed != nil {
			err = fmt.Errorf("recover crashed replay %s: %w", a.ID, failed)
		}
	}
	return err
}

// recentReplays limits the search for running replays. Only a few run at once, and they are recent.
const recentReplays = 1000

// recoverOne reconciles and ends a crashed replay. The caller has resumed it, which excludes others.
func (r *Replayer) recoverOne(ctx context.Context, a Replay) error {
	job := newReplayJob(r, a)
	if err := job.reconcile(ctx); err != nil {
		return err
	}
	left, err := job.topics(ctx)
	if err != nil {
		return err
	}
	state, why := ReplayStopped, "its process died"
	if len(left) == 0 {
		state, why = ReplayDone, ""
	}
	r.log.Info("recovered a replay whose process had died", zap.String("replay", a.ID), zap.String("state", string(state)))
	_, err = r.journal.End(ctx, a.ID, state, why)
	return err
}
