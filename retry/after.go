package retry

import "time"

// After asks for the retry of err's record after d, as a provider's Retry-After header does. The result may be wrapped.
// The record gets no quick attempt first, and the retry counts as one attempt. A permanent error stays permanent.
// After returns err itself if that is nil, or if d is zero or less.
//
// The scheduler dead-letters a record whose delay is above max_delay. With KeepOrder the record waits in this process
// instead, for at most an hour, or the interval of Backoff if that is longer.
func After(err error, d time.Duration) error {
	if err == nil || d <= 0 {
		return err
	}
	return &afterError{err: err, wait: d}
}

type afterError struct {
	err  error
	wait time.Duration
}

// Error implements error.
func (e *afterError) Error() string { return e.err.Error() }

// Unwrap returns the wrapped error.
func (e *afterError) Unwrap() error { return e.err }

// retryAfterOf returns the delay that err asks for, or 0. Joined errors give their longest, so that no call comes too soon.
func retryAfterOf(err error) time.Duration {
	var longest time.Duration
	switch e := err.(type) { //nolint:errorlint // errors.As would stop at the first of several
	case *afterError:
		return e.wait
	case interface{ Unwrap() error }:
		return retryAfterOf(e.Unwrap())
	case interface{ Unwrap() []error }:
		for _, part := range e.Unwrap() {
			longest = max(longest, retryAfterOf(part))
		}
	}
	return longest
}
