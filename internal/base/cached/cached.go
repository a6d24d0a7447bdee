// Package cached shares the result of a slow read among the viewers of a console page. It reads only on demand, and one
// read at a time. Each caller chooses how long it waits.
package cached

import (
	"context"
	"fmt"
	"sync"
	"time"
)

// staleAfter is how long a cached result may still be shown after its refresh was due. An open console page triggers refreshes
// more often than this, so a result expires only while nobody is viewing it.
const staleAfter = 10 * time.Second

// Result is the outcome of a read. The zero value means that there is none yet.
type Result[T any] struct {
	Value T         // zero after an error
	Err   error     // why the read failed
	At    time.Time // when the read ended
}

// Loading reports whether the first read is still under way.
func (r Result[T]) Loading() bool { return r.At.IsZero() }

// Value caches the result of a read function. Its methods are safe for concurrent use.
type Value[T any] struct {
	read              func(context.Context) (T, error)
	interval, timeout time.Duration
	wake              chan struct{}

	mu      sync.Mutex // guards the fields below
	last    Result[T]
	reading chan struct{} // closed when the running read ends; nil if none is running
}

// New returns a Value that reads at most once an interval. Nothing is read until Run is called.
func New[T any](interval, timeout time.Duration, read func(context.Context) (T, error)) *Value[T] {
	return &Value[T]{read: read, interval: interval, timeout: timeout, wake: make(chan struct{}, 1)}
}

// Get returns the latest result and starts a read if one is due. It discards a result whose refresh is more than staleAfter
// overdue, so that a page opened after hours does not show old data as current.
func (v *Value[T]) Get() Result[T] {
	last, _ := v.get()
	return last
}

// Await is like Get, but waits up to limit for a running read.
func (v *Value[T]) Await(ctx context.Context, limit time.Duration) Result[T] {
	last, reading := v.get()
	if reading == nil {
		return last
	}
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	select {
	case <-reading:
		return v.Get()
	case <-ctx.Done():
		return last
	}
}

func (v *Value[T]) get() (Result[T], <-chan struct{}) {
	v.mu.Lock()
	defer v.mu.Unlock()
	if age := time.Since(v.last.At); age >= v.interval && v.reading == nil {
		if age > v.interval+staleAfter {
			v.last = Result[T]{}
		}
		v.reading = make(chan struct{})
		v.wake <- struct{}{} // never blocks: Run empties the channel before it resets v.reading
	}
	return v.last, v.reading
}

// Run performs the reads that Get and Await request, until ctx ends.
func (v *Value[T]) Run(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-v.wake:
		}
		limited, cancel := context.WithTimeoutCause(ctx, v.timeout, fmt.Errorf("no answer within %v: %w", v.timeout, context.DeadlineExceeded))
		value, err := v.read(limited)
		cancel()
		result := Result[T]{Err: err, At: time.Now()}
		if err == nil {
			result.Value = value
		}
		v.mu.Lock()
		close(v.reading)
		v.last = result
		v.reading = nil
		v.mu.Unlock()
	}
}
