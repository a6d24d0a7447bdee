package fetch

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/IBM/sarama"

	"delay-scheduler/internal/wait"
	"delay-scheduler/kafka/internal/connection"
	"delay-scheduler/scheduler"
)

const (
	// reportAfter is how long a partition may fail before it is said: leaders move all
	// the time, and then it takes a few tries.
	reportAfter = time.Second
	// The backoff of one partition; no other waits with it.
	minFetchBackoff = 50 * time.Millisecond
	maxFetchBackoff = 2 * time.Second
)

var (
	// errRecreated says that the position is another log's. The group takes the new
	// topic up; until then nothing may be read from it.
	errRecreated    = errors.New("the topic was deleted and made again; waiting for the group to take it up anew")
	errUnresponsive = errors.New("no answer; is it gone?")
)

// errBeyondEnd says that what was read before is not there any more, or not yet on a
// leader that has just been elected.
func errBeyondEnd(at, end int64) error {
	return fmt.Errorf("offset %d was read before and the log ends at %d", at, end)
}

// failure is what keeps a partition from being read.
type failure struct {
	since    time.Time // zero: none
	tries    int
	reported string // what the receiver was told; "": nothing
}

// begin notes when it began, unless it has already.
func (t *failure) begin(at time.Time) {
	if t.since.IsZero() {
		t.since = at
	}
}

// clearUnreported ends trouble that nobody was told of.
func (t *failure) clearUnreported() {
	if t.reported == "" {
		t.clear()
	}
}

// clear ends it and says whether the receiver has to be told.
func (t *failure) clear() bool {
	reported := t.reported != ""
	*t = failure{}
	return reported
}

// backoff is how long to wait before the next try.
func (t *failure) backoff() time.Duration {
	d := min(maxFetchBackoff, minFetchBackoff<<min(t.tries, 10))
	t.tries++
	return d/2 + rand.N(d/2)
}

// report tells the receiver, once for each cause, when it has lasted.
func (s *stream) report(ctx context.Context, err error) {
	s.failure.begin(time.Now())
	if ctx.Err() != nil || s.failure.reported == err.Error() || time.Since(s.failure.since) < reportAfter {
		return
	}
	s.failure.reported = err.Error()
	s.deliver(ctx, scheduler.Batch{Err: err})
}

// fail notes a failed try and waits before the next.
func (s *stream) fail(ctx context.Context, err error) {
	if ctx.Err() != nil {
		return
	}
	s.fetcher.metrics.failures.WithLabelValues(causeOf(err)).Inc()
	s.report(ctx, err)
	wait.Sleep(ctx, s.failure.backoff())
}

// handleRequestError deals with a request that failed as a whole.
func (s *stream) handleRequestError(ctx context.Context, err error) {
	if errors.Is(err, scheduler.ErrBatchTooLarge) {
		s.handleOversize(ctx, err)
		return
	}
	if errors.Is(err, errUndecodable) && s.poll != pollAlone {
		// It may be another partition's fault.
		s.poll = pollAlone
		return
	}
	s.detach()
	s.fail(ctx, fmt.Errorf("read at offset %d: %w", s.next, err))
}

// handlePartitionError deals with the broker's error for this partition.
func (s *stream) handlePartitionError(ctx context.Context, code sarama.KError) {
	switch code {
	case sarama.ErrOffsetOutOfRange:
		if s.validation.needed {
			s.findTruncation(ctx)
			return
		}
		s.handleOutOfRange(ctx)
	case sarama.ErrUnknownTopicOrPartition, sarama.ErrNotLeaderForPartition, sarama.ErrLeaderNotAvailable,
		sarama.ErrReplicaNotAvailable, sarama.ErrKafkaStorageError, sarama.ErrFencedLeaderEpoch,
		sarama.ErrUnknownLeaderEpoch, sarama.ErrOffsetNotAvailable:
		// Metadata says what is really the matter, and where to go on.
		s.detach()
		s.fail(ctx, fmt.Errorf("read at offset %d: %w", s.next, code))
	default:
		s.fail(ctx, fmt.Errorf("read at offset %d: %w", s.next, code))
	}
}

// handleOutOfRange finds out on which side of the log the position is. Retention and
// deletion of records move the start past it; a lost log, or one restored from an older
// copy, ends before it.
func (s *stream) handleOutOfRange(ctx context.Context) {
	bounds, err := s.node.bounds(ctx, s.topic, s.partition)
	switch {
	case err != nil:
		s.detach()
		s.fail(ctx, fmt.Errorf("offset %d is out of range; ask for the log's bounds: %w", s.next, err))
	case s.refetch != nil && s.next < bounds.Start:
		s.skipDeleted(ctx, bounds)
	case s.refetch != nil:
		s.fail(ctx, fmt.Errorf("offset %d is out of range (log is %d to %d)", s.next, bounds.Start, bounds.End))
	case s.next < bounds.Start:
		lost := bounds.Start - s.next
		if s.earliest {
			lost = 0
		}
		s.resetPosition(ctx, bounds, bounds.Start, scheduler.Batch{Lost: lost})
	case s.next > bounds.End:
		s.findTruncation(ctx)
	default:
		s.detach()
		s.fail(ctx, fmt.Errorf("offset %d is out of range (log is %d to %d)", s.next, bounds.Start, bounds.End))
	}
}

// resetPosition goes on somewhere else and says so.
func (s *stream) resetPosition(ctx context.Context, bounds connection.Bounds, to int64, b scheduler.Batch) {
	s.next, s.start, s.end = to, bounds.Start, bounds.Stable
	s.beyond, s.earliest = false, false
	s.poll = pollQuick
	s.failure.clear()
	s.deliver(ctx, b)
}

// failureCauses are all that causeOf gives.
var failureCauses = []string{"connection", "leader", "missing", "refused", "undecodable"}

// causeOf sorts errors for the metric.
func causeOf(err error) string {
	var code sarama.KError
	switch {
	case errors.Is(err, scheduler.ErrGone), errors.Is(err, errRecreated):
		return "missing"
	case errors.Is(err, errUndecodable):
		return "undecodable"
	case errors.Is(err, connection.ErrNoLeader), errors.Is(err, sarama.ErrNotLeaderForPartition):
		return "leader"
	case errors.As(err, &code):
		return "refused"
	}
	return "connection"
}

// oversizeBackoff is the wait before a batch over the decompression limit is fetched again. Each
// attempt decompresses up to the limit, and can only succeed if the batch was deleted.
const oversizeBackoff = 30 * time.Second

// handleOversize reports such a batch at once, since the error is not transient, and waits.
func (s *stream) handleOversize(ctx context.Context, err error) {
	s.failure.since = time.Now().Add(-reportAfter)
	s.fail(ctx, err)
	wait.Sleep(ctx, oversizeBackoff)
}
