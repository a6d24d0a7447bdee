package retry

import (
	"context"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"time"

	"delay-scheduler/delay"
)

// Unset is the value of Policy.MaxAttempts that allows one retry for each entry in Policy.Steps.
const Unset = -1

// Policy is a backoff policy. It uses Steps if there are any, and exponential backoff otherwise.
type Policy struct {
	// Steps are the intervals before the first, second, ... retry. Later attempts repeat the last step.
	// MaxInterval does not cap them.
	Steps []time.Duration
	// Initial is the interval before the first retry.
	Initial time.Duration
	// Multiplier is the factor by which each interval grows, at least 1.
	Multiplier float64
	// MaxInterval caps the interval before jitter is added. 0 means no cap.
	MaxInterval time.Duration
	// Jitter is the maximum random addition to an interval, as a fraction from 0 to 1. It never
	// shortens an interval.
	Jitter float64
	// MaxAttempts is the number of retries. 0 dead-letters a record at its first failure, and Unset means len(Steps).
	MaxAttempts int
	// MaxAge ends the retries of a record whose first failure is older than this. 0 means no limit.
	MaxAge time.Duration
}

// New validates a policy and returns a copy. The error lists every problem.
func New(p Policy) (*Policy, error) {
	p.Steps = slices.Clone(p.Steps)
	if p.MaxAttempts == Unset && len(p.Steps) > 0 {
		p.MaxAttempts = len(p.Steps)
	}
	if err := errors.Join(p.checkIntervals(), p.checkLimits()); err != nil {
		return nil, fmt.Errorf("check the retry policy: %w", err)
	}
	return &p, nil
}

func (p *Policy) checkIntervals() error {
	var errs []error
	for i, step := range p.Steps {
		if step < 0 {
			errs = append(errs, fmt.Errorf("steps[%d] %s is negative", i, step))
		}
	}
	if len(p.Steps) > 0 {
		return errors.Join(errs...)
	}
	if p.Initial <= 0 {
		errs = append(errs, fmt.Errorf("initial %s is not above 0", p.Initial))
	}
	if !(p.Multiplier >= 1) || math.IsInf(p.Multiplier, 1) { // the negation catches NaN
		errs = append(errs, fmt.Errorf("multiplier %v is not a number of at least 1", p.Multiplier))
	}
	switch {
	case p.MaxInterval < 0:
		errs = append(errs, fmt.Errorf("max_interval %s is negative", p.MaxInterval))
	case p.MaxInterval > 0 && p.MaxInterval < p.Initial:
		errs = append(errs, fmt.Errorf("max_interval %s is below initial %s", p.MaxInterval, p.Initial))
	}
	return errors.Join(errs...)
}

func (p *Policy) checkLimits() error {
	var errs []error
	if !(p.Jitter >= 0 && p.Jitter <= 1) { // the negation catches NaN
		errs = append(errs, fmt.Errorf("jitter %v is not between 0 and 1", p.Jitter))
	}
	switch {
	case p.MaxAttempts == Unset:
		errs = append(errs, errors.New("max_attempts is missing and there are no steps to count"))
	case p.MaxAttempts < 0:
		errs = append(errs, fmt.Errorf("max_attempts %d is negative", p.MaxAttempts))
	}
	if p.MaxAge < 0 {
		errs = append(errs, fmt.Errorf("max_age %s is negative", p.MaxAge))
	}
	return errors.Join(errs...)
}

// Next returns the wait before a retry, or the reason why no retry is allowed. Attempt 1 is the first retry.
// The argument identity seeds the jitter, base is the time at which the wait begins, and firstFailure is when
// the record first failed (0 if unknown). Both times are in epoch ms.
func (p *Policy) Next(attempt int32, identity uint64, base, firstFailure int64) (interval time.Duration, refusal string) {
	attempt = max(attempt, 1)
	if int64(attempt) > int64(p.MaxAttempts) {
		return 0, "attempt " + strconv.Itoa(int(attempt)) + " is above max_attempts " + strconv.Itoa(p.MaxAttempts)
	}
	if age := base - firstFailure; p.MaxAge > 0 && firstFailure > 0 && age > p.MaxAge.Milliseconds() {
		return 0, "attempt " + strconv.Itoa(int(attempt)) + " comes " + strconv.FormatInt(age, 10) +
			" ms after the first failure, above max_age " + p.MaxAge.String()
	}
	return p.spread(p.interval(attempt), identity, attempt), ""
}

