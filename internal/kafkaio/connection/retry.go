package connection

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/IBM/sarama"

	"delay-scheduler/internal/base/wait"
)

// retryFor is how long Retry begins new attempts. It outlasts a leader election, and a broker that learns of a new topic late.
const retryFor = 5 * time.Second

// temporary lists the errors of reads and admin requests that end by themselves. A failed connection to one broker does too.
var temporary = []error{
	ErrNoLeader, sarama.ErrLeaderNotAvailable, sarama.ErrNotLeaderForPartition, sarama.ErrReplicaNotAvailable,
	sarama.ErrFencedLeaderEpoch, sarama.ErrUnknownLeaderEpoch, sarama.ErrOffsetNotAvailable, sarama.ErrKafkaStorageError,
	sarama.ErrUnknownTopicOrPartition, // from a leader that lags behind the metadata; a missing topic is ErrUnknownTopic
	sarama.ErrNotController, sarama.ErrRequestTimedOut, sarama.ErrNetworkException,
	sarama.ErrNotCoordinatorForConsumer, sarama.ErrConsumerCoordinatorNotAvailable, sarama.ErrOffsetsLoadInProgress,
	sarama.ErrUnstableOffsetCommit, sarama.ErrConcurrentTransactions,
	sarama.ErrPolicyViolation, // see Throttled
}

// NotYet marks an error that the caller expects to end soon.
func NotYet(err error) error { return notYet{err} }

type notYet struct{ error }

func (e notYet) Unwrap() error { return e.error }

// FinalError wraps an error that Retry must not retry, whatever its cause.
type FinalError struct{ Err error }

func (e FinalError) Error() string { return e.Err.Error() }
func (e FinalError) Unwrap() error { return e.Err }

// Temporary reports whether a read or an admin request that failed with err may succeed if it is repeated.
func Temporary(err error) bool {
	final := errors.As(err, new(FinalError)) || errors.Is(err, ErrLogin) || errors.Is(err, context.Canceled)
	if err == nil || final {
		return false
	}
	listed := slices.ContainsFunc(temporary, func(t error) bool { return errors.Is(err, t) })
	return listed || IsTransport(err) || errors.As(err, new(notYet))
}

// Retry calls try, and again for a few seconds while its error is temporary. It returns the last error that says more than
// that ctx has ended.
func Retry(ctx context.Context, try func() error) error {
	return RetryUntil(ctx, time.Now().Add(retryFor), try)
}

// RetryUntil is like Retry, but begins attempts until the deadline, or until ctx ends if that is zero.
func RetryUntil(ctx context.Context, deadline time.Time, try func() error) error {
	var last error
	for n := 1; ; n++ {
		err := try()
		if last != nil && ctx.Err() != nil && errors.Is(err, context.Cause(ctx)) {
			return last
		}
		last = err
		// The first pauses are short, because a new topic usually has its leaders within milliseconds.
		pause := min(time.Duration(n)*5*time.Millisecond, 100*time.Millisecond)
		if Throttled(err) {
			pause = ThrottlePause
		}
		late := !deadline.IsZero() && time.Until(deadline) < pause
		if !Temporary(err) || late || !wait.Sleep(ctx, pause) {
			return err
		}
	}
}
