package offset

import (
	"iter"
	"math"
)

// A deferred record is one that the current rules refuse, and that stays pending until it is due. Only exact progress allows that:
// a due-time cutoff counts every refused record as complete.

// MayDefer reports whether an unread record may be deferred: it, or a record that it has replaced, was accepted before the rules
// changed. For an accepted copy, first is the offset of the producer's record. Otherwise it is offset.
func (t *Tracker) MayDefer(offset, first int64) bool {
	if t.Ordered() {
		return false
	}
	mayBePending := !t.exact.listsAsDone(offset) || t.exact.reopensDeferred()
	return first < t.exact.changedAt && mayBePending
}

// firstRefusal is the first pending record that the rules refuse at once. The commit does not say which later ones they refuse.
type firstRefusal struct {
	exists bool
	offset int64
}

// MarkRefused marks a pending record that waits for the DLQ, so that a change of the rules does not defer it. Its delay may exceed
// the retention.
func (t *Tracker) MarkRefused(offset int64) {
	if t.pending.has(offset) {
		t.refused.insert(offset)
	}
}

func (s *state) firstRefusal(batch []span) firstRefusal {
	for run := range s.refused.runs(s.low, s.next) {
		for at := run.from; at < run.to; at++ {
			if !contains(batch, at) {
				return firstRefusal{exists: true, offset: at}
			}
		}
	}
	if x := s.exact; x.restoring() && x.refusal.exists {
		return firstRefusal{exists: true, offset: max(x.refusal.offset, s.next)}
	}
	return firstRefusal{}
}

// acceptedEnd returns the offset below which the set's rules accepted or deferred every pending record.
func (x *exactSet) acceptedEnd() int64 {
	if x.refusal.exists {
		return min(x.refusal.offset, x.end)
	}
	return x.end
}

// impliedChange returns changedAt for a commit that does not store it. Release 0.6.0 only raises unpredictedEnd at a change.
func (x *exactSet) impliedChange(watermark int64) int64 {
	switch {
	case x.unpredictedEnd <= watermark:
		return 0
	case x.reopened:
		return x.end
	}
	return min(x.unpredictedEnd, x.end)
}

// reopensDeferred reports whether a truncation may have removed the copy of a deferred record. Only its due time makes the
// original pending again. That can repeat another record's dead letter, which is better than a loss.
func (x *exact) reopensDeferred() bool {
	truncated := x.reopened && x.doneUntil != math.MaxInt64
	return truncated && x.defers
}

func (x *exact) mayHaveDeferred(low int64) bool {
	unreadUnderNewRules := x.restoring() && x.unpredictedEnd > low
	return x.deferred.len() > 0 || unreadUnderNewRules || x.reopensDeferred()
}

// MarkDeferred marks the pending record that was just given to Read. MayDefer must have allowed it.
func (t *Tracker) MarkDeferred(offset int64) {
	x := t.exact
	x.deferred.insert(offset)
	x.markOpen(offset) // Whoever falls back on the due-time cutoff must find the record among its exceptions.
	x.markUnpredicted(offset)
}

// IsDeferred reports whether a pending record was passed to MarkDeferred.
func (t *Tracker) IsDeferred(offset int64) bool {
	return t.Deferred() > 0 && t.exact.deferred.has(offset)
}

// Deferred counts the pending records that were passed to MarkDeferred.
func (t *Tracker) Deferred() int {
	if t.exact == nil {
		return 0
	}
	return t.exact.deferred.len()
}

// RulesMayHaveChanged reports whether an earlier owner may have read an offset under other settings. Only exact progress tells.
// It is no proof, because other events leave the same mark. MayDefer decides.
func (t *Tracker) RulesMayHaveChanged(offset int64) bool {
	if t.exact == nil {
		return false
	}
	return offset < t.exact.unpredictedEnd || t.exact.reopensDeferred()
}

// Unread yields the ranges [from, to) of unread offsets below end that no exact commit lists as complete.
func (t *Tracker) Unread(end int64) iter.Seq2[int64, int64] {
	return func(yield func(from, to int64) bool) {
		position := t.position()
		for run := range t.knownPending().runs(t.next, min(position, end)) {
			if !yield(run.from, run.to) {
				return
			}
		}
		if position < end {
			yield(position, end)
		}
	}
}
