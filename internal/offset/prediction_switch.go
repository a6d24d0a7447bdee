package offset

// A tracker is in one of three modes:
//
//	predicting   prediction.enabled, and Tracker.exact is nil
//	exact        only Tracker.exact
//	converting   both: it commits exact offsets while it reads every record again to learn the due times
//
// A new tracker is predicting. UseExact makes it exact, and so does restoring it from exact offsets. The way back is a
// new tracker, restored from ForPrediction: it is converting until UsePrediction.

// Ordered reports whether the caller must pass all records to Due in due order. It must while the tracker describes completed
// records by due time, and need not once the tracker keeps only exact offsets.
func (t *Tracker) Ordered() bool { return t.prediction.enabled }

// UseExact switches from describing completed records by due time to listing their exact offsets. Tracker.Journal must return a
// journal before the call.
func (t *Tracker) UseExact() {
	if t.exact == nil {
		t.exact = exactFrom(&t.prediction, &t.window)
		t.exact.markUnpredicted(t.readings.ambiguous.end - 1)
	}
	t.restored.original = nil
	t.prediction.disable()
}

// CanPredict reports whether the tracker can switch to describing completed records by due time, with UsePrediction. If it
// cannot, create a new tracker and restore it from ForPrediction.
func (t *Tracker) CanPredict() bool { return t.prediction.enabled && !t.exact.restoring() }

// UsePrediction switches from exact lists of completed offsets to describing them by due time. It drops the Journal.
func (t *Tracker) UsePrediction() {
	t.exact = nil
	t.journal = nil
}

// ForPrediction returns a set from which to restore a new tracker that describes completed records by due time, not by offset.
// The new tracker reads every record again, to learn the due times. It treats all due times up to now as reached, because changed
// settings may have moved a delivered record's due time later.
func (t *Tracker) ForPrediction(now int64) *Set {
	s := t.Snapshot()
	if s.exact != nil {
		s.exact.predict = true
		s.exact.lastDue = later(s.exact.lastDue, Key{Due: now, Offset: maxOffset})
	}
	return s
}

// resumeAfter sets up the prediction of a tracker that is restored from exact offsets. It is enabled only for a set from
// ForPrediction.
func (p *prediction) resumeAfter(from *exactSet) {
	p.enabled = from.predict
	p.completedEnd = from.end
}

func exactFrom(p *prediction, w *window) *exact {
	x := &exact{}
	for _, l := range p.open.lanes {
		for _, at := range l.keys.appendOffsets(nil, p.lastDue) {
			if w.pending.has(at) {
				x.open.insert(at)
			}
		}
	}
	for _, at := range p.early.offsets(nil, w.low) {
		x.markUnpredicted(at)
	}
	return x
}
