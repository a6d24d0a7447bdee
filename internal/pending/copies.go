package pending

import (
	"context"
	"math"

	"delay-scheduler/delay"
	"delay-scheduler/internal/cluster/sourcelog"
	"delay-scheduler/offset"
)

// maxUnjudged is the most record copies that are tracked while no commit says whether they replaced their originals. Further
// copies are assumed to have done so. There are usually few, because a scheduler writes one batch of copies at a time.
const maxUnjudged = 1 << 18

// verdict says whether a copy of a pending record has replaced its original. The scheduler appends such a copy before
// retention deletes the original (carry). A reschedule appends a copy with a new due time.
type verdict uint8

const (
	noCopy verdict = iota
	accepted
	rejected  // the original was no longer pending, so the scheduler never sends the copy
	misplaced // the copy names another topic or partition, as after mirroring, so its original's offset means nothing here
	undecided // the copy was appended after this scan read the partition's end offset
)

// effect says which earlier records a record cancels or replaces. For a copy, it also says whether the copy replaced its original.
type effect struct {
	sourcelog.Effect

	verdict     verdict
	rescheduled bool // the record is a copy with another due time than the producer's
}

// unjudgedCopy is a copy of a pending record that the commit neither accepts nor rejects. judgeCopies reads the log to
// decide whether the copy replaces its original.
type unjudgedCopy struct {
	of       int64
	rejected bool
}

// effectOf returns which earlier records rec cancels or replaces. Until judgeCopies has run, a copy of a pending record is
// assumed to replace its original, unless the commit says that the scheduler rejected the copy.
func (p *Partition) effectOf(rec *delay.Record) effect {
	e := effect{Effect: p.reader.EffectOf(rec)}
	e.rescheduled = e.Copy && delay.IsRescheduled(rec)
	switch at := rec.Offset; {
	case !e.Copy:
	case e.Misplaced:
		e.verdict = misplaced
	case at >= p.end:
		e.verdict = undecided
	case p.unjudged[at].rejected, p.verdicts.Verdict(at, e.Of) == offset.CopyRejected:
		e.verdict = rejected
	default:
		e.verdict = accepted
	}
	return e
}

// newVerdicts restores an offset.Tracker from the commit, as a restarted scheduler would. The Tracker says
// which copies of pending records have replaced their originals.
func (p *Partition) newVerdicts() *offset.Tracker {
	start := p.from
	if p.set != nil { // Start at the committed offset even if Kafka has deleted it: a deleted record may still have a pending copy.
		start = p.set.Offset
	}
	t := p.rebuild(p.set).Restart(start)
	t.ObserveLog(p.bounds.Start, p.bounds.End)
	return t
}

func (p *Partition) isUnjudged(at int64, e effect) bool {
	return e.verdict == accepted && at >= p.from && p.verdicts.Verdict(at, e.Of) != offset.CopyAccepted
}

// judgeCopies decides which copies of pending records replace their originals, as a restarted scheduler would. It handles
// only the copies that the scheduler had not read at its last commit.
func (p *Partition) judgeCopies(ctx context.Context, log Log) error {
	unjudged, predecessors, names := map[int64]unjudgedCopy{}, map[int64]bool{}, map[sourcelog.Name]bool{}
	_, err := p.read(ctx, log, max(p.from, p.judged), p.end, func(records []delay.Record, _ int64) bool {
		for i := range records {
			if e := p.effectOf(&records[i]); p.isUnjudged(records[i].Offset, e) && len(unjudged) < maxUnjudged {
				unjudged[records[i].Offset], predecessors[e.Of] = unjudgedCopy{of: e.Of}, true
				if e.Name != nil {
					names[e.Scoped.Unscoped()] = true
				}
			}
		}
		return len(unjudged) < maxUnjudged
	})
	if err != nil {
		return err
	}
	p.unjudged = unjudged
	w, j, tracker := newMatchSet(p), newClassifier(p), p.newVerdicts()
	_, err = p.read(ctx, log, p.from, p.end, func(records []delay.Record, _ int64) bool {
		for i := range records {
			rec := &records[i]
			eff := p.effectOf(rec)
			if _, found := unjudged[rec.Offset]; found && !w.accepts(tracker, rec.Offset, eff) {
				unjudged[rec.Offset], eff.verdict = unjudgedCopy{of: eff.Of, rejected: true}, rejected
			}
			if w.apply(rec, eff); predecessors[rec.Offset] || eff.Name != nil && names[eff.Scoped.Unscoped()] {
				e, target := j.entry(rec, eff)
				w.hasCapacity(math.MaxInt) // Called only for its side effect, which frees the cancelled and replaced entries.
				w.add(e, target, eff)
			}
		}
		return true
	})
	return err
}

