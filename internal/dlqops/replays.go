package api

import (
	"context"
	"fmt"
	"sync"

	"delay-scheduler/deadletter"
)

// replays are those that this process performs, each in a goroutine of its own.
type replays struct {
	desk deadletter.Desk

	mu      sync.Mutex // guards what follows
	closed  bool
	running map[*run]bool
	// failed is why replays of this process have ended before they were done, for whoever
	// asks how they stand. The store keeps it for people only.
	failed map[string]*Problem
}

// mostFailed is how many errors are remembered. Who waits for a replay asks within a second.
const mostFailed = 100

// run is a replay under way.
type run struct {
	cancel context.CancelFunc
	told   chan struct{} // closed once its id is known
	over   chan struct{} // closed once it has ended, after failed has its error

	mu   sync.Mutex // guards last
	last deadletter.Replay
	err  error // to be read when it is over
}

// tell takes how the replay stands.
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

// perform begins a replay and waits until its id is known. If ctx ends before that, nobody
// would know what to stop, so it is stopped.
func (s *replays) perform(ctx context.Context, do func(context.Context, func(deadletter.Replay)) (deadletter.Replay, error)) (Account, error) {
	life, cancel := context.WithCancel(context.Background()) // it outlives the request
	r := &run{cancel: cancel, told: make(chan struct{}), over: make(chan struct{})}
	if err := s.enter(r); err != nil {
		cancel()
		return Account{}, err
	}
	go func() {
		defer cancel()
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
		cancel()
		<-r.over
		return Account{}, ctx.Err()
	}
	last := r.now()
	if last.State != deadletter.ReplayRunning || last.ID == "" {
		return r.end(ctx)
	}
	return Account{Replay: last}, nil
}

// end waits for a run that is about to end, or was asked to.
func (r *run) end(ctx context.Context) (Account, error) {
	select {
	case <-r.over:
	case <-ctx.Done():
		return Account{}, ctx.Err()
	}
	last := r.now()
	if r.err == nil {
		return Account{Replay: last}, nil
	}
	if last.ID == "" {
		return Account{}, r.err // it has never begun
	}
	p, _ := problemOf(r.err)
	return Account{Replay: last, Error: p}, nil
}

func (s *replays) enter(r *run) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return errStopping
	}
	if s.running == nil {
		s.running, s.failed = map[*run]bool{}, map[string]*Problem{}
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
			if len(s.failed) < mostFailed {
				break
			}
			delete(s.failed, old)
		}
		s.failed[id], _ = problemOf(err)
	}
	s.mu.Unlock()
	close(r.over)
}

// find gives the run of a replay, if it is here, and else how it failed here, if it did.
func (s *replays) find(id string) (*run, *Problem) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for r := range s.running {
		if r.now().ID == id {
			return r, nil
		}
	}
	return nil, s.failed[id]
}

// account says how a replay stands, wherever it is or was performed.
func (s *replays) account(ctx context.Context, id string) (Account, error) {
	r, failure := s.find(id)
	if r != nil {
		if last := r.now(); last.State == deadletter.ReplayRunning {
			return Account{Replay: last}, nil
		}
		return r.end(ctx) // what went wrong is known in a moment
	}
	last, err := s.desk.ReplayOf(ctx, id)
	if last.State == deadletter.ReplayDone {
		failure = nil // somebody else has resumed it since
	}
	return Account{Replay: last, Error: failure}, err
}

// How a replay cannot be steered.
var (
	errStopping  = &Problem{Code: "unavailable", Message: "this process is stopping: retry after it restarts"}
	errElsewhere = &Problem{Code: "running", Message: "this replay runs in another process: stop it there, or resume it if that process has died"}
)

// stop ends a replay clean, and waits for that. One that has ended stays as it is.
func (s *replays) stop(ctx context.Context, id string) (Account, error) {
	a, err := s.account(ctx, id)
	if err != nil || a.State != deadletter.ReplayRunning {
		return a, err
	}
	if r, _ := s.find(id); r != nil {
		r.cancel()
		return r.end(ctx)
	}
	// It may have ended just now.
	if a, err = s.account(ctx, id); err == nil && a.State == deadletter.ReplayRunning {
		return a, errElsewhere
	}
	return a, err
}

// close stops all that run.
func (s *replays) close(ctx context.Context) error {
	s.mu.Lock()
	s.closed = true
	var left []*run
	for r := range s.running {
		r.cancel()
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
