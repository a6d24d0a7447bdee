package pending

import (
	"context"
	"fmt"
	"time"

	"delay-scheduler/delay"
	"delay-scheduler/internal/base/wait"
	"delay-scheduler/internal/offset"
	"delay-scheduler/service/cluster/preflight"
)

const (
	// firstPoll and lastPoll are the shortest and longest interval at which the group's commit is
	// polled after a write. Polling starts fast, because a running scheduler commits at once.
	firstPoll = 5 * time.Millisecond
	lastPoll  = 250 * time.Millisecond
	// stopGrace is how long a stopped reschedule still waits for the scheduler to accept or reject the copies already written.
	stopGrace = 2 * time.Second
	// maxRepairs limits the retries after a race with the scheduler.
	maxRepairs = 5
)

// owner is what a reschedule knows about the scheduler that owns the partition. A reschedule appends a copy of each record
// with the new due time, and that scheduler accepts or rejects the copy.
type owner struct {
	missing string      // why no scheduler can accept the copies, and what to do about it; empty if one can
	first   *offset.Set // the first commit of the partition that this reschedule has seen; nil: none yet
	answer  *offset.Set // the commit that says which of the last submitted copies were accepted; nil: none yet
	givenUp int         // the number of records whose copies were all rejected
}

// awaitMembers is like awaitStableGroup, but also waits up to timeout for a first member, because a restart leaves none for a moment.
func (s *Service) awaitMembers(ctx context.Context, timeout time.Duration) (preflight.Group, error) {
	for deadline := time.Now().Add(timeout); ; {
		group, err := s.awaitStableGroup(ctx, timeout)
		if err != nil || len(group.Members) > 0 || !time.Now().Before(deadline) {
			return group, err
		}
		if !wait.Sleep(ctx, lastPoll) {
			return group, context.Cause(ctx)
		}
	}
}

const keepsRejecting = "the scheduler keeps rejecting the change, because the record is being sent or its index is full (degraded reason budget): try again later"

// noteRejection counts one rejection, by the scheduler, of a record's rescheduled copy. After too many rejections the record is
// given up. Once a full batch of records is given up, no more copies are written, because the scheduler's index is probably full.
func (c *changer) noteRejection(e entry) {
	c.rejections[e.first]++
	if c.rejections[e.first] > maxRepairs {
		c.owner.givenUp++
		if c.owner.givenUp >= offset.MaxCopiesPerRequest {
			c.owner.missing = keepsRejecting
		}
	}
}

// submit appends rescheduled copies of records. It then asks the scheduler for a commit that says which copies it accepts, and waits
// for that commit. It returns the result of each copy's write. If the commit does not come, it sets c.owner.missing.
func (c *changer) submit(ctx context.Context, copies ...delay.Outgoing) ([]auditedWrite, error) {
	written := c.writeAudited(ctx, copies...)
	request := c.write(ctx, delay.VerdictRequest(c.p.topic))[0]
	if request.Err != nil {
		return written, request.Err
	}
	waiting, cancel := context.WithCancel(context.WithoutCancel(ctx))
	defer cancel()
	defer context.AfterFunc(ctx, func() { time.AfterFunc(stopGrace, cancel) })()
	set, answered := c.awaitCommit(waiting, func(set *offset.Set) bool { return set.Answers(request.Offset) })
	if !answered {
		c.owner.missing = fmt.Sprintf("the scheduler that owns %s has not answered within %v: check its health, or raise the timeout", c.p, c.Timeout)
		return written, context.Cause(ctx)
	}
	c.owner.answer = set
	if c.owner.first == nil {
		c.owner.first = set
	}
	return written, nil
}

// awaitCommit polls the partition's commit until wanted returns true for the decoded commit, which may be nil. After the
// change's timeout, it returns false and the last commit that it read.
func (c *changer) awaitCommit(ctx context.Context, wanted func(*offset.Set) bool) (set *offset.Set, found bool) {
	ctx, cancel := context.WithTimeout(ctx, c.Timeout)
	defer cancel()
	return c.pollCommit(ctx, c.p, wanted)
}

// pollCommit is like changer.awaitCommit, but polls until ctx ends.
func (s *Service) pollCommit(ctx context.Context, p *Partition, wanted func(*offset.Set) bool) (set *offset.Set, found bool) {
	for pause := firstPoll; wait.Sleep(ctx, pause); pause = min(pause*3/2, lastPoll) {
		committed, err := s.admin.LastCommitted(ctx, s.config.Group.ID, p.topic)
		if err != nil {
			continue // Try again: the group coordinator may be moving.
		}
		commit := committed[p.topic][p.number]
		set, _ = offset.Decode(commit.Metadata, p.id, commit.Offset)
		if wanted(set) {
			return set, true
		}
	}
	return set, false
}
