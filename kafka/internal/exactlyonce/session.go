package exactlyonce

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"go.uber.org/zap"

	"delay-scheduler/delay"
	"delay-scheduler/forward"
	"delay-scheduler/internal/wait"
	"delay-scheduler/kafka/internal/connection"
	"delay-scheduler/kafka/internal/group"
	"delay-scheduler/kafka/internal/produce"
	"delay-scheduler/offset"
	"delay-scheduler/scheduler"
)

const (
	// linger lets the partitions that call at the same moment share a transaction.
	linger = time.Millisecond
	// endGrace is how long End waits for the transaction in progress. Cancelling one that is being
	// committed leaves it in doubt.
	endGrace   = 500 * time.Millisecond
	minBackoff = 10 * time.Millisecond
	maxBackoff = 500 * time.Millisecond
)

// session runs the transactions of one generation.
type session struct {
	producer *Producer
	member   group.Membership

	// The fields below belong to Begin, then to run, then to End.
	pool     *produce.Pool
	seat     int
	seatedAt time.Time
	backoff  time.Duration // before the seat is taken again

	ctx    context.Context //nolint:containedctx // End cancels it
	cancel context.CancelFunc
	wake   chan struct{} // capacity 1
	done   chan struct{} // closed when run returns
	wg     sync.WaitGroup

	mu    sync.Mutex // guards the fields below
	queue []*call
	ended bool
}

type call struct {
	produce.Call
	since time.Time
}

// Begin implements group.Transactions. If the ids cannot be taken now, the first call tries again.
func (p *Producer) Begin(ctx context.Context, m group.Membership) group.TransactionalSession {
	s := &session{producer: p, member: m, wake: make(chan struct{}, 1), done: make(chan struct{})}
	s.ctx, s.cancel = context.WithCancel(context.Background())
	for backoff := minBackoff; ; backoff = min(2*backoff, maxBackoff) {
		err := s.takeSeat(ctx)
		if err == nil {
			taking, cancel := context.WithTimeout(ctx, takeoverWait)
			s.pool.Await(taking)
			cancel()
			break
		}
		if m.Lost() || backoff == maxBackoff || !wait.Sleep(ctx, backoff) {
			p.log.Info("the transactional ids are not taken yet", zap.Error(err))
			break
		}
	}
	go s.run()
	return s
}

// ID implements scheduler.Session.
func (s *session) ID() string { return s.member.ID() }

// Commit implements scheduler.Session. A plain commit could be delayed and rewind a later transaction.
func (s *session) Commit(commits []scheduler.Commit) {
	for _, c := range commits {
		s.Transact(c, nil)
	}
}

// Transact implements scheduler.Transactor.
func (s *session) Transact(commit scheduler.Commit, records []delay.Outgoing) {
	c := &call{Call: produce.Call{Commit: commit, Records: records}, since: time.Now()}
	s.mu.Lock()
	ended := s.ended
	if !ended {
		s.queue = append(s.queue, c)
	}
	s.mu.Unlock()
	if ended {
		s.finish(c, scheduler.ErrFenced)
	}
	connection.Signal(s.wake)
}

// End implements group.TransactionalSession.
func (s *session) End() {
	s.mu.Lock()
	s.ended = true
	s.mu.Unlock()
	s.member.MarkFenced()
	connection.Signal(s.wake)
	late := time.AfterFunc(endGrace, s.cancel)
	defer late.Stop()
	<-s.done
	s.cancel()
	s.leaveSeat()
	s.wg.Wait()
}

func (s *session) run() {
	defer close(s.done)
	for backoff := time.Duration(0); ; {
		oldest, ended := s.oldest()
		switch {
		case oldest.IsZero() && ended:
			return
		case oldest.IsZero():
			<-s.wake
			continue
		case s.member.Lost():
			s.failQueued(time.Now(), scheduler.ErrFenced)
			continue
		}
		err := s.transact(oldest)
		if err == nil || s.member.Lost() {
			backoff = 0
			continue
		}
		s.producer.log.Debug("a transaction failed", zap.Error(err))
		overdue := time.Now().Add(backoff - s.member.Budget)
		if produce.Permanent(err) {
			overdue = time.Now()
		}
		s.failQueued(overdue, fmt.Errorf("%w: %w", scheduler.ErrUnavailable, err))
		backoff = min(max(2*backoff, minBackoff), maxBackoff)
		wait.Sleep(s.ctx, backoff)
	}
}

// oldest is when the first waiting call was made, or zero.
func (s *session) oldest() (since time.Time, ended bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.queue) > 0 {
		since = s.queue[0].since
	}
	return since, s.ended
}

