package status

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"delay-scheduler/config"
	"delay-scheduler/internal/base/wait"
)

const (
	// watchFor is how long a Reader goes on reading after the last call of View.
	watchFor = 5 * time.Minute
	// firstWait limits how long View waits for the first data, counted from when the Reader began to read.
	firstWait   = 500 * time.Millisecond
	loadingPoll = 20 * time.Millisecond
)

// Reader implements Source by reading the consumer group's description and the status topic. It reads only while View is being
// called regularly, so a process does not fetch the other members' reports unless they are needed.
type Reader struct {
	config     *config.Config
	self       *Writer
	recentOnly bool // do not load the history
	wake       chan struct{}

	mu     sync.Mutex // guards the fields below
	watch  *watch     // nil unless View was called within watchFor
	viewed time.Time
}

// NewReader returns a Reader that reads nothing until Run is called. self is the process's own Writer, or nil.
func NewReader(c *config.Config, self *Writer) *Reader {
	return &Reader{config: c, self: self, wake: make(chan struct{}, 1)}
}

// Read returns the group's view once; its history may be partial. It does not create the status topic. It may wait up to
// Interval for a new report, or SilentAfter if all members have stopped reporting. It fails if the group cannot be described.
func Read(ctx context.Context, c *config.Config) (*View, error) {
	r := NewReader(c, nil)
	r.recentOnly = true
	var running sync.WaitGroup
	defer running.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	running.Go(func() { r.Run(ctx) })
	for {
		switch v := r.View(ctx); {
		case ctx.Err() != nil:
			return nil, fmt.Errorf("read the status of group %s: %w", c.Group.ID, context.Cause(ctx))
		case v.Unreachable != "" && r.watch.failed():
			return nil, errors.New(v.Unreachable)
		case !v.Loading && v.Unreachable == "":
			return v, nil
		}
		wait.Sleep(ctx, loadingPoll)
	}
}

// View implements Source.
func (r *Reader) View(ctx context.Context) *View {
	r.mu.Lock()
	r.viewed = time.Now()
	if r.watch == nil {
		r.watch = &watch{config: r.config, self: r.self, recentOnly: r.recentOnly, began: r.viewed}
		wait.Signal(r.wake)
	}
	w := r.watch
	r.mu.Unlock()
	var self *Report
	if r.self != nil {
		self = r.self.report(ctx, true)
	}
	for {
		if v := w.view(self); !v.Loading || time.Since(w.began) >= firstWait || !wait.Sleep(ctx, loadingPoll) {
			return v
		}
	}
}

// Quiet reports whether a broker has recently acknowledged this process's status report, which proves that Kafka is reachable. It
// always returns false while the Reader is reading, that is, for watchFor after a call of View.
func (r *Reader) Quiet() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	last := r.self.acknowledged.Load()
	return r.watch == nil && last != nil && time.Since(*last) < Interval+leastGap
}

// Run starts reading from Kafka when View is called, and stops watchFor after the last call. It returns when ctx ends.
func (r *Reader) Run(ctx context.Context) {
	for {
		select {
		case <-r.wake:
		case <-ctx.Done():
			return
		}
		r.mu.Lock()
		w := r.watch
		r.mu.Unlock()
		watching, cancel := context.WithCancel(ctx)
		var running sync.WaitGroup
		running.Go(func() { w.run(watching) })
		for left := watchFor; left > 0 && wait.Sleep(ctx, left); {
			r.mu.Lock()
			left = watchFor - time.Since(r.viewed)
			if left <= 0 {
				r.watch = nil
			}
			r.mu.Unlock()
		}
		cancel()
		running.Wait()
	}
}
