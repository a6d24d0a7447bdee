package deadletter

import (
	"context"
	"fmt"
	"maps"
	"sync"
	"time"
)

// recorder writes a replay's progress to the journal in the background, because the store updates
// every incident and is slower than the brokers. It may lag safely: after a crash the Marks supply
// the rest.
type recorder struct {
	*replayJob
	wake  chan struct{} // capacity 1
	ended chan struct{} // closed when the sender is done

	mu      sync.Mutex // guards pending
	pending map[Log]sentRange
}

// sentRange is a partition's progress that is not in the journal yet.
type sentRange struct {
	below int64
	runs  []Run
}

func newRecorder(j *replayJob) *recorder {
	return &recorder{replayJob: j, wake: make(chan struct{}, 1), ended: make(chan struct{}), pending: map[Log]sentRange{}}
}

// sent reports that every pending item below an offset was committed.
func (r *recorder) sent(log Log, below int64, runs []Run) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.pending[log] = sentRange{below, append(r.pending[log].runs, runs...)}
	select {
	case r.wake <- struct{}{}:
	default:
	}
}

func (r *recorder) end() { close(r.ended) }

func (r *recorder) take() map[Log]sentRange {
	r.mu.Lock()
	defer r.mu.Unlock()
	taken := maps.Clone(r.pending)
	clear(r.pending)
	return taken
}

func (r *recorder) record(ctx context.Context, log Log, u sentRange) error {
	if tracer, ok := r.journal.(Tracer); ok && len(u.runs) > 0 {
		if err := tracer.Wrote(ctx, r.id, log, u.runs); err != nil {
			return err
		}
	}
	return r.journal.Sent(ctx, r.id, log, u.below)
}

// run records progress until end is called. It continues for up to Patience after ctx ends.
func (r *recorder) run(ctx context.Context) error {
	ctx, cancel := withGrace(ctx, r.opts.Patience)
	defer cancel()
	for {
		done := false
		select {
		case <-r.wake:
		case <-r.ended:
			done = true
		}
		began := time.Now()
		for log, u := range r.take() {
			err := r.retryStore(ctx, func(ctx context.Context) error { return r.record(ctx, log, u) })
			if err != nil {
				r.unrecorded.Store(true)
				return fmt.Errorf("record replay progress: %w", err)
			}
		}
		if done {
			return nil
		}
		if r.req.Rate == 0 {
			r.pause(recordPauseFactor * time.Since(began))
		}
	}
}

// recordPauseFactor limits recording to a tenth of the time in a replay without a rate, which
// leaves the CPU to sending.
const recordPauseFactor = 9

// pause waits for d, or until the sender is done.
func (r *recorder) pause(d time.Duration) {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-r.ended:
	}
}
