package scheduler

import (
	"time"

	"go.uber.org/zap"

	"delay-scheduler/internal/offset"
	"delay-scheduler/internal/offset/evidence"
	"delay-scheduler/scheduler/internal/pendingstore"
)

// switching is the state of a partition's change between exact and predicted progress. Times are on the boot clock.
type switching struct {
	allowed    func() (use, known bool)
	wasAllowed bool          // whether the group uses the progress topic, as last known
	leaving    bool          // commits use the progress topic, and are to stop using it
	leaveAt    time.Duration // when to try again to stop using it
	// awaitedUntil is how long a rebalance or stop waits for the first snapshot, without which commits cannot use the progress topic.
	awaitedUntil time.Duration
}

// continueAs chooses the recorder that the restored commit used.
func (g *progress) continueAs(offsets *offset.Tracker) {
	g.switching.wasAllowed = offsets.IsExact()
	if offsets.IsExact() {
		g.recorder = g.newExact()
	} else {
		g.recorder = newPredicted(g.parts)
	}
}

func (g *progress) wantsExact() bool {
	if use, known := g.switching.allowed(); known {
		g.switching.wasAllowed = use
	}
	return g.switching.wasAllowed && g.parts.committer.limit >= offset.MinProgressLimit
}

// chooseRecorder moves towards the recorder that the group wants. It reports whether the partition writes to the progress topic.
func (g *progress) chooseRecorder(store *pendingstore.Store, mayCommit bool, boot time.Duration) (writes bool) {
	offsets := store.Offsets()
	wanted := g.wantsExact()
	switch r := g.recorder.(type) {
	case *exact:
		g.switching.leaving = !wanted
		if wanted && offsets.Ordered() {
			offsets.UseExact()
		}
		if wanted || !mayCommit {
			return true
		}
		left := g.leaveExact(store, boot)
		return !left
	case *predicted:
		if wanted && g.mayEnterExact(r, offsets) {
			return true
		}
		offsets.UsePrediction()
	}
	return false
}

// mayEnterExact reports whether the partition may start using the progress topic. That needs an existing offset commit that is safe
// to overwrite. During the first write to the topic, the partition keeps its lease by sending that commit again. Only a new hold
// goes without; see delaysFirstCommit.
func (g *progress) mayEnterExact(r *predicted, offsets *offset.Tracker) bool {
	if r.rulesChanged || offsets.Merging() {
		return false
	}
	in := g.parts.intake
	decided := in.start.done() && !in.candidate.undecided
	mayWrite := g.parts.committer.hasPrevious() || offsets.Hold() != nil
	return decided && mayWrite
}

// delaysFirstCommit reports whether the commit that replaces a lost one waits for one write to the progress topic. An owner that
// starts from a predicted commit keeps predicting while its index is full, and could not list the backlog that a decision releases.
func (g *progress) delaysFirstCommit(offsets *offset.Tracker) bool {
	hasOwnCommit := g.parts.intake.start.commit == evidence.Own || g.parts.committer.accepted.exists()
	if hasOwnCommit || offsets.Hold() == nil {
		return false
	}
	return g.writer.failures == 0 && g.entersExact(offsets)
}

// entersExact reports whether the partition lacks only a commit or a write to the progress topic to start using that topic.
func (g *progress) entersExact(offsets *offset.Tracker) bool {
	r, isPredicted := g.recorder.(*predicted)
	switch {
	case !isPredicted, !g.wantsExact():
		return false
	case r.rulesChanged, offsets.Merging(), g.writer.failures >= maxCommitFailures:
		return false
	}
	return offsets.Journal() != nil
}

func (g *progress) enterExactIfWritten(offsets *offset.Tracker, j *offset.Journal) {
	if !offsets.IsExact() && j.Whole() {
		offsets.UseExact()
		g.use(g.newExact())
	}
}

// leaveExact stops using the progress topic once the commit metadata alone can describe all completed records. Under
// at-least-once delivery, it also stops if the progress topic is unusable. It reports whether it stopped.
func (g *progress) leaveExact(store *pendingstore.Store, boot time.Duration) (left bool) {
	offsets := store.Offsets()
	c := g.parts.committer
	if !offsets.CanPredict() || boot < g.switching.leaveAt {
		return false
	}
	g.switching.leaveAt = boot + c.interval
	enc, fits := store.EncodeWith(nil, c.limit)
	complete := fits && len(enc.Metadata) <= c.limit*3/4
	unusable := g.writer.failures >= maxCommitFailures || c.limit < offset.MinProgressLimit
	mayDrop := unusable && g.parts.transactions == nil
	if !complete && !mayDrop {
		return false
	}
	offsets.UsePrediction()
	r := newPredicted(g.parts)
	r.stage = catchingUp
	g.use(r)
	g.parts.log.Info("commits no longer use the progress topic", zap.Bool("complete", complete))
	return true
}

func (g *progress) use(r recorder) {
	g.recorder = r
	g.switching.leaving = false
	g.parts.committer.resume()
	g.parts.committer.markDirty()
}

// rebuildFrom also asks for a rebuild when the partition stops using the progress topic. Commits without that topic describe
// completed records by due time instead of by offset, so the records must be read again to learn their due times.
func (g *progress) rebuildFrom(offsets *offset.Tracker, boot time.Duration) snapshotFunc {
	if !g.switching.leaving || offsets.Ordered() {
		return g.recorder.rebuildFrom(offsets, boot)
	}
	g.parts.log.Info("the progress topic is no longer to be used: reading the partition again")
	return func(t *offset.Tracker) *offset.Set { return t.ForPrediction(g.parts.clock.Now().UnixMilli()) }
}
