package demo

import (
	"context"
	"errors"
	"fmt"
	"time"

	"delay-scheduler/internal/base/wait"
	"delay-scheduler/service/deadletter"
)

const (
	ingestWait = 10 * time.Second // how long to wait for the DLQ service to store the dead letters
	ingestPoll = 100 * time.Millisecond
)

// replayDeadLetters shows the error groups, fixes their causes and replays the dead letters. It then waits for
// those payments to be charged, and counts the dead letters that are still open.
func (s *retryDemo) replayDeadLetters(ctx context.Context) (err error) {
	dead := len(s.ledger.result().DeadLetters)
	if dead == 0 {
		return nil
	}
	dlq, err := s.awaitDeadLetters(ctx, dead)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, dlq.Close()) }()
	groups, err := dlq.Groups(ctx, deadletter.Filter{}, nil)
	if err != nil {
		return err
	}
	s.view.say("error groups, as shown by \"scheduler dlq groups\":\n")
	if err := s.o.ShowGroups(s.o.Out, groups); err != nil {
		return err
	}
	fmt.Fprintln(s.o.Out)
	if !wait.Sleep(ctx, s.o.Reading) {
		return context.Cause(ctx)
	}
	s.provider.fixCauses()
	s.view.say("causes fixed: cards replaced, account unlocked, consumer accepts the new amount format")
	r, err := dlq.Replay(ctx, deadletter.Request{
		Filter: deadletter.Filter{Topics: []string{unpaidTopic}}, By: "demo", Note: "causes fixed",
	}, nil)
	if err != nil {
		return fmt.Errorf("replay the dead letters: %w", err)
	}
	s.view.say("scheduler dlq replay %s: %d of %d sent again", unpaidTopic, r.Sent, r.Selected)
	s.ledger.progress = time.Now()
	if err := s.watch(ctx); err != nil {
		return err
	}
	open, err := dlq.Count(ctx, deadletter.Filter{States: []deadletter.State{deadletter.Open}})
	s.open = int(open)
	return err
}

// awaitDeadLetters opens the DLQ service's store once it has the given number of dead letters. The scheduler
// creates the store, and ingests a dead letter shortly after it is written.
func (s *retryDemo) awaitDeadLetters(ctx context.Context, dead int) (deadletter.Operations, error) {
	ctx, cancel := context.WithTimeout(ctx, ingestWait)
	defer cancel()
	for {
		dlq, err := s.o.OpenDesk(ctx, s.child.ConfigFile())
		if err == nil {
			var n int64
			n, err = dlq.Count(ctx, deadletter.Filter{})
			if n >= int64(dead) {
				return dlq, err
			}
			err = errors.Join(fmt.Errorf("found %d", n), err, dlq.Close())
		}
		if !wait.Sleep(ctx, ingestPoll) {
			return nil, fmt.Errorf("the DLQ service did not store %d dead letters within %v: %w", dead, ingestWait, err)
		}
	}
}
