package group

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"go.uber.org/zap"

	"delay-scheduler/internal/wait"
	"delay-scheduler/kafka/internal/connection"
	"delay-scheduler/scheduler"
)

const (
	// commitLinger is how long the first commit waits for others: partitions commit at
	// the same moment, and one request serves all of them.
	commitLinger = 2 * time.Millisecond
	// minCommitBackoff is the pause before a commit is tried again; it doubles up to
	// maxCommitBackoff.
	minCommitBackoff = 50 * time.Millisecond
	maxCommitBackoff = 500 * time.Millisecond
	// commitRequestSize is the most that one request holds. Brokers write a request's
	// offsets as one batch and refuse what exceeds their message size.
	commitRequestSize = 256 << 10
)

// committer stores offsets and metadata at the group coordinator, over a connection of
// its own, so that neither heartbeats nor a join hold it up. One goroutine owns the
// connection and sends one request at a time; so of one partition never two commits
// are under way, and they are stored in the order in which they were given.
type committer struct {
	coordinator *connection.Coordinator
	group       string
	instance    *string // nil: dynamic membership
	budget      time.Duration
	log         *zap.Logger
	metrics     *metrics

	requestSize int // the goroutine's own, as is stored
	stored      map[connection.TopicPartition]committedState

	ctx    context.Context //nolint:containedctx // the goroutine's own: close ends it
	cancel context.CancelFunc
	wake   chan struct{} // capacity 1
	done   chan struct{} // closed when the goroutine is over

	mu     sync.Mutex // guards what follows
	queue  []pendingCommit
	closed bool
	busy   *Session      // whose commits are under way
	idle   chan struct{} // closed when they are over; nil: nobody waits
}

// pendingCommit is a commit with nothing known of it yet.
type pendingCommit struct {
	scheduler.Commit
	session   *Session
	since     time.Time
	backoff   time.Duration // the latest pause of one that was put off
	notBefore time.Time     // not before; see postpone
}

func (p pendingCommit) key() connection.TopicPartition {
	return connection.TopicPartition{Topic: p.Topic, Partition: p.Partition}
}

// start starts the goroutine; close ends it. The caller has filled in the rest.
func (c *committer) start() {
	c.ctx, c.cancel = context.WithCancel(context.Background())
	c.requestSize, c.stored = commitRequestSize, make(map[connection.TopicPartition]committedState)
	c.wake, c.done = make(chan struct{}, 1), make(chan struct{})
	go c.run()
}

func (c *committer) enqueue(s *Session, commits []scheduler.Commit) {
	now := time.Now()
	fresh := make([]pendingCommit, len(commits))
	for i, commit := range commits {
		fresh[i] = pendingCommit{Commit: commit, session: s, since: now}
	}
	c.mu.Lock()
	lost, closed := s.Lost(), c.closed
	if !lost && !closed {
		c.queue = append(c.queue, fresh...)
	}
	c.mu.Unlock()
	switch {
	case lost:
		complete(fresh, scheduler.ErrFenced)
	case closed:
		complete(fresh, errLeft)
	default:
		c.signal()
	}
}

// errLeft answers commits for which there is nobody any more.
var errLeft = fmt.Errorf("%w: we have left the group", scheduler.ErrUnavailable)

func (c *committer) signal() { connection.Signal(c.wake) }

// run is the goroutine.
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
		}
	}
}

// commitBatchFull is how many waiting commits make lingering pointless.
const commitBatchFull = 64

func (c *committer) len() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.queue)
}

// next takes what one request may hold: commits of one session, each partition once.
// What belongs to lost sessions ends on the way.
func (c *committer) next() []pendingCommit {
	c.failQueued(func(p pendingCommit) bool { return p.session.Lost() }, scheduler.ErrFenced)
	if c.ctx.Err() != nil {
		return nil
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.queue) == 0 {
		return nil
	}
	var batch, rest []pendingCommit
	size, seen, now := 0, map[connection.TopicPartition]bool{}, time.Now()
	for _, p := range c.queue {
		separate := len(batch) > 0 && (p.session != batch[0].session || size+commitSize(p) > c.requestSize)
		if separate || seen[p.key()] || now.Before(p.notBefore) {
			seen[p.key()] = true // later ones of the partition stay behind it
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

// postpone lets a commit wait whose trouble is its own, while others are stored. It keeps its
// place before the later ones of its partition.
func (c *committer) postpone(p pendingCommit, code error) {
	p.backoff = min(max(2*p.backoff, minCommitBackoff), maxCommitBackoff)
	p.notBefore = time.Now().Add(p.backoff)
	if p.notBefore.Sub(p.since) > c.budget {
		p.Done(fmt.Errorf("%w: %w", scheduler.ErrUnavailable, code))
		return
	}
	c.mu.Lock()
	c.queue = slices.Insert(c.queue, 0, p)
	c.mu.Unlock()
	time.AfterFunc(p.backoff, c.signal)
}

// markIdle marks that nothing is under way.
func (c *committer) markIdle() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.busy = nil
	if c.idle != nil {
		close(c.idle)
		c.idle = nil
	}
}

// failQueued ends waiting commits without sending them.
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

// fence ends a session: what waits under it, and comes later, is fenced.
func (c *committer) fence(s *Session) {
	c.mu.Lock()
	s.lost.Store(true)
	c.mu.Unlock()
	c.failQueued(func(p pendingCommit) bool { return p.session == s }, scheduler.ErrFenced)
}

// retire ends a session and awaits what is under way, so that after it nothing is
// stored under that generation by us.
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

// retireTimeout is how long an answer to the last commits of a session is awaited
// that is over.
const retireTimeout = 300 * time.Millisecond

// close ends the goroutine. Everything that waits gets its answer.
func (c *committer) close() {
	c.mu.Lock()
	c.closed = true
	c.mu.Unlock()
	c.cancel()
	<-c.done
	// A commit that came in between: the goroutine may have emptied the queue before.
	c.failQueued(everything, errLeft)
	c.coordinator.Close()
}
