package retry

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"delay-scheduler/delay"
)

// Handler processes one record, and returns nil on success. An error is temporary, so the record is
// retried, unless Permanent, Undecodable or a Rule says otherwise. A panic is permanent. After says when to retry.
// Snooze puts the record off without a failure.
//
// A record may be delivered more than once: after a crash, or when the handler's success was not
// committed. The handler must therefore deduplicate by its own business key.
//
// The context ends after HandlerTimeout. Each call gets its own copy of the record, which it may keep or change.
// The Topic of a retry is the group's redelivery topic, and its Timestamp is new: see BusinessTopic and OriginalTimestamp.
//
// A Consumer never makes two calls at once for one key of a business topic, unless it has abandoned the first as hung.
type Handler func(ctx context.Context, rec *delay.Record) error

// OriginalTimestamp returns the Timestamp that a handler's record had at its first delivery, also if it is a retry or a replay.
func OriginalTimestamp(ctx context.Context, rec *delay.Record) int64 {
	return delay.OriginalTimestamp(rec, ReadFrom(ctx, rec))
}

// Kind classifies a handler's error.
type Kind uint8

// The kinds of failure.
const (
	// KindTemporary means that the record is retried.
	KindTemporary Kind = iota + 1
	// KindPermanent means that the record goes to the dead-letter topic at once.
	KindPermanent
	// KindUndecodable is like KindPermanent, with the reason DESERIALIZE_FAILED.
	KindUndecodable
)

type failure struct {
	kind Kind
	err  error
}

// Error implements error.
func (f *failure) Error() string { return f.err.Error() }

// Unwrap returns the wrapped error.
func (f *failure) Unwrap() error { return f.err }

func withKind(k Kind, err error) error {
	if err == nil {
		return nil
	}
	return &failure{kind: k, err: err}
}

// Permanent marks err as not retryable, so the record is dead-lettered. It returns nil for nil.
func Permanent(err error) error { return withKind(KindPermanent, err) }

// Temporary marks err as retryable, overriding any Rule. It returns nil for nil.
func Temporary(err error) error { return withKind(KindTemporary, err) }

// Undecodable marks err as a decoding failure, so the record is dead-lettered. It returns nil for nil.
func Undecodable(err error) error { return withKind(KindUndecodable, err) }

// Rule classifies errors that the handler has not marked with a Kind. The first matching rule wins, and
// an error that matches none is temporary.
type Rule struct {
	Match func(error) bool
	Kind  Kind
}

// When returns a rule that gives kind k to errors that match target (errors.Is).
func When(target error, k Kind) Rule {
	return Rule{Match: func(err error) bool { return errors.Is(err, target) }, Kind: k}
}

// defaultRules apply after the user's rules. The list is short, because most errors are permanent only in some services.
var defaultRules = []Rule{When(errors.ErrUnsupported, KindPermanent)}

// kindOf classifies an error. A wrapper such as Permanent decides first, then the user's rules, then defaultRules.
func kindOf(err error, rules []Rule) Kind {
	if f, ok := errors.AsType[*failure](err); ok {
		return f.kind
	}
	for _, table := range [][]Rule{rules, defaultRules} {
		for _, r := range table {
			if r.Match(err) {
				return r.Kind
			}
		}
	}
	return KindTemporary
}

var errNoValue = errors.New("the record has no value")

// JSON returns a Handler that decodes each record's value into a T and calls handle. A null value, or
// one that does not decode, is Undecodable.
func JSON[T any](handle func(ctx context.Context, v T, rec *delay.Record) error) Handler {
	return func(ctx context.Context, rec *delay.Record) error {
		var v T
		if rec.Value == nil {
			return Undecodable(errNoValue)
		}
		if err := json.Unmarshal(rec.Value, &v); err != nil {
			return Undecodable(fmt.Errorf("decode the value as JSON: %w", err))
		}
		return handle(ctx, v, rec)
	}
}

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
