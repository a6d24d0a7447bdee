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
	"delay-scheduler/internal/base/wait"
	"delay-scheduler/internal/kafkaio"
	"delay-scheduler/internal/kafkaio/connection"
	"delay-scheduler/internal/kafkaio/group"
	"delay-scheduler/internal/kafkaio/produce"
	"delay-scheduler/internal/offset"
)

const (
	// linger is how long a transaction waits for more Transact calls, so that source partitions that are due together share it.
	linger = time.Millisecond
	// usualOpen is how many transactions run at once. With two, one writes records while the other waits for its coordinator.
	// Only a burst uses maxOpen, because a failing partition blocks the id of each transaction that writes to it.
	usualOpen, maxOpen = 2, 3
	// Once the running transactions hold largeTxn records, the next transaction waits to collect more records. It starts when it
	// has as many as the running ones, or enoughRecords. Small transactions are wasteful, because each costs a batch and a commit
	// marker in every target partition.
	largeTxn      = 2048
	enoughRecords = 4096
	// splitRecords is the size from which a transaction leaves calls to the next one (see share), and may exceed usualOpen.
	splitRecords = 12_000
	// endGrace is how long End waits for the transactions in progress. It then cancels them, which leaves the outcome of a
	// requested commit unknown.
	endGrace   = 500 * time.Millisecond
	minBackoff = 10 * time.Millisecond
	maxBackoff = 500 * time.Millisecond
)

// session runs the transactions of one generation.
type session struct {
	producer *Producer
	member   group.Membership

	// The next four fields need no lock: only the methods Begin, run and End use them, and never at the same time.
	pool     *produce.Pool
	seat     int
	seatedAt time.Time
	fenced   int // how often in a row the transactional ids were fenced soon after they were taken

	ctx    context.Context //nolint:containedctx // End cancels it
	cancel context.CancelFunc
	wake   chan struct{} // capacity 1
	done   chan struct{} // closed when run returns
	wg     sync.WaitGroup

	mu    sync.Mutex // guards the fields below
	queue []*call
	// taken holds the source partitions that are part of a running transaction. Their later Transact calls must wait.
	taken   map[connection.TopicPartition]bool
	open    int // running transactions
	writing int // records in running transactions
	ended   bool
	// reserved holds the taken partitions whose offsets may have been sent. It is used only with fast failover.
	reserved   map[connection.TopicPartition]bool
	overtaking *overtaking // nil: none is running
}

type call struct {
	produce.Call
	since time.Time
}

func (c *call) partition() connection.TopicPartition {
	return connection.TopicPartition{Topic: c.Topic, Partition: c.Partition}
}

// Begin starts the transactional session of a new group generation, and takes over this member's transactional ids.
// If that fails now, the first transaction tries again. It implements group.Transactions.
func (p *Producer) Begin(ctx context.Context, m group.Membership) group.TransactionalSession {
	s := &session{producer: p, member: m, wake: make(chan struct{}, 1), done: make(chan struct{}), taken: make(map[connection.TopicPartition]bool)}
	s.reserved = make(map[connection.TopicPartition]bool)
	s.ctx, s.cancel = context.WithCancel(context.Background())
	for tries := 0; ; tries++ {
		err := s.takeSeat(ctx)
		if err == nil {
			taking, cancel := context.WithTimeout(ctx, takeoverWait)
			s.pool.Await(taking)
			cancel()
			break
		}
		backoff := wait.Backoff(minBackoff, maxBackoff, tries)
		if m.Lost() || backoff == maxBackoff || !wait.Sleep(ctx, backoff) {
			p.log.Info("the transactional ids are not taken yet", zap.Error(err))
			break
		}
	}
	go s.run()
	return s
}

// ID implements kafkaio.Session.
func (s *session) ID() string { return s.member.ID() }

// Commit implements kafkaio.Session. It commits the offsets in a transaction, although there are no records. A plain
// OffsetCommit is not safe here: if it arrived late, it could overwrite the offset of a newer transaction.
func (s *session) Commit(commits []kafkaio.Commit) {
	for _, c := range commits {
		s.Transact(c, nil)
	}
}

// Transact queues one source partition's records and offset for the next transaction. It implements kafkaio.Transactor.
func (s *session) Transact(commit kafkaio.Commit, records []delay.Outgoing) {
	c := &call{Call: produce.Call{Commit: commit, Records: records}, since: time.Now()}
	s.mu.Lock()
	ended := s.ended
	if !ended {
		s.queue = append(s.queue, c)
	}
	s.mu.Unlock()
	if ended {
		s.finish(c, kafkaio.ErrFenced)
	}
	wait.Signal(s.wake)
}

