package dlqops

import (
	"context"
	"errors"
	"fmt"
	"sync"

	"delay-scheduler/service/deadletter"
	"delay-scheduler/service/http/httpapi"
)

// Status is a stored replay together with its state in this process.
type Status struct {
	deadletter.Replay
	Local bool  // the replay is running in this process
	Err   error // why the replay failed, if it ran in this process
}

// replays tracks the replays that run in this process, each in its own goroutine.
type replays struct {
	ops deadletter.Operations

	mu      sync.Mutex // guards the fields below
	closed  bool
	running map[*run]bool
	// failed holds the error of each replay that failed in this process, by replay id. Status requests need the error
	// value to choose an API error code, and the incident store keeps only the text.
	failed map[string]error
}

// maxFailed is how many errors of failed replays stay in memory. Few are needed: a client polls for its result within a second.
const maxFailed = 100

// run is one replay that is running in this process.
type run struct {
	cancel context.CancelCauseFunc
	told   chan struct{} // closed once the replay's id is known
	over   chan struct{} // closed once the replay has ended and its error is in replays.failed

	mu   sync.Mutex // guards last
	last deadletter.Replay
	err  error // read it only after over is closed
}

func (r *run) tell(now deadletter.Replay) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.last.ID == "" && now.ID != "" {
		close(r.told)
	}
	r.last = now
}

func (r *run) now() deadletter.Replay {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.last
}

// perform starts a replay in the background and waits until the replay has an id. If ctx ends first, it stops the
// replay, because without the id no client could stop it later.
func (s *replays) perform(ctx context.Context, do func(context.Context, func(deadletter.Replay)) (deadletter.Replay, error)) (Status, error) {
	life, cancel := context.WithCancelCause(context.Background()) // the replay outlives the request
	r := &run{cancel: cancel, told: make(chan struct{}), over: make(chan struct{})}
	if err := s.enter(r); err != nil {
		cancel(nil)
		return Status{}, err
	}
	go func() {
		defer cancel(nil)
		last, err := do(life, r.tell)
		if last.ID != "" {
			r.tell(last)
		}
		s.leave(r, err)
	}()
	select {
	case <-r.told:
	case <-r.over:
	case <-ctx.Done():
		cancel(nil)
		<-r.over
		return Status{}, ctx.Err()
	}
	last := r.now()
	if last.State != deadletter.ReplayRunning || last.ID == "" {
		return r.end(ctx)
	}
	return Status{Replay: last, Local: true}, nil
}

func (r *run) end(ctx context.Context) (Status, error) {
	select {
	case <-r.over:
	case <-ctx.Done():
		return Status{}, ctx.Err()
	}
	last := r.now()
	if r.err == nil {
		return Status{Replay: last}, nil
	}
	if last.ID == "" {
		return Status{}, r.err // the replay never started
	}
	return Status{Replay: last, Err: r.err}, nil
}

func (s *replays) enter(r *run) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return errStopping
	}
	if s.running == nil {
		s.running = map[*run]bool{}
		s.failed = map[string]error{}
	}
	s.running[r] = true
	return nil
}

func (s *replays) leave(r *run, err error) {
	r.err = err
	id := r.now().ID
	s.mu.Lock()
	delete(s.running, r)
	delete(s.failed, id)
	if err != nil && id != "" {
		for old := range s.failed {
			if len(s.failed) < maxFailed {
				break
			}
			delete(s.failed, old)
		}
		s.failed[id] = err
	}
	s.mu.Unlock()
	close(r.over)
}

// find returns the run of a replay that is running in this process. Otherwise it returns the error with which
// the replay failed here, if any.
func (s *replays) find(id string) (*run, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for r := range s.running {
		if r.now().ID == id {
			return r, nil
		}
	}
	return nil, s.failed[id]
}

// status returns the status of a replay, whichever process runs or ran it.
func (s *replays) status(ctx context.Context, id string) (Status, error) {
	r, failure := s.find(id)
	if r != nil {
		if last := r.now(); last.State == deadletter.ReplayRunning {
			return Status{Replay: last, Local: true}, nil
		}
		return r.end(ctx) // the replay is ending: wait for its error
	}
	last, err := s.ops.ReplayOf(ctx, id)
	if last.State == deadletter.ReplayDone {
		failure = nil // another process has resumed and finished the replay, so the error is stale
	}
	return Status{Replay: last, Err: failure}, err
}

// The errors for a replay that this process cannot start or stop.
var (
	errStopping  = httpapi.Mark(errors.New("this process is stopping: retry after it restarts"), deadletter.ErrUnavailable)
	errElsewhere = httpapi.Mark(errors.New("this replay runs in another process: stop it there, or resume it if that process has died"), deadletter.ErrRunning)
)

// stop stops a replay gracefully and waits for it. It does nothing to a replay that has ended.
func (s *replays) stop(ctx context.Context, id, by string) (Status, error) {
	a, err := s.status(ctx, id)
	if err != nil || a.State != deadletter.ReplayRunning {
		return a, err
	}
	if r, _ := s.find(id); r != nil {
		r.cancel(deadletter.StoppedBy(by))
		return r.end(ctx)
	}
	// The replay is not running here, but it may have ended just now.
	if a, err = s.status(ctx, id); err == nil && a.State == deadletter.ReplayRunning {
		return a, errElsewhere
	}
	return a, err
}

// close stops all running replays and refuses new ones.
func (s *replays) close(ctx context.Context) error {
	s.mu.Lock()
	s.closed = true
	var left []*run
	for r := range s.running {
		r.cancel(nil)
		left = append(left, r)
	}
	s.mu.Unlock()
	for _, r := range left {
		select {
		case <-r.over:
		case <-ctx.Done():
			return fmt.Errorf("stop the replay %s: %w", r.now().ID, ctx.Err())
		}
	}
	return nil
}