// transact runs one transaction. Calls that are not to blame for its failure are queued again. The
// error is one that no call has caused.
func (s *session) transact(oldest time.Time) error {
	txn, err := s.begin(oldest)
	if err != nil {
		return err
	}
	if left := linger - time.Since(oldest); left > 0 {
		wait.Sleep(s.ctx, left)
	}
	calls := s.take()
	parts := make([]*produce.Call, len(calls))
	for i, c := range calls {
		parts[i] = &c.Call
	}
	m := s.member
	err = txn.Commit(s.ctx, produce.Member{Group: m.Group, ID: m.Member, Instance: m.Instance, Generation: m.Generation}, parts)
	switch {
	case err == nil:
		m.ObserveCommit(time.Since(oldest))
	case errors.Is(err, produce.ErrInDoubt):
		// Only the offsets can tell, and they are stable at the next assignment.
		s.producer.log.Warn("the outcome of a transaction is unknown: joining the group again to read it", zap.Error(err))
		err = fmt.Errorf("%w: %w", scheduler.ErrInDoubt, err)
		m.Lose(err)
	}
	s.settle(calls, err)
	if errors.Is(err, produce.ErrCallFailed) {
		return nil
	}
	return err
}

func (s *session) begin(oldest time.Time) (*produce.Txn, error) {
	// A call that an earlier transaction has delayed still gets an attempt.
	ctx, cancel := context.WithTimeout(s.ctx, max(s.member.Budget-time.Since(oldest), s.member.Budget/2))
	defer cancel()
	if err := s.takeSeat(ctx); err != nil {
		return nil, err
	}
	return s.pool.Begin(ctx, s.member.Group)
}

// take dequeues the calls of one transaction, each partition once.
func (s *session) take() (calls []*call) {
	s.mu.Lock()
	defer s.mu.Unlock()
	taken := make(map[connection.TopicPartition]bool, len(s.queue))
	s.queue = slices.DeleteFunc(s.queue, func(c *call) bool {
		p := connection.TopicPartition{Topic: c.Topic, Partition: c.Partition}
		if taken[p] {
			return false
		}
		taken[p], calls = true, append(calls, c)
		return true
	})
	return calls
}

// settle completes or requeues the calls of a transaction.
func (s *session) settle(calls []*call, result error) {
	var again, failed []*call
	for _, c := range calls {
		switch {
		case c.Failed():
			failed = append(failed, c)
		case result == nil, errors.Is(result, scheduler.ErrInDoubt):
			s.finish(c, result)
		default:
			again = append(again, c)
		}
	}
	s.mu.Lock()
	s.queue = append(again, s.queue...)
	s.mu.Unlock()
	deleted := make(map[topicKey]bool)
	for _, c := range failed {
		s.finish(c, s.failure(c, deleted))
	}
}

type topicKey struct {
	name string
	id   offset.TopicID
}

// failure is the result of a call whose offset or record was refused.
func (s *session) failure(c *call, deleted map[topicKey]bool) error {
	switch {
	case c.Err == nil:
		first := slices.IndexFunc(c.Refusals, func(e *forward.Error) bool { return e != nil })
		return fmt.Errorf("%w: %w", scheduler.ErrAborted, c.Refusals[first])
	case errors.Is(c.Err, scheduler.ErrFenced):
		s.member.MarkFenced()
		return c.Err
	case errors.Is(c.Err, scheduler.ErrMetadataTooLarge):
		return c.Err
	case errors.Is(c.Err, scheduler.ErrGone):
		key := topicKey{c.Topic, c.TopicID}
		if _, asked := deleted[key]; !asked {
			deleted[key] = s.member.Deleted(c.Topic, c.TopicID)
		}
		if deleted[key] {
			return c.Err
		}
		return fmt.Errorf("%w: it does not know topic %s yet", scheduler.ErrUnavailable, c.Topic)
	}
	return fmt.Errorf("%w: %w", scheduler.ErrUnavailable, c.Err)
}

// failQueued fails the calls that were made until then.
func (s *session) failQueued(until time.Time, err error) {
	var over []*call
	s.mu.Lock()
	s.queue = slices.DeleteFunc(s.queue, func(c *call) bool {
		if c.since.After(until) {
			return false
		}
		over = append(over, c)
		return true
	})
	s.mu.Unlock()
	for _, c := range over {
		s.finish(c, err)
	}
}

// finish reports the records to the forwarder, and then the result to the caller.
func (s *session) finish(c *call, result error) {
	var rest forward.Ack
	switch {
	case errors.Is(result, scheduler.ErrInDoubt):
		rest.Uncertain = true
	case result != nil:
		rest.Err = aborted
	}
	if len(c.Records) > 0 {
		s.producer.report(c.Records, c.Refusals, rest)
	}
	c.Done(result)
}
