package group

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"go.uber.org/zap"

	"delay-scheduler/internal/base/wait"
	"delay-scheduler/internal/kafkaio"
	"delay-scheduler/internal/kafkaio/connection"
)

const (
	// commitLinger is a short wait that lets partitions that commit at the same moment share a request.
	commitLinger     = 2 * time.Millisecond
	minCommitBackoff = 50 * time.Millisecond
	maxCommitBackoff = 500 * time.Millisecond
	// commitRequestSize limits the bytes of an OffsetCommit request. The broker writes each request to __consumer_offsets as one
	// batch, so the request must stay below the broker's message size limit.
	commitRequestSize = 256 << 10
)

// committer sends one OffsetCommit at a time from one goroutine, which keeps each partition's commits
// in order.
type committer struct {
	coordinator *connection.Coordinator
	group       string
	instance    *string // nil: dynamic membership
	budget      time.Duration
	log         *zap.Logger
	metrics     *metrics

	deleted sync.Map // the names of the topics that this generation's commits have found deleted

	requestSize int // current size limit of a request; only run's goroutine uses this field and the next
	stored      map[connection.TopicPartition]committedState

	ctx    context.Context //nolint:containedctx // close cancels it
	cancel context.CancelFunc
	wake   chan struct{} // capacity 1
	done   chan struct{} // closed when run returns

	mu     sync.Mutex // guards the fields below
	queue  []pendingCommit
	closed bool
	busy   *Session      // the session whose commits are in flight
	idle   chan struct{} // closed when the commit request in flight ends; nil if nobody waits for that
}

type pendingCommit struct {
	kafkaio.Commit
	session   *Session
	since     time.Time
	postponed int // how often it was queued again after UNKNOWN_TOPIC_OR_PARTITION
	notBefore time.Time
}

func (p pendingCommit) key() connection.TopicPartition {
	return connection.TopicPartition{Topic: p.Topic, Partition: p.Partition}
}

func (c *committer) start() {
	c.ctx, c.cancel = context.WithCancel(context.Background())
	c.requestSize = commitRequestSize
	c.stored = make(map[connection.TopicPartition]committedState)
	c.wake = make(chan struct{}, 1)
	c.done = make(chan struct{})
	go c.run()
}

func (c *committer) enqueue(s *Session, commits []kafkaio.Commit) {
	now := time.Now()
	fresh := make([]pendingCommit, len(commits))
	for i, commit := range commits {
		fresh[i] = pendingCommit{Commit: commit, session: s, since: now}
	}
	c.mu.Lock()
	lost := s.Lost()
	closed := c.closed
	if !lost && !closed {
		c.queue = append(c.queue, fresh...)
	}
	c.mu.Unlock()
	switch {
	case lost:
		complete(fresh, kafkaio.ErrFenced)
	case closed:
		complete(fresh, errLeft)
	default:
		c.signal()
	}
}

var errLeft = fmt.Errorf("%w: this member has left the group", kafkaio.ErrUnavailable)

func (c *committer) signal() { wait.Signal(c.wake) }

func (c *committer) run() {
	defer close(c.done)
	for {
		select {
		case <-c.ctx.Done():
			c.failQueued(everything, errLeft)
			return
		case <-c.wake:
		}
		if c.len() < commitBatchFull {
			wait.Sleep(c.ctx, commitLinger)
		}
		for batch := c.next(); len(batch) > 0; batch = c.next() {
			c.store(batch)
			c.markIdle()
			// Wait before choosing the next commits, so that those that arrive meanwhile need no throttle time of their own.
			if throttle := time.Until(c.coordinator.MutedUntil()); throttle > 0 {
				wait.Sleep(c.ctx, throttle)
			}
		}
	}
}

// commitBatchFull is how many queued commits make the committer send a request at once, without waiting for more.
const commitBatchFull = 64

func (c *committer) len() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.queue)
}

// next dequeues the commits for the next OffsetCommit request. They belong to one session, and no partition appears twice.
// Queued commits of sessions that are fenced or have ended are failed first.
func (c *committer) next() []pendingCommit {
	c.failQueued(func(p pendingCommit) bool { return p.session.Lost() }, kafkaio.ErrFenced)
	if c.ctx.Err() != nil {
		return nil
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.queue) == 0 {
		return nil
	}
	var batch, rest []pendingCommit
	size := 0
	seen := map[connection.TopicPartition]bool{}
	now := time.Now()
	for _, p := range c.queue {
		separate := len(batch) > 0 && (p.session != batch[0].session || size+commitSize(p) > c.requestSize)
		if separate || seen[p.key()] || now.Before(p.notBefore) {
			seen[p.key()] = true // The partition's later commits must wait too.
			rest = append(rest, p)
			continue
		}
		seen[p.key()] = true
		size += commitSize(p)
		batch = append(batch, p)
	}
	c.queue = rest
	if len(batch) > 0 {
		c.busy = batch[0].session
	}
	return batch
}

// postpone queues a commit again after a backoff. Other partitions are not delayed, and the partition's own
// commits stay in order.
func (c *committer) postpone(p pendingCommit, code error) {
	backoff := wait.Backoff(minCommitBackoff, maxCommitBackoff, p.postponed)
	p.postponed++
	p.notBefore = time.Now().Add(backoff)
	if p.notBefore.Sub(p.since) > c.budget {
		p.Done(fmt.Errorf("%w: %w", kafkaio.ErrUnavailable, code))
		return
	}
	c.mu.Lock()
	c.queue = slices.Insert(c.queue, 0, p)
	c.mu.Unlock()
	time.AfterFunc(backoff, c.signal)
}

func (c *committer) markIdle() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.busy = nil
	if c.idle != nil {
		close(c.idle)
		c.idle = nil
	}
}

func (c *committer) failQueued(which func(pendingCommit) bool, err error) {
	c.mu.Lock()
	var over []pendingCommit
	c.queue = slices.DeleteFunc(c.queue, func(p pendingCommit) bool {
		if which(p) {
			over = append(over, p)
			return true
		}
		return false
	})
	c.mu.Unlock()
	complete(over, err)
}

func everything(pendingCommit) bool { return true }

func complete(commits []pendingCommit, err error) {
	for _, p := range commits {
		p.Done(err)
	}
}

// fence fails the queued and future commits of a group session (one generation's membership).
func (c *committer) fence(s *Session) {
	c.mu.Lock()
	s.lost.Store(true)
	c.mu.Unlock()
	c.failQueued(func(p pendingCommit) bool { return p.session == s }, kafkaio.ErrFenced)
}

// retire stops a session from committing: it fails the queued and future commits, and waits for the request in flight.
func (c *committer) retire(ctx context.Context, s *Session) {
	c.fence(s)
	c.mu.Lock()
	var idle chan struct{}
	if c.busy == s {
		if c.idle == nil {
			c.idle = make(chan struct{})
		}
		idle = c.idle
	}
	c.mu.Unlock()
	if idle == nil {
		return
	}
	timeout := time.AfterFunc(retireTimeout, c.coordinator.Abort)
	defer timeout.Stop()
	select {
	case <-idle:
	case <-c.done:
	case <-ctx.Done():
	}
}

// retireTimeout is how long retire waits for the request in flight before it aborts the connection.
const retireTimeout = 300 * time.Millisecond

func (c *committer) close() {
	c.mu.Lock()
	c.closed = true
	c.mu.Unlock()
	c.cancel()
	<-c.done
	// Fail any commit that was queued after the committer's goroutine had ended.
	c.failQueued(everything, errLeft)
	c.coordinator.Close()
}