// End implements group.TransactionalSession.
func (s *session) End() {
	s.mu.Lock()
	s.ended = true
	s.mu.Unlock()
	s.member.MarkFenced(kafkaio.ErrFenced)
	wait.Signal(s.wake)
	late := time.AfterFunc(endGrace, s.cancel)
	defer late.Stop()
	<-s.done
	s.cancel()
	s.leaveSeat()
	s.wg.Wait()
}

// run begins a transaction whenever calls of Transact are waiting, and commits each transaction on its own goroutine.
func (s *session) run() {
	defer close(s.done)
	for failures := 0; ; {
		oldest, ok := s.awaitCall()
		if !ok {
			return
		}
		txn, err := s.begin(oldest)
		if err != nil {
			s.failQueued(err)
			if !s.member.Lost() {
				wait.Sleep(s.ctx, wait.Backoff(minBackoff, maxBackoff, failures))
			}
			failures++
			continue
		}
		failures = 0
		if left := linger - time.Since(oldest); left > 0 {
			wait.Sleep(s.ctx, left)
		}
		calls := s.take()
		if s.member.FastFailover { // A quota can delay the records for longer than the member may be silent.
			txn.BeforeOffsets = func(ctx context.Context) error { return s.reserveOffsets(ctx, calls) }
		}
		s.wg.Go(func() { s.settle(calls, s.commit(txn, calls)) })
	}
}

// awaitCall blocks until it is time to start a transaction for the queued Transact calls.
// It returns the time of the oldest call, or false when the session is over.
func (s *session) awaitCall() (since time.Time, ok bool) {
	for {
		s.mu.Lock()
		since, ok = s.due()
		idle := s.open == 0 && s.overtaking == nil
		over := s.ended && idle
		s.mu.Unlock()
		if ok || over {
			return since, ok
		}
		<-s.wake
	}
}

// due reports whether to start a transaction for the queued Transact calls now, and the time of the oldest. The caller holds mu.
func (s *session) due() (since time.Time, ok bool) {
	records := 0
	for _, c := range s.queue {
		if s.taken[c.partition()] {
			continue
		}
		records += len(c.Records)
		if since.IsZero() {
			since = c.since
		}
	}
	if records >= splitRecords {
		return since, s.open < maxOpen
	}
	return since, !since.IsZero() && s.open < usualOpen && (s.writing < largeTxn || records >= min(s.writing, enoughRecords))
}

func (s *session) begin(oldest time.Time) (*produce.Txn, error) {
	if s.member.Lost() {
		return nil, kafkaio.ErrFenced
	}
	// Each Transact call is retried for at most Budget. Wait only for what the oldest call has left of that, but at least half.
	ctx, cancel := wait.WithTimeout(s.ctx, max(s.member.Budget-time.Since(oldest), s.member.Budget/2))
	defer cancel()
	if err := s.takeSeat(ctx); err != nil {
		return nil, err
	}
	return s.pool.Begin(ctx, s.member.Group)
}

// take dequeues the Transact calls that share the next transaction, at most one for each source partition.
func (s *session) take() (calls []*call) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.open++
	if s.member.Lost() {
		return nil // The session is over, perhaps because a transaction's outcome is unknown, so commit nothing more.
	}
	limit := s.writing + s.share()
	s.queue = slices.DeleteFunc(s.queue, func(c *call) bool {
		if s.taken[c.partition()] || s.writing >= limit {
			return false
		}
		s.taken[c.partition()] = true
		calls = append(calls, c)
		s.writing += len(c.Records)
		return true
	})
	return calls
}

// share returns the number of records at which a transaction takes no more calls. Records keep their in-flight capacity until
// the commit, so if one transaction took them all, no partition could prepare the next meanwhile. The caller holds mu.
func (s *session) share() int {
	records := s.writing
	for _, c := range s.queue {
		records += len(c.Records)
	}
	return max(records/maxOpen, splitRecords)
}

