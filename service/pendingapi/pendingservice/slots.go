package pendingservice

import (
	"context"
	"fmt"
	"time"

	"delay-scheduler/service/http/httpapi"
)

// slots limits the concurrent calls of one kind. Waiting calls get a slot in the order of their arrival.
type slots struct {
	kind          string
	timeout       time.Duration // the time limit of a call, not counting its wait for a slot
	used, waiting chan struct{} // semaphores for the running and the queued calls
}

func newSlots(kind string, limit int, timeout time.Duration) *slots {
	return &slots{kind: kind, timeout: timeout, used: make(chan struct{}, limit), waiting: make(chan struct{}, maxWaiting)}
}

func (s *slots) acquire(ctx context.Context, wait bool) error {
	select {
	case s.used <- struct{}{}:
		return nil
	default:
	}
	busy := httpapi.Mark(fmt.Errorf("this process is at its limit for concurrent %s (%d)", s.kind, cap(s.used)), ErrBusy)
	if !wait {
		return busy
	}
	select {
	case s.waiting <- struct{}{}:
		defer func() { <-s.waiting }()
	default:
		return busy
	}
	timer := time.NewTimer(slotWait)
	defer timer.Stop()
	select {
	case s.used <- struct{}{}:
		return nil
	case <-timer.C:
		return busy
	case <-ctx.Done():
		return classify(ctx, ctx.Err())
	}
}

func (s *slots) release() { <-s.used }
