package group

import (
	"context"
	"fmt"
	"hash/maphash"
	"time"

	"github.com/IBM/sarama"
	"go.uber.org/zap"

	"delay-scheduler/internal/base/wait"
	"delay-scheduler/internal/kafkaio"
	"delay-scheduler/internal/kafkaio/connection"
	"delay-scheduler/internal/offset"
)

// store sends a batch of commits, and retries until each has succeeded, failed or timed out.
func (c *committer) store(batch []pendingCommit) {
	s := batch[0].session
	ctx, cancel := wait.WithTimeout(c.ctx, c.budget)
	defer cancel()
	t := &commitAttempt{session: s}
	start := time.Now()
	for tries := 0; ; tries++ {
		batch = c.try(ctx, t, batch)
		switch {
		case len(batch) == 0:
			c.metrics.commitSeconds.Observe(time.Since(start).Seconds())
			return
		case s.Lost():
			complete(batch, kafkaio.ErrFenced)
			return
		case t.split:
			t.split = false
			continue
		}
		backoff := wait.Backoff(minCommitBackoff, maxCommitBackoff, tries)
		if connection.Throttled(t.last) {
			backoff = max(backoff, connection.ThrottlePause)
		}
		if !wait.Sleep(ctx, backoff) {
			c.expire(t, batch)
			return
		}
	}
}

type commitAttempt struct {
	session *Session
	last    error
	// ambiguous is true if a failed request may have been stored.
	ambiguous bool
	// split means that the broker rejected a request as too large, so the commits are resent at once in smaller requests.
	split bool
	limit int // most commits in one request; 0: no limit
}

// try makes one attempt to send the offset commits, in several requests if necessary. It returns the commits that need a retry.
func (c *committer) try(ctx context.Context, t *commitAttempt, batch []pendingCommit) (rest []pendingCommit) {
	for len(batch) > 0 && !t.session.Lost() {
		n := len(batch)
		if t.limit > 0 {
			n = min(n, t.limit)
		}
		resp, ok := c.send(ctx, t, batch[:n])
		if !ok {
			return append(rest, batch...)
		}
		rest = append(rest, c.handleResponse(t, batch[:n], resp)...)
		batch = batch[n:]
	}
	return append(rest, batch...)
}

// send sends one OffsetCommit request and reports whether a response came.
func (c *committer) send(ctx context.Context, t *commitAttempt, batch []pendingCommit) (*sarama.OffsetCommitResponse, bool) {
	resp, reached, err := c.commit(ctx, t.session, batch)
	c.metrics.commitRequests.Inc()
	if err != nil {
		if t.last == nil || ctx.Err() == nil { // prefer the broker's error to our own timeout
			t.last = err
		}
		t.ambiguous = t.ambiguous || reached
		return nil, false
	}
	return resp, true
}

// handleResponse reports the result of each commit that succeeded or failed for good, and returns the commits to retry.
func (c *committer) handleResponse(t *commitAttempt, batch []pendingCommit, resp *sarama.OffsetCommitResponse) (rest []pendingCommit) {
	moved := false
	var unknown []pendingCommit
	for _, p := range batch {
		v, code := commitOutcome(resp, p)
		switch v {
		case connection.CommitStored:
			c.markStored(p)
		case connection.CommitFenced:
			if t.session.markRejected(code) {
				c.log.Info("the broker has ended the generation", zap.String("session", t.session.ID()), zap.Error(code))
			}
			p.Done(fmt.Errorf("%w: %w", kafkaio.ErrFenced, code))
		case connection.CommitGone:
			unknown = append(unknown, p)
		case connection.CommitTooLarge:
			p.Done(fmt.Errorf("%w: %w", kafkaio.ErrMetadataTooLarge, code))
		case connection.CommitSplit:
			if len(batch) == 1 {
				p.Done(fmt.Errorf("%w: %w", kafkaio.ErrMetadataTooLarge, code))
				continue
			}
			t.split = true
			t.limit = (len(batch) + 1) / 2
			rest = append(rest, p)
		case connection.CommitDenied:
			p.Done(fmt.Errorf("%w: %w", kafkaio.ErrUnavailable, code))
		case connection.CommitRetry:
			t.last = code
			t.ambiguous = true
			busy := connection.CoordinatorLoading(code) || connection.Throttled(code)
			moved = moved || !busy
			rest = append(rest, p)
		}
	}
	if moved {
		c.coordinator.Invalidate()
	}
	if t.split {
		c.shrink(batch)
	}
	c.handleUnknownTopics(unknown)
	return rest
}

// handleUnknownTopics handles commits that got UNKNOWN_TOPIC_OR_PARTITION: it fails those of deleted topics, and retries the rest.
// Call it after the response's other commits are complete, so that its metadata lookups do not delay them.
func (c *committer) handleUnknownTopics(batch []pendingCommit) {
	gone := newDeletionCheck(c)
	for _, p := range batch {
		if gone.confirmed(p.Topic, p.TopicID) {
			p.Done(fmt.Errorf("%w: %w", kafkaio.ErrGone, sarama.ErrUnknownTopicOrPartition))
		} else {
			c.postpone(p, sarama.ErrUnknownTopicOrPartition)
		}
	}
}