// interval returns an attempt's interval before jitter.
func (p *Policy) interval(attempt int32) time.Duration {
	if n := len(p.Steps); n > 0 {
		return p.Steps[min(int(attempt), n)-1]
	}
	limit := p.MaxInterval
	if limit == 0 {
		limit = math.MaxInt64
	}
	grown := float64(p.Initial) * power(p.Multiplier, attempt-1)
	if !(grown < float64(limit)) { // also +Inf, from a huge attempt
		return limit
	}
	// Never return less than Initial. Above 104 days a float64 loses nanoseconds, and could round down below it.
	return max(time.Duration(grown), p.Initial)
}

// power returns x^n by repeated squaring. math.Pow is avoided because its last bit may differ between processor types,
// so a retry's due time could change when its partition moves to another machine.
func power(x float64, n int32) float64 {
	result := 1.0
	for ; n > 0; n >>= 1 {
		if n&1 != 0 {
			result *= x
		}
		x *= x
	}
	return result
}

// spread returns interval plus a jitter of at most interval * Jitter.
func (p *Policy) spread(interval time.Duration, identity uint64, attempt int32) time.Duration {
	const unit = 1 << 53 // a float64 holds every integer up to this
	share := float64(mix(identity, attempt)>>11) / unit
	extra := float64(interval) * p.Jitter * share
	room := math.MaxInt64 - interval
	if extra >= float64(room) {
		return interval + room
	}
	return interval + time.Duration(extra)
}

// mix hashes identity and attempt with two rounds of the splitmix64 finalizer. One round is too weak for sequential inputs.
func mix(identity uint64, attempt int32) uint64 {
	return finalize(finalize(identity) + uint64(attempt))
}

func finalize(x uint64) uint64 {
	x += 0x9e3779b97f4a7c15
	x = (x ^ x>>30) * 0xbf58476d1ce4e5b9
	x = (x ^ x>>27) * 0x94d049bb133111eb
	return x ^ x>>31
}

var errSimulated = errors.New("a failure on purpose")

// Simulate wraps h so that some calls fail with a temporary error instead of reaching h. Use it to try out retries.
// The first argument is a fraction of all calls, such as 0.3, or a glob of keys that always fail, such as order-7*.
// An empty string returns h unchanged. Services take the argument from the environment variable SIMULATE_TEMPORARY.
func Simulate(what string, h Handler) (Handler, error) {
	if what == "" {
		return h, nil
	}
	fails, err := simulated(what)
	if err != nil {
		return nil, err
	}
	return func(ctx context.Context, rec *delay.Record) error {
		if fails(rec) {
			return Temporary(errSimulated)
		}
		return h(ctx, rec)
	}, nil
}

func simulated(what string) (func(*delay.Record) bool, error) {
	// Reject a value such as 30 or 30%: it is more likely a mistyped fraction than a key.
	if strings.ContainsAny(what, "0123456789") && strings.Trim(what, "0123456789.,+-%eE") == "" {
		share, err := strconv.ParseFloat(what, 64)
		if err != nil || !(share >= 0 && share <= 1) { // the negation catches NaN
			return nil, fmt.Errorf("simulate failures: %q is not a fraction from 0 to 1, such as 0.3 (a glob of keys that are numbers needs a *)", what)
		}
		return func(*delay.Record) bool { return rand.Float64() < share }, nil
	}
	if strings.TrimSpace(what) != what {
		return nil, fmt.Errorf("simulate failures: %q has spaces around it", what)
	}
	return func(rec *delay.Record) bool { return rec.Key != nil && delay.MatchGlob(what, string(rec.Key)) }, nil
}
