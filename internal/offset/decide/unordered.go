package decide

import (
	"delay-scheduler/delay"
	"delay-scheduler/internal/offset"
	"delay-scheduler/internal/offset/evidence"
)

// Parsed says under which settings a record was parsed.
type Parsed struct {
	Fingerprint uint64
	Reread      bool // the former reading of the record differs; see offset.Former
}

// ContinuedBy returns a group that may have completed a record which our commit counts as pending, or "".
func ContinuedBy(u *evidence.Unordered, r Record, p Parsed) (group string) {
	if done, _ := r.doneIn(u.Own, p); done {
		return ""
	}
	for _, other := range u.Others {
		if done, unsure := r.doneIn(other.Set, p); done || unsure {
			return other.Group
		}
	}
	return ""
}

func (r Record) doneIn(commit *offset.Set, p Parsed) (done, unsure bool) {
	target := r.Request.Target
	due, refused := delay.HeldBy(r.Record, r.Request, r.Refusal, false)
	lane := offset.LaneOf(target)
	if r.wasHeld(commit.Hold, due) {
		lane = offset.HeldLane
	} else if refused {
		due = offset.Refused
	}
	at := offset.Placement{MayTake: func(id uint32, part offset.Part) bool { return delay.Part(part).MayTake(id, target, r.Record) }}
	fromRules := r.Request.FromRules || r.refusedByRules()
	return commit.IsDone(offset.Key{Due: due, Offset: r.Offset}, lane, at, p.Fingerprint, fromRules, p.Reread)
}

// wasHeld reports whether a hold, decided or not, covers the record. h may be nil.
func (r Record) wasHeld(h *offset.Hold, heldBy int64) bool {
	if !r.heldAtAnyTime() {
		return h.Fate(r.Offset, heldBy) != offset.Free
	}
	return r.Copy.Own || h.FateOfCopy(r.Offset, heldBy) != offset.Free
}