// accepts reports whether a scheduler would let the record copy at offset at replace its original. It applies the scheduler's
// rule, but looks up pending records in w instead of in a scheduler's index.
func (w *matchSet) accepts(t *offset.Tracker, at int64, eff effect) bool {
	var ok bool
	if before := w.find(eff.Of); before != nil && !before.is(notPending) {
		// The original is still pending. The copy replaces it, unless the hold forbids that or the copy lies in a skip range,
		// which a restarted scheduler does not read.
		ok = w.p.hold.Passes(before.is(held), at, eff.Held) && t.SkipTo(at) == at
	} else if t.Verdict(at, eff.Of) == offset.OriginalUnknown {
		ok = true
		for holder := range w.names.Holders(eff.Scoped) {
			ok = ok && (w.find(holder) == nil || w.find(holder).is(notPending))
		}
	}
	if ok {
		t.AcceptCopy(at, eff.Of)
	}
	return ok
}

// fate returns whether a record waits for an operator's decision, or was released or dropped by "scheduler offsets accept".
// A record copy that was mirrored from another cluster may count as waiting before the scheduler has read it and put it on hold.
func (p *Partition) fate(at, due int64, refused bool, e effect) offset.Fate {
	switch h := p.hold; {
	case e.verdict != misplaced && e.Held:
		if refused {
			due = e.Origin.Timestamp
		}
		return h.FateOfHeldCopy(due)
	case e.verdict != misplaced:
		return h.Fate(at, due)
	case at >= p.from && (h == nil || !h.Decided && at >= h.Below):
		return offset.Kept
	}
	return p.hold.FateOfCopy(at, due)
}

// trail finds the latest copy of each record that the caller requested by offset. It recognises a record's copies by their
// common delay-id. Following each copy's link to the previous one would not work: Kafka may have deleted some copies, and no
// commit says which copies below the committed offset replaced their originals.
type trail struct {
	latest  map[int64]int64              // the latest copy's offset, by requested offset; absent if there is no copy
	waiting map[sourcelog.Origin][]int64 // the offsets that the caller asked for, by their record's identity (from delay-id)
	deleted map[int64]bool               // requested offsets that Kafka has deleted, and for which no copy was seen yet
}

func newTrail(p *Partition, offsets []int64) *trail {
	t := &trail{latest: map[int64]int64{}, waiting: map[sourcelog.Origin][]int64{}, deleted: map[int64]bool{}}
	for _, at := range offsets {
		if at < p.bounds.Start && p.carries {
			t.deleted[at] = true
		}
	}
	return t
}

// resolve returns the offset of the latest copy of the record at the given offset, or that same offset if there is no copy.
func (t *trail) resolve(at int64) int64 {
	if latest, carried := t.latest[at]; carried {
		return latest
	}
	return at
}

// follow reports whether rec is the newest copy so far of a record that the caller asked for by offset. The parameter requested
// says whether the caller asked for rec itself. Call follow for every record, after matchSet.apply.
func (t *trail) follow(w *matchSet, rec *delay.Record, eff effect, requested bool) (continues bool) {
	if eff.verdict == accepted {
		for _, at := range [...]int64{eff.Origin.Offset, eff.Of} {
			if t.deleted[at] {
				delete(t.deleted, at)
				t.waiting[eff.Origin] = append(t.waiting[eff.Origin], at)
			}
		}
		for _, at := range t.waiting[eff.Origin] {
			before := t.resolve(at)
			if by, isEnded := w.endings[before]; !isEnded || by.carried {
				w.end(before, ending{offset: rec.Offset, carried: true})
				t.latest[at], continues = rec.Offset, true
			}
		}
	}
	if requested {
		t.waiting[eff.Origin] = append(t.waiting[eff.Origin], rec.Offset)
	}
	return continues
}
