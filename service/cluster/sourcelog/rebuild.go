package sourcelog

import "delay-scheduler/internal/offset"

// trackerReads is how many records a Rebuild looks up in one offset.Tracker before it starts a new one. This bounds
// memory, because an offset.Tracker remembers every record.
const trackerReads = 1 << 16

// Rebuild tells which records were already sent, dead-lettered or cancelled according to a commit. It restores an offset.Tracker
// from the commit as a restarted scheduler would, but with bounded memory. Records must be looked up in offset order.
type Rebuild struct {
	TopicID     offset.TopicID
	Fingerprint uint64      // the hash of the source's configuration
	Set         *offset.Set // the commit's completed set; may be nil
	// Extended must be set by the caller after it reads an invalid record with a header that the former reading ignores, such as
	// delay-name. That version may have treated the record differently, so the tracker is told through MarkExtended.
	Extended bool
	// Hold is a hold that a scheduler would add to the commit's at its start, or nil.
	Hold *offset.Hold

	tracker *offset.Tracker
	reads   int
}

// Restart restores a new offset.Tracker from the commit, starting at the offset from, and returns it.
func (r *Rebuild) Restart(from int64) *offset.Tracker {
	r.tracker = offset.New(offset.Options{TopicID: r.TopicID, Start: from, Fingerprint: r.Fingerprint})
	r.tracker.Restore(r.Set)
	if r.Hold != nil {
		r.tracker.WidenHold(*r.Hold)
	}
	return r.tracker
}

// Rewind allows the next lookup to be at a lower offset than the previous one.
func (r *Rebuild) Rewind() { r.tracker = nil }

// Tracker returns the tracker in which to look up the record at an offset.
func (r *Rebuild) Tracker(at int64) *offset.Tracker {
	r.reads++
	if r.tracker == nil || r.reads%trackerReads == 0 {
		r.Restart(at)
	}
	if r.Extended {
		r.tracker.MarkExtended()
	}
	return r.tracker
}
