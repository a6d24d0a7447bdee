package main

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"
)

const (
	// With the flag -pending-cancels, this many further records wait for a cancel that comes after the last fault. So some cancels
	// must be confirmed, even if faults have hit all other commands.
	reserved = 20
	// reservedDelay is beyond the due times that any other command selects.
	reservedDelay = 4 * farDelay
	// cancelWindow is how far a cancel's filter reaches to either side of the present. It is about as long as a slow command takes.
	cancelWindow = 3 * time.Second
)

// cancelFilter selects the records for some targets that are due in [from, before).
type cancelFilter struct {
	from, before time.Time
	targets      []string
}

// matches reports whether the filter selects a record by any of its due times.
func (f cancelFilter) matches(w sourceRecord) bool {
	if has(w.record, reasonHeader) {
		return true // The checker does not know the due time and target that a search gives an invalid record.
	}
	within := func(v version) bool { return v.due >= f.from.UnixMilli() && v.due < f.before.UnixMilli() }
	return slices.Contains(f.targets, w.target) && (within(version{due: w.due}) || slices.ContainsFunc(w.versions, within))
}

// cancelAnswer is what one `pending cancel` reported for one record.
type cancelAnswer struct {
	changeResult

	filter cancelFilter
	at     int64 // when the command ended, in epoch ms
}

func (a cancelAnswer) mayCancel() bool {
	return a.Outcome == "cancelled" || a.Outcome == "not_confirmed"
}

// mayBeCancelled reports whether an answer of `pending cancel` allows that the record never arrives. Even a command that fails
// reports each cancel that it has tried to write.
func (a sourceRecord) mayBeCancelled() bool {
	return slices.ContainsFunc(a.answers, cancelAnswer.mayCancel)
}

// addReserved appends the reserved records to a plan. They come last, so that they keep no commit from advancing.
func (o options) addReserved(writes []write) []write {
	if o.pendingCancels == 0 || len(writes) == 0 {
		return writes
	}
	for range reserved {
		n := len(writes)
		writes = append(writes, write{number: n, first: n, at: writes[n-1].at, delay: reservedDelay})
	}
	return writes
}

func (r *run) cancelReserved(ctx context.Context) (none bool, err error) {
	due := time.Now().Add(reservedDelay)
	return r.cancel(ctx, cancelFilter{due.Add(-farDelay), due.Add(farDelay), []string{r.target(0)}})
}

// cancelNearlyDue cancels records of one healthy target, which races with their delivery, and overdue ones of a lagging target.
func (r *run) cancelNearlyDue(ctx context.Context, rnd *rand.Rand) {
	now := time.Now()
	f := cancelFilter{now.Add(-cancelWindow), now.Add(cancelWindow), []string{r.target(rnd.IntN(r.o.targets))}}
	if r.o.lagging > 0 {
		f.targets = append(f.targets, r.target(r.o.targets+rnd.IntN(r.o.lagging)))
	}
	_, _ = r.cancel(ctx, f) // An injected fault may fail the command; each record without an answer must then arrive.
}

// cancel runs `scheduler pending cancel`, and adds its answers to r.cancels. It reports whether no record matched.
func (r *run) cancel(ctx context.Context, f cancelFilter) (none bool, err error) {
	args := []string{"cancel"}
	for _, target := range f.targets {
		args = append(args, "--target", target)
	}
	results, err := r.pending(ctx, f.from, f.before, args...)
	at := time.Now().UnixMilli()
	for _, result := range results {
		r.cancels = append(r.cancels, cancelAnswer{result, f, at})
	}
	return err == nil && len(results) == 0, err
}

// addCancels adds each answer to the record that it is about.
func (l *sourceLog) addCancels(want map[int]sourceRecord, answers []cancelAnswer) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, a := range answers {
		n, known := l.numbers[a.Position]
		if !known || n == unnumbered {
			return fmt.Errorf("pending cancel reported %s as %s, but the checker wrote no such record", a.Position, a.Outcome)
		}
		if w, checked := want[n]; checked {
			w.answers = append(w.answers, a)
			want[n] = w
		}
	}
	return nil
}

// answerCounts counts the results of `pending cancel` by outcome.
type answerCounts struct {
	Cancelled    int `json:"cancelled"`
	NotConfirmed int `json:"not_confirmed"`
	AlreadySent  int `json:"already_sent"`
	NotFound     int `json:"not_found"`
}

func (c *answerCounts) add(outcome string) {
	switch outcome {
	case "cancelled":
		c.Cancelled++
	case "not_confirmed":
		c.NotConfirmed++
	case "already_sent":
		c.AlreadySent++
	case "not_found":
		c.NotFound++
	}
}

// checkAnswers checks that what `pending cancel` reported for a record is true.
func (v *Result) checkAnswers(n int, w sourceRecord, copies []arrived, r rules) {
	for i, a := range w.answers {
		v.CancelAnswers.add(a.Outcome)
		if why := a.whyFalse(w, w.answers[:i], copies, r); why != "" {
			v.fault(&v.FalseAnswers, "pending cancel reported record %d as %s, but %s", n, a.Outcome, why)
		}
	}
}

// whyFalse returns what contradicts the answer, or "".
func (a cancelAnswer) whyFalse(w sourceRecord, earlier []cancelAnswer, copies []arrived, r rules) string {
	if !a.filter.matches(w) {
		return "its filter does not select that record"
	}
	switch a.Outcome {
	case "not_confirmed":
	case "cancelled":
		for _, c := range copies {
			if !r.forgottenBy(a.at, w.asDelivered(c), c) {
				return "it arrived"
			}
		}
	case "already_sent":
		if len(copies) == 0 || copies[0].at > a.at {
			return "it had not arrived"
		}
	case "not_found":
		if w.endedBy == nil && !slices.ContainsFunc(earlier, cancelAnswer.mayCancel) {
			return "nothing else cancelled or replaced it"
		}
	default:
		return "a cancel has no such outcome"
	}
	return ""
}

// forgottenBy reports whether a fault before the given time may have kept the delivery c from being committed. Under at-least-once,
// the record is then pending again, and can be cancelled.
func (r rules) forgottenBy(at int64, w sourceRecord, c arrived) bool {
	r.kills = slices.DeleteFunc(slices.Clone(r.kills), func(k time.Time) bool { return k.UnixMilli() > at })
	return w.due <= at && r.uncommitted(topicPartition{w.record.Topic, w.partition}, c, at)
}
