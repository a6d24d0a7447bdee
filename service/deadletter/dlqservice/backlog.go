package dlqservice

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"delay-scheduler/internal/base/wait"
	"delay-scheduler/service/deadletter"
)

const (
	// backlogInterval is how often open dead letters are counted. A count reads one row for each error group,
	// which takes milliseconds.
	backlogInterval = 2 * time.Second
	backlogTimeout  = 3 * time.Second
)

// Backlog is the number of open dead letters in the store.
type Backlog struct {
	Open   int64
	Groups int64                // error groups with open dead letters
	Topics []deadletter.Backlog // by dead-letter topic, sorted; callers must not change it
}

// backlogCounter counts open dead letters in the background, so that a console page never waits for the store.
type backlogCounter struct {
	last   atomic.Pointer[backlogResult] // nil before the first count
	cancel context.CancelFunc
	work   sync.WaitGroup
}

type backlogResult struct {
	Backlog
	err error
}

var errNotCounted = errors.New("the incident store has not been counted yet")

func startBacklogCounter(store deadletter.Browser) *backlogCounter {
	ctx, cancel := context.WithCancel(context.Background())
	c := &backlogCounter{cancel: cancel}
	c.work.Go(func() {
		for c.count(ctx, store); wait.Sleep(ctx, backlogInterval); {
			c.count(ctx, store)
		}
	})
	return c
}

func (c *backlogCounter) count(ctx context.Context, store deadletter.Browser) {
	ctx, cancel := context.WithTimeout(ctx, backlogTimeout)
	defer cancel()
	topics, err := store.Backlog(ctx)
	if errors.Is(err, context.DeadlineExceeded) {
		err = fmt.Errorf("%w: it did not answer within %v", deadletter.ErrUnavailable, backlogTimeout)
	}
	if err != nil {
		c.last.Store(&backlogResult{err: err})
		return
	}
	b := Backlog{Topics: topics}
	for _, t := range topics {
		b.Open += t.Open
		b.Groups += t.Groups
	}
	c.last.Store(&backlogResult{Backlog: b})
}

func (c *backlogCounter) get() (Backlog, error) {
	if last := c.last.Load(); last != nil {
		return last.Backlog, last.err
	}
	return Backlog{}, errNotCounted
}

func (c *backlogCounter) stop() {
	c.cancel()
	c.work.Wait()
}
