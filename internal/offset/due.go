package offset

// dueOrder says how far the partition's records have come in due order. Both forms of the completed set use it.
type dueOrder struct {
	lastDue Key // the latest record that has fallen due
	// done is the latest completed record, and is never after lastDue. A tracker that keeps only exact offsets counts
	// only the records that earlier owners completed.
	done Key
}

func (o *dueOrder) isDue(k Key) bool { return !o.lastDue.less(k) }

// advance notes that all records up to k have fallen due, and reports whether that is news.
func (o *dueOrder) advance(k Key) bool {
	if o.isDue(k) {
		return false
	}
	o.lastDue = k
	return true
}

// raiseDone notes that the record k, which is due, is completed.
func (o *dueOrder) raiseDone(k Key) { o.done = later(o.done, k) }