func (s *session) commit(txn *produce.Txn, calls []*call) error {
	parts := make([]*produce.Call, len(calls))
	for i, c := range calls {
		parts[i] = &c.Call
	}
	m := s.member
	began := time.Now()
	err := txn.Commit(s.ctx, produce.Member{Group: m.Group, ID: m.Member, Instance: m.Instance, Generation: m.Generation}, parts)
	switch {
	case err == nil:
		m.ObserveCommit(time.Since(began))
	case errors.Is(err, produce.ErrInDoubt):
		// Rejoin the group: the committed offsets that the next assignment reads will show whether the transaction committed.
		s.producer.log.Warn("the outcome of a transaction is unknown: joining the group again to read it", zap.Error(err))
		err = fmt.Errorf("%w: %w", kafkaio.ErrInDoubt, err)
		m.Lose(err)
	case !errors.Is(err, produce.ErrCallFailed):
		s.producer.log.Info("a transaction was aborted", zap.Error(err))
		wait.Sleep(s.ctx, minBackoff)
	}
	return err
}

// settle completes the Transact calls of a finished transaction. After an abort, it requeues those that were not at fault.
func (s *session) settle(calls []*call, result error) {
	var again []*call
	records := 0
	deleted := make(map[topicKey]bool)
	for _, c := range calls {
		records += len(c.Records)
		switch {
		case c.Failed():
			s.finish(c, s.failure(c, deleted))
		case result == nil, errors.Is(result, kafkaio.ErrInDoubt):
			s.finish(c, result)
		default:
			if err := s.giveUp(c, result); err != nil {
				s.finish(c, err)
			} else {
				again = append(again, c)
			}
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.open--
	s.queue = append(again, s.queue...)
	s.writing -= records
	for _, c := range calls {
		delete(s.taken, c.partition())
		delete(s.reserved, c.partition())
	}
	wait.Signal(s.wake)
}

// giveUp returns the final error for a Transact call whose transaction failed with err, or nil if the call should be retried.
func (s *session) giveUp(c *call, err error) error {
	switch {
	case s.member.Lost():
		return kafkaio.ErrFenced
	case produce.Permanent(err), time.Since(c.since) >= s.member.Budget:
		return unavailable(err)
	}
	return nil
}

func unavailable(err error) error { return fmt.Errorf("%w: %w", kafkaio.ErrUnavailable, err) }

type topicKey struct {
	name string
	id   offset.TopicID
}

// failure returns the error for a Transact call whose offset or record was rejected.
func (s *session) failure(c *call, deleted map[topicKey]bool) error {
	switch {
	case c.Err == nil:
		first := slices.IndexFunc(c.Refusals, func(e *kafkaio.Error) bool { return e != nil })
		return fmt.Errorf("%w: %w", kafkaio.ErrAborted, c.Refusals[first])
	case errors.Is(c.Err, kafkaio.ErrFenced):
		s.member.MarkFenced(c.Err)
		return c.Err
	case errors.Is(c.Err, kafkaio.ErrMetadataTooLarge):
		return c.Err
	case errors.Is(c.Err, kafkaio.ErrGone):
		key := topicKey{c.Topic, c.TopicID}
		if _, asked := deleted[key]; !asked {
			deleted[key] = s.member.Deleted(c.Topic, c.TopicID)
		}
		if deleted[key] {
			return c.Err
		}
		return fmt.Errorf("%w: it does not know topic %s yet", kafkaio.ErrUnavailable, c.Topic)
	}
	return unavailable(c.Err)
}

// failQueued runs after a transaction could not begin. It fails the queued Transact calls that cannot be retried.
func (s *session) failQueued(cause error) {
	var over []*call
	var results []error
	s.mu.Lock()
	s.queue = slices.DeleteFunc(s.queue, func(c *call) bool {
		err := s.giveUp(c, cause)
		if err != nil {
			over = append(over, c)
			results = append(results, err)
		}
		return err != nil
	})
	s.mu.Unlock()
	for i, c := range over {
		s.finish(c, results[i])
	}
}

// finish completes a Transact call: it reports the records' outcomes to the forwarder, then the result to the source partition.
func (s *session) finish(c *call, result error) {
	rest := kafkaio.Ack{Released: !c.InUse}
	switch {
	case errors.Is(result, kafkaio.ErrInDoubt):
		rest.Uncertain = true
	case result != nil:
		rest.Err = aborted
	}
	if len(c.Records) > 0 {
		s.producer.report(c.Records, c.Refusals, rest)
		if s.producer.recycle != nil {
			s.producer.recycle(c.Records)
		}
	}
	c.Done(result)
}
