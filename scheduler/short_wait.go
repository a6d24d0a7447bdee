package scheduler

import (
	"math"
	"time"

	"delay-scheduler/bucket"
	"delay-scheduler/scheduler/internal/pendingstore"
)

const (
	// shortWaitPoll is how often waiting records look for the end of a sample or a commit.
	shortWaitPoll = 5 * time.Millisecond
	// leftToSend is the time before its deadline, in ms, from which a record waits no more. The loop may wake late.
	leftToSend = 50
)

// shortWait lets due records wait for the search of their target, its sample or a commit. Those prevent only a repeat or a wrong
// partition, so a record waits for at most half of the time that it has left.
type shortWait struct {
	*scope

	began  instant       // some lane has waited in every turn since then
	wakeAt time.Duration // never: no lane waits
}

// beginTurn must precede a turn's calls of cut.
func (w *shortWait) beginTurn(now instant) {
	if w.wakeAt == never {
		w.began = now
	}
	w.wakeAt = never
}

// cut returns the start of a lane's batch that cannot wait. The rest is offered again by the boot time until.
func (w *shortWait) cut(store *pendingstore.Store, l *pendingstore.Lane, batch []bucket.Entry, until time.Duration, now instant) []bucket.Entry {
	n, endsAt := w.urgent(store, l, batch, now.ms)
	if endsAt != math.MaxInt64 {
		until = min(until, now.boot+time.Duration(min(endsAt-now.ms, maxSleep.Milliseconds()))*time.Millisecond)
	}
	w.wakeAt = min(w.wakeAt, until)
	if n == 0 && now.boot-w.began.boot >= barrierSlow {
		l.Sent(0, now.boot) // Other lanes get its memory.
	}
	return batch[:n]
}

// urgent returns how many records must go now so that none of the lane's expires, and when the next one must, in epoch ms.
func (w *shortWait) urgent(store *pendingstore.Store, l *pendingstore.Lane, batch []bucket.Entry, now int64) (n int, next int64) {
	next = math.MaxInt64
	if !w.mayExpire(store, l) {
		return 0, next
	}
	consider := func(records int, due, deadline int64) {
		if deadline < now || deadline == math.MaxInt64 {
			return
		}
		from := max(w.began.ms, due)
		if endsAt := min(from+(deadline-from)/2, deadline-leftToSend); endsAt <= now {
			n = records
		} else {
			next = min(next, endsAt)
		}
	}
	for i := range batch {
		consider(i+1, batch[i].Due, w.deadline(batch[i]))
	}
	if !store.HasDueBehind(l, len(batch)) {
		return n, next
	}
	// The records behind the batch are due no earlier, so only their headers can give them an earlier deadline.
	last := batch[len(batch)-1]
	if w.deadline(last) < now {
		return len(batch), next
	}
	consider(len(batch), last.Due, l.NextExpiry(last.Due, now))
	return n, next
}
