package app

import (
	"context"
	"errors"
	"fmt"
	"time"

	"go.uber.org/zap"
)

// leaveWithin bounds the wait for the membership to end after everything is
// committed: a group that cannot be left in that time is left to its session timeout.
const leaveWithin = 10 * time.Second

// hurriedLeave is the same after a second signal.
const hurriedLeave = 5 * time.Second

// membership is our part in a group, with what it gives partitions to.
type membership struct {
	name  string // of the group
	group interface{ Run(context.Context) error }
	// drain has everything finished and committed, until ctx ends. patience is how long that
	// may take.
	drain    func(ctx context.Context)
	patience time.Duration
	log      *zap.Logger
}

// work takes part until ctx ends, then drains and leaves. When hurry ends, the waits are cut
// short. An error says that taking part has become impossible.
func (m *membership) work(ctx, hurry context.Context) error {
	// The membership outlives ctx: the last commits need it.
	member, leave := context.WithCancel(context.WithoutCancel(ctx))
	defer leave()
	ended := make(chan error, 1)
	go func() { ended <- m.group.Run(member) }()
	select {
	case err := <-ended:
		if err == nil {
			err = errors.New("the membership ended unexpectedly")
		}
		return fmt.Errorf("group %s: %w", m.name, err)
	case <-ctx.Done():
	}
	m.log.Info("stopping", zap.String("group", m.name), zap.Duration("drain_timeout", m.patience))
	drain, cancel := context.WithTimeout(hurry, m.patience)
	defer cancel()
	m.drain(drain)
	leave()
	wait := leaveWithin
	if hurry.Err() != nil {
		wait = hurriedLeave
	}
	select {
	case err := <-ended:
		return err
	case <-time.After(wait):
		m.log.Warn("timed out leaving the group: the session will expire", zap.String("group", m.name))
		return nil
	}
}
