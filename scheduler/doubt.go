package scheduler

import (
	"math"

	"delay-scheduler/bucket"
	"delay-scheduler/delay"
)

const noDoubt = math.MaxInt64

// doubt has the lowest offsets of the copies that were accepted although their originals are unknown. If this process was replaced,
// its successor may have rejected them. A commit sent after the read proves that there was no successor.
type doubt struct {
	uncommitted int64 // of the copies read since the last commit was sent
	committing  int64 // of those read before, until a commit is accepted
}

func (d *doubt) add(offset int64) { d.uncommitted = min(d.uncommitted, offset) }

func (d *doubt) lowest() int64 { return min(d.uncommitted, d.committing) }

// cut ends a batch before the first copy that waits for a commit. Every later copy waits too, because it may replace one in doubt.
func (d *doubt) cut(batch []bucket.Entry) []bucket.Entry {
	lowest := d.lowest()
	if lowest == noDoubt {
		return batch
	}
	for i := range batch {
		if batch[i].Offset >= lowest && isCopy(batch[i].Message) {
			return batch[:i]
		}
	}
	return batch
}

func (d *doubt) commitSent() {
	d.committing = d.lowest()
	d.uncommitted = noDoubt
}

func (d *doubt) commitAccepted() { d.committing = noDoubt }

func isCopy(m delay.Message) bool {
	rec := m.Record()
	return delay.EffectOf(&rec).Copy
}
