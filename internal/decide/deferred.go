package decide

import "delay-scheduler/offset"

// MayDefer reports whether a refused record may stay pending until it is due, so that a rollback of wrong rules saves it.
// scheduler.Source.JudgePending then gives its due time. If the record is a copy, it must not be a rejected one.
func MayDefer(s Situation, r Record) bool {
	first := r.Offset
	if r.Copy != nil && r.Copy.Own {
		first = min(r.Copy.First, first)
	}
	if !r.Refusal.Reason.Deferrable() || !s.Offsets.MayDefer(r.Offset, first) {
		return false
	}
	// A commit also lists held records as pending. One that was refused all along may be in the DLQ already, and a due time in
	// the future would take it out of the hold.
	return s.Offsets.RulesMayHaveChanged(r.Offset) || Held(s, r).Fate == offset.Free
}
