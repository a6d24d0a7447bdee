package scheduler

import "math"

const noDoubt = math.MaxInt64

// doubt has the earliest due times, in epoch ms, of the copies that were accepted although their originals are unknown. If this
// process was replaced, its successor may have rejected them. A commit sent after the read proves that there was no successor.
type doubt struct {
	uncommitted int64 // of the copies read since the last commit was sent
	committing  int64 // of those read before, until a commit is accepted
}

// due returns the time from which sending waits for a commit.
func (d *doubt) due() int64 { return min(d.uncommitted, d.committing) }

func (d *doubt) add(due int64) { d.uncommitted = min(d.uncommitted, due) }

// reschedule notes a due time that a copy in doubt may have been given.
func (d *doubt) reschedule(due int64) {
	if d.uncommitted != noDoubt {
		d.add(due)
	} else {
		d.committing = min(d.committing, due)
	}
}

func (d *doubt) commitSent() {
	d.committing = d.due()
	d.uncommitted = noDoubt
}

func (d *doubt) commitAccepted() { d.committing = noDoubt }
