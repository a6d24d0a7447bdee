// Package wait provides a cancellable sleep, backoff, a wake-up signal and a timer reset for event loops, and
// an alarm that makes timers punctual.
package wait

import (
	"context"
	"time"
)

// Sleep waits for d. It returns false if ctx ends first.
func Sleep(ctx context.Context, d time.Duration) bool {
	if d <= 0 { // Arm no timer; see Reset.
		return ctx.Err() == nil
	}
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
		return true
	case <-ctx.Done():
		return false
	}
}

// Signal wakes the goroutine that receives from c, which must have capacity 1. It never blocks.
func Signal(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

var expired = func() <-chan time.Time {
	c := make(chan time.Time)
	close(c)
	return c
}()

// Reset restarts the timer with duration d and returns its channel. If d is not positive, it returns an always-ready channel
// instead. That is faster, and avoids a Go 1.26 runtime crash with expired timers in synctest tests under the race detector.
func Reset(t *time.Timer, d time.Duration) <-chan time.Time {
	if d <= 0 {
		return expired
	}
	t.Reset(d)
	return t.C
}
