package demo

import (
	"slices"
	"time"
)

// span is a period during which no scheduler was running.
type span struct{ from, to time.Time }

type arrival struct {
	id      int
	sentAt  time.Time // the record's timestamp: when the scheduler sent it
	arrived time.Time // when the demo read the record from its target
}

type tally struct {
	due    map[int]time.Time
	first  map[int]arrival
	ended  map[int]ending
	copies int
	early  int
	worst  time.Duration // the highest lateness, ignoring records affected by the scheduler's downtime
}

// ending is a record's cancel or replacement, with the time at which Kafka acknowledged it.
type ending struct {
	replaced bool
	at       time.Time
}

func newTally() *tally {
	return &tally{due: map[int]time.Time{}, first: map[int]arrival{}, ended: map[int]ending{}}
}

func (t *tally) end(e endings) {
	for _, id := range e.cancelled {
		t.ended[id] = ending{at: e.at}
	}
	for _, id := range e.replaced {
		t.ended[id] = ending{replaced: true, at: e.at}
	}
}

// missing counts the records that have not arrived and were neither cancelled nor replaced.
func (t *tally) missing() (n int) {
	for id := range t.due {
		_, arrived := t.first[id]
		if _, ended := t.ended[id]; !arrived && !ended {
			n++
		}
	}
	return n
}

func (t *tally) sent(id int, due time.Time) { t.due[id] = due }

func (t *tally) arrived(a arrival, down []span) {
	if a.sentAt.Before(t.due[a.id]) {
		t.early++
	}
	if _, again := t.first[a.id]; again {
		t.copies++
		return
	}
	t.first[a.id] = a
	if !duringOutage(t.due[a.id], down) {
		t.worst = max(t.worst, a.arrived.Sub(t.due[a.id]))
	}
}

func duringOutage(due time.Time, down []span) bool {
	for _, s := range down {
		if !due.Before(s.from) && (s.to.IsZero() || due.Before(s.to)) {
			return true
		}
	}
	return false
}

// Result is the outcome of Run.
type Result struct {
	Sent       int           `json:"sent"`
	Delivered  int           `json:"delivered"`
	Lost       int           `json:"lost"`
	Early      int           `json:"early"`
	Duplicates int           `json:"duplicates"`
	P50        time.Duration `json:"p50_late_ns"`
	P99        time.Duration `json:"p99_late_ns"`
	Max        time.Duration `json:"max_late_ns"`
	// Outage counts the records that fell due while no scheduler was running. The percentiles leave them out.
	Outage     int           `json:"due_during_outage"`
	OutageLate time.Duration `json:"outage_max_late_ns"`
	// Cancelled and Replaced count the records that did not arrive because they were cancelled or replaced. Unwanted
	// counts those that arrived although they were cancelled or replaced before their due time.
	Cancelled int `json:"cancelled"`
	Replaced  int `json:"replaced"`
	Unwanted  int `json:"cancelled_but_delivered"`
	// ExactlyOnce is set if the demo ran with exactly-once delivery.
	ExactlyOnce bool `json:"exactly_once,omitempty"`
}

// Kept reports whether the delivery guarantees held: no record was lost, early, repeated, or delivered after a timely
// cancel.
func (r Result) Kept() bool {
	return r.Sent > 0 && r.Lost == 0 && r.Early == 0 && r.Unwanted == 0 && r.Duplicates == 0
}

func (t *tally) result(down []span) Result {
	r := Result{Sent: len(t.due), Delivered: len(t.first), Early: t.early, Duplicates: t.copies}
	r.Lost = t.missing()
	for id, e := range t.ended {
		switch _, arrived := t.first[id]; {
		case !arrived && e.replaced:
			r.Replaced++
		case !arrived:
			r.Cancelled++
		case e.at.Before(t.due[id]):
			r.Unwanted++
		}
	}
	var late []time.Duration
	for id, a := range t.first {
		d := a.arrived.Sub(t.due[id])
		if duringOutage(t.due[id], down) {
			r.Outage++
			r.OutageLate = max(r.OutageLate, d)
			continue
		}
		late = append(late, d)
	}
	if len(late) > 0 {
		slices.Sort(late)
		r.P50 = late[len(late)/2]
		r.P99 = late[len(late)*99/100]
		r.Max = late[len(late)-1]
	}
	return r
}
