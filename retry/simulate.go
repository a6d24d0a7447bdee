package retry

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strconv"
	"strings"

	"delay-scheduler/delay"
)

var errSimulated = errors.New("a failure on purpose")

// Simulate makes a handler fail on purpose, so that the way of a retry can be watched
// before it is needed. What is a share, such as 0.3, or a glob of keys, such as order-7*:
// that share of all calls fails, or every call for such a key, always temporarily and
// before the handler is called. Empty: none does. Services take it from the environment
// variable SIMULATE_TEMPORARY.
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
	// Whoever writes 30 or 30% means a share, not a key.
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
