package main

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"
)

const (
	// closeCall is how close to a record's due time a cancel must be written to race with the record's delivery.
	closeCall = 100 * time.Millisecond
	// One in every replacedOneIn cancellations is a replacement: a new record with the same name, which may be cancelled too.
	replacedOneIn = 3
)

// write describes one record that the checker plans to produce.
type write struct {
	number int
	first  int           // number of the first record with this name; the key and the name derive from it
	at     time.Duration // when to produce it, after the start of the run
	delay  time.Duration
	named  bool
	cancel bool
	retry  bool   // produce it to the retry topic
	reason string // the expected dead-letter reason; "": none
	target int
	behind time.Duration // how far its producer's clock is behind
	added  bool          // produce it to the source topic that the schedulers read only after a rolling restart
}

// span returns how long after the start the last record is due.
func (o options) span() time.Duration { return o.start(o.records) + o.delay }

// start returns when record n is written, counted from the start of the run. It does not apply to cancels and replacements.
func (o options) start(n int) time.Duration {
	if o.rate == 0 {
		return 0
	}
	return time.Duration(n) * time.Second / time.Duration(o.rate)
}

// plan returns the records that a run produces, in order. It depends only on the options.
func plan(o options) []write {
	delays, rnd := rand.New(rand.NewPCG(o.seed, 2)), rand.New(rand.NewPCG(o.seed, 3))
	kinds := rand.New(rand.NewPCG(o.seed, 4))
	writes := make([]write, o.records)
	for n := range writes {
		writes[n] = write{number: n, first: n, at: o.start(n), delay: upTo(delays, o.delay), named: rnd.Float64() < o.named}
		if !writes[n].named {
			writes[n].retry, writes[n].reason = o.kind(kinds)
		}
	}
	for i := 0; i < len(writes); i++ { // This also visits the replacements that the loop appends.
		victim := writes[i]
		if !victim.named || rnd.Float64() >= o.cancelled {
			continue
		}
		w := write{number: len(writes), first: victim.first, at: victim.at + cancelAfter(rnd, victim.delay), cancel: true}
		if rnd.IntN(replacedOneIn) == 0 {
			w.cancel, w.named, w.delay = false, true, upTo(rnd, min(o.delay, max(o.span()-w.at, 0)))
		}
		writes = append(writes, w)
	}
	slices.SortStableFunc(writes, func(a, b write) int { return cmp.Compare(a.at, b.at) })
	return o.vary(writes)
}

// kind picks two things at random for a record without a delay-name: whether it is a retry, and its dead-letter reason, if any.
func (o options) kind(rnd *rand.Rand) (retry bool, reason string) {
	retry = rnd.Float64() < o.retries
	switch {
	case rnd.Float64() >= o.refused:
		return retry, ""
	case retry:
		return true, exhausted
	case rnd.IntN(2) == 0:
		return false, expired
	}
	return false, targetRefused
}

// cancelAfter picks how long after a record its cancel is written. A tenth of the cancels come just before the
// due time, a twentieth just after it, and the others anywhere before it.
func cancelAfter(rnd *rand.Rand, delay time.Duration) time.Duration {
	switch rnd.IntN(20) {
	case 0, 1:
		return max(delay-upTo(rnd, closeCall), 0)
	case 2:
		return delay + upTo(rnd, closeCall)
	}
	return upTo(rnd, delay)
}

func upTo(rnd *rand.Rand, most time.Duration) time.Duration {
	return time.Duration(rnd.Int64N(most.Milliseconds()+1)) * time.Millisecond
}

// key returns the record's key. A few records get an empty key. A few get a null key, but never a named record or a cancel.
func (w write) key() []byte {
	switch {
	case w.first%97 == 13 && !w.named && !w.cancel:
		return nil
	case w.first%97 == 14:
		return []byte{}
	}
	return fmt.Appendf(nil, "key-%d", w.first%5000)
}

// name returns the record's delay-name. Two consecutive records get the same name if their keys go to different partitions, so
// that the run checks that a cancel affects only its own partition.
func (w write) name(partitions int) []byte {
	n := w.first
	other := write{first: n &^ 1, named: true}
	if javaPartition(w.key(), int32(partitions)) != javaPartition(other.key(), int32(partitions)) {
		n = other.first
	}
	return fmt.Appendf(nil, "name-%d", n)
}