// deletionCheck confirms with two brokers that a topic is deleted. One broker is not enough, because it may have just restarted or
// not know a new topic yet. Answers are cached, so use a new deletionCheck for each commit response.
type deletionCheck struct {
	c     *committer
	known map[string]bool // whether each topic is deleted
}

func newDeletionCheck(c *committer) *deletionCheck {
	return &deletionCheck{c: c, known: map[string]bool{}}
}

func (g *deletionCheck) confirmed(topic string, id offset.TopicID) bool {
	if gone, ok := g.known[topic]; ok {
		return gone
	}
	ctx, cancel := wait.WithTimeout(g.c.ctx, g.c.budget/2)
	defer cancel()
	handle := g.c.coordinator.Handle
	isMissing := func() bool {
		states, err := handle.Topics(ctx, topic)
		return err == nil && states[topic].Deleted(id)
	}
	gone := isMissing()
	if gone {
		handle.Rotate() // Ask a second broker: the first may have been the coordinator.
		gone = isMissing()
	}
	if gone {
		g.c.deleted.Store(topic, true)
	}
	g.known[topic] = gone
	return gone
}

// shrink halves the size limit of OffsetCommit requests, after the broker rejected one as too large.
func (c *committer) shrink(batch []pendingCommit) {
	size := 0
	for _, p := range batch {
		size += commitSize(p)
	}
	c.requestSize = max(min(c.requestSize, size/2), 1)
}

// expire fails a batch of commits whose time for retries is over, except those that OffsetFetch shows to be stored.
// Queued commits that are equally old fail too, instead of each waiting for a timeout of its own.
func (c *committer) expire(t *commitAttempt, batch []pendingCommit) {
	err := fmt.Errorf("%w: %w", kafkaio.ErrUnavailable, t.last)
	c.log.Debug("commits could not be stored", zap.Int("partitions", len(batch)), zap.String("session", t.session.ID()), zap.Error(t.last))
	if t.ambiguous {
		batch = c.confirm(t, batch)
	}
	complete(batch, err)
	overdue := time.Now().Add(-c.budget)
	c.failQueued(func(p pendingCommit) bool { return p.since.Before(overdue) }, err)
}

// committedState identifies a commit by its offset and a hash of its metadata, to recognize an identical commit.
type committedState struct {
	offset   int64
	metadata uint64 // hash of the commit metadata
}

var commitSeed = maphash.MakeSeed()

func newCommittedState(offset int64, metadata string) committedState {
	return committedState{offset, maphash.String(commitSeed, metadata)}
}

// initialStates returns the offset and metadata hash of each assigned partition's commit at the start of a generation.
func initialStates(claims []kafkaio.Claim) map[connection.TopicPartition]committedState {
	found := make(map[connection.TopicPartition]committedState, len(claims))
	for _, c := range claims {
		found[connection.TopicPartition{Topic: c.Topic, Partition: c.Partition}] = newCommittedState(c.Committed, c.Metadata)
	}
	return found
}

// storedBefore reports whether the same offset and metadata were already committed for the partition.
func (c *committer) storedBefore(p pendingCommit) bool {
	state := newCommittedState(p.Offset, p.Metadata)
	return c.stored[p.key()] == state || p.session.initial[p.key()] == state
}

func (c *committer) markStored(p pendingCommit) {
	c.stored[p.key()] = newCommittedState(p.Offset, p.Metadata)
	p.Done(nil)
}

// confirm uses OffsetFetch to check whether commits with an unknown outcome were stored, and returns the unconfirmed ones.
//
// A commit that is identical to an earlier one is never confirmed, because OffsetFetch cannot tell the two apart. A false
// confirmation could let a former owner keep sending, because a successful commit counts as proof of owning the partition.
func (c *committer) confirm(t *commitAttempt, batch []pendingCommit) (rest []pendingCommit) {
	keys := make([]connection.TopicPartition, len(batch))
	for i, p := range batch {
		keys[i] = p.key()
	}
	ctx, cancel := wait.WithTimeout(c.ctx, c.budget/2)
	defer cancel()
	found, err := c.coordinator.Offsets(ctx, keys)
	for err != nil {
		c.log.Debug("commits in doubt could not be looked up", zap.Error(err))
		if t.session.Lost() || !wait.Sleep(ctx, minCommitBackoff) {
			return batch
		}
		found, err = c.coordinator.Offsets(ctx, keys)
	}
	for _, p := range batch {
		if at, ok := found[p.key()]; ok && at.Offset == p.Offset && at.Metadata == p.Metadata && !c.storedBefore(p) {
			c.markStored(p)
			continue
		}
		rest = append(rest, p)
	}
	return rest
}
