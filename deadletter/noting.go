package deadletter

import (
	"context"
	"fmt"
	"maps"
	"sync"
	"time"
)

// noting writes down what was sent. It may lag behind: if the process dies, the marks of the
// last transactions tell the rest. So sending does not wait for the store, which has to touch
// each incident and takes longer than the brokers.
type noting struct {
	*replaying
	wake  chan struct{} // capacity 1
	ended chan struct{} // closed when nothing more comes

	mu      sync.Mutex // guards what follows
	unnoted map[Log]unnoted
}

// unnoted is what was sent from a partition and is not in the store yet.
type unnoted struct {
	below int64
	runs  []Run
}

func newNoting(p *replaying) *noting {
	return &noting{replaying: p, wake: make(chan struct{}, 1), ended: make(chan struct{}), unnoted: map[Log]unnoted{}}
}

// sent says that all that was waiting below an offset is written.
func (n *noting) sent(log Log, below int64, runs []Run) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.unnoted[log] = unnoted{below, append(n.unnoted[log].runs, runs...)}
	select {
	case n.wake <- struct{}{}:
	default:
	}
}

// end says that nothing more comes.
func (n *noting) end() { close(n.ended) }

// take gives what is to be noted.
func (n *noting) take() map[Log]unnoted {
	n.mu.Lock()
	defer n.mu.Unlock()
	taken := maps.Clone(n.unnoted)
	clear(n.unnoted)
	return taken
}

func (n *noting) note(ctx context.Context, log Log, u unnoted) error {
	if tracer, ok := n.roll.(Tracer); ok && len(u.runs) > 0 {
		if err := tracer.Wrote(ctx, n.id, log, u.runs); err != nil {
			return err
		}
	}
	return n.roll.Sent(ctx, n.id, log, u.below)
}

// run notes until the end. That ctx ends does not keep it from noting what was sent before,
// for as long as it is patient.
func (n *noting) run(ctx context.Context) error {
	ctx, cancel := outlive(ctx, n.opts.Patience)
	defer cancel()
	for {
		over := false
		select {
		case <-n.wake:
		case <-n.ended:
			over = true
		}
		began := time.Now()
		for log, u := range n.take() {
			err := n.patiently(ctx, func(ctx context.Context) error { return n.note(ctx, log, u) })
			if err != nil {
				n.unsettled.Store(true)
				return fmt.Errorf("record replay progress: %w", err)
			}
		}
		if over {
			return nil
		}
		if n.req.Rate == 0 {
			n.rest(noteShare * time.Since(began))
		}
	}
}

// noteShare is how much longer than a note the pause after it is, as long as records are
// sent as fast as it goes: brokers and sending may need the processors more.
const noteShare = 9

// rest waits, at most until the end.
func (n *noting) rest(d time.Duration) {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-n.ended:
	}
}
