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

// LeavesOut reports whether the caller can leave a pending record out of its index, because this tracker will never send it.
// That applies only to a temporary tracker (see ForMerging), and to records after the latest one that has fallen due.
func (t *Tracker) LeavesOut(offset, due int64) bool {
	return t.restored.merging && t.prediction.lastDue.less(Key{Due: due, Offset: offset})
}

// Described returns how many more offsets should be read after a restart before sending begins, to keep commits short. It counts
// the unread part of the restored range whose records are done up to the latest due time. Sending earlier would split that range
// in two in the next commits: one part that was read, and one that was not.
func (t *Tracker) Described() int64 {
	end := t.next
	for i := range t.restored.unread {
		if seg := &t.restored.unread[i]; seg.from <= t.next && !seg.greatest().less(t.restored.latest) {
			end = max(end, min(seg.to, t.prediction.completedEnd))
		}
	}
	return end - t.next
}
