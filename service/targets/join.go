package targets

import (
	"context"
	"errors"
	"math"
	"time"

	"delay-scheduler/internal/base/wait"
	"delay-scheduler/internal/kafkaio/connection"
	"delay-scheduler/internal/kafkaio/kafkaadmin"
	"delay-scheduler/service/cluster/state"
)

// catchUpPoll is how often a new member checks whether it has read the state topic far enough.
const catchUpPoll = 5 * time.Millisecond

// Joining must be called before each partition assignment, with the process's member id. If the id is new, nothing is sent until
// the state topic has been read to its end. Otherwise the new member could miss a pause that the operator was told is in effect.
func (m *Member) Joining(id string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if id != m.id {
		m.id = id
		m.Limiter.behind.Store(true)
		wait.Signal(m.joined)
	}
}

// watchJoins waits until the member joins the group with a new id, which stops sending (see Joining). It allows sending
// again once the state topic is read to its end. It runs until ctx ends.
func (m *Member) watchJoins(ctx context.Context) {
	for {
		select {
		case <-m.joined:
		case <-ctx.Done():
			return
		}
		m.mu.Lock()
		id := m.id
		m.mu.Unlock()
		if !m.catchUp(ctx, m.topic.Bounds) {
			return
		}
		m.mu.Lock()
		if m.id == id {
			m.Limiter.behind.Store(false)
		}
		m.mu.Unlock()
	}
}

// catchUp waits until the member has read all that the state topic had at the call. It returns false if ctx ends first.
func (m *Member) catchUp(ctx context.Context, readBounds func(context.Context) (kafkaadmin.Bounds, error)) bool {
	end := int64(math.MaxInt64)
	for {
		switch bounds, err := readBounds(ctx); {
		case errors.Is(err, connection.ErrUnknownTopic), errors.Is(err, state.ErrHidden):
			return true // There is nothing to catch up on. Member.interrupted decides whether the known pauses stay in force.
		case err == nil:
			// Reports keep moving the end, so a slow reader would never reach the latest. It falls if the topic is recreated.
			end = min(end, bounds.End)
			wait.Signal(m.retry)
			if m.awaitRead(ctx, end) {
				return true
			}
		}
		if !wait.Sleep(ctx, firstLoadRetry) {
			return false
		}
	}
}

// awaitRead reports whether the member reads the state topic up to end within pollInterval.
func (m *Member) awaitRead(ctx context.Context, end int64) bool {
	ctx, cancel := context.WithTimeout(ctx, pollInterval)
	defer cancel()
	for !m.hasRead(end) {
		if !wait.Sleep(ctx, catchUpPoll) {
			return false
		}
	}
	return true
}

func (m *Member) hasRead(end int64) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.reading && m.position >= end
}
