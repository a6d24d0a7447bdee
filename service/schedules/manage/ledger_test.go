package manage

import (
	"fmt"
	"slices"
	"time"
)

// ledger is what a shop knows of one customer. It has none of the scheduler's rules, and does not use its calendar.
type ledger struct {
	name  string
	terms []terms // in the order in which they were agreed
}

// terms are a subscription as it is from a time on.
type terms struct {
	from         time.Time
	start, end   time.Time // end is zero unless the customer has given notice
	days, months int       // the length of a period
	amount       int
	paused, held bool // by the customer, and by an operator
	deleted      bool
	signUp       bool // the first period is owed from start, which may precede from
}

func (t terms) String() string {
	const layout = "01-02 15:04:05.000"
	return fmt.Sprintf("%d every %dd %dmo from %s to %s, paused %t, held %t, deleted %t",
		t.amount, t.days, t.months, t.start.UTC().Format(layout), t.end.UTC().Format(layout), t.paused, t.held, t.deleted)
}

// charge is the beginning of a period.
type charge struct {
	at     time.Time
	amount int
	known  time.Time // when Kafka learnt of it, if that is after at
	period time.Duration
}

func (c charge) String() string {
	return fmt.Sprintf("%d at %s", c.amount, c.at.Format(time.RFC3339Nano))
}

func (l *ledger) current() terms { return l.terms[len(l.terms)-1] }

// period returns when period n begins. The zones of the model have no daylight saving.
func (t terms) period(n int) time.Time {
	at := t.start.AddDate(0, n*t.months, n*t.days)
	if t.months != 0 && at.Day() != t.start.Day() {
		return at.AddDate(0, 0, -at.Day()) // The month is too short.
	}
	return at
}

// around returns the beginnings of the period that has the time at, and of the next. The first is zero before the start.
func (t terms) around(at time.Time) (last, next time.Time) {
	for n := 0; ; n++ {
		if next = t.period(n); next.After(at) {
			return last, next
		}
		last = next
	}
}

func (t terms) ended(at time.Time) bool { return !t.end.IsZero() && t.end.Before(at) }

// owed returns the charges for the periods that began up to a time while the customer was subscribed.
func (l *ledger) owed(upTo time.Time) (charges []charge) {
	for i, t := range l.terms {
		until := upTo
		if i+1 < len(l.terms) && l.terms[i+1].from.Before(upTo) {
			until = l.terms[i+1].from
		}
		for n := 0; !t.paused && !t.held && !t.deleted && !t.period(n).After(until) && !t.ended(t.period(n)); n++ {
			if at := t.period(n); at.After(t.from) || t.signUp && n == 0 {
				charges = append(charges, charge{at, t.amount, t.from, time.Duration(t.days+28*t.months) * 24 * time.Hour})
			}
		}
	}
	slices.SortStableFunc(charges, func(a, b charge) int { return a.at.Compare(b.at) })
	return charges
}

// mayReturnAnew reports whether a customer who has left begins a new subscription by returning at a time. Otherwise their last
// period still lasts, and the old one continues.
func (l *ledger) mayReturnAnew(at time.Time) bool {
	for i, t := range l.terms {
		left := at
		if i+1 < len(l.terms) {
			left = l.terms[i+1].from
		}
		if t.ended(left) {
			left = t.end
		}
		if last, next := t.around(left); !t.deleted && !last.IsZero() && next.After(at) {
			return false
		}
	}
	return true
}

func (l *ledger) signedUpAt(at time.Time) bool {
	return slices.ContainsFunc(l.terms, func(t terms) bool { return t.signUp && t.start.Equal(at) })
}
