package offset

// A commit consists of segments: ranges of offsets, each with a due time up to which its records are done (its horizon). A
// restarted tracker adds a segment if it sends before it has read all restored offsets again, so repeated restarts can fill the
// commit.
//
// A temporary tracker then merges the segments. It reads past all of them, but to save memory it indexes only the records due up
// to the latest horizon. Once those records are completed, that one horizon is valid for every offset.

// ForMerging returns the completed set for a temporary tracker whose only job is to shorten the commit. Repeated restarts can
// leave a commit with many offset ranges, each with its own due-time cutoff. The temporary tracker merges them into one.
func (t *Tracker) ForMerging() *Set {
	s := t.Smallest()
	s.merging = true
	return s
}

// Merging reports whether this is a temporary tracker that only shortens the commit (see ForMerging). Records that are due after
// the restored commit's latest due time are not sent until another tracker replaces this one.
func (t *Tracker) Merging() bool { return t.restored.merging }

// LeavesOut reports whether the caller need not index a pending record, because the record will not be sent while this tracker
// is in use. That happens only with a temporary tracker (see ForMerging), for records later than the last one that fell due.
func (t *Tracker) LeavesOut(offset, due int64) bool {
	return t.restored.merging && t.prediction.lastDue.less(Key{Due: due, Offset: offset})
}

// Described returns how many more offsets to read after a restart before sending begins, so that commits stay short. They are
// the unread rest of the restored commit's offset range with the latest due-time cutoff. Sending earlier would make the next
// commits describe that range as two: the part that was read, and the rest.
func (t *Tracker) Described() int64 {
	end := t.next
	for i := range t.restored.unread {
		if seg := &t.restored.unread[i]; seg.from <= t.next && !seg.greatest().less(t.restored.latest) {
			end = max(end, min(seg.to, t.prediction.completedEnd))
		}
	}
	return end - t.next
}
