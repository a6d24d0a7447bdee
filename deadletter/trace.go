package deadletter

import (
	"context"
	"time"

	"delay-scheduler/delay"
)

// MaxRun is the most records in a Run.
const MaxRun = 1024

// Run is a range of consecutive offsets that a replay wrote.
type Run struct {
	First   delay.Position
	Sources []int64 // the offset of the dead letter behind each record
	At      time.Time
}

// Tracer is a Roll that remembers where a replay wrote. It can then recognise a record that
// fails again in a consumer that copies no headers.
type Tracer interface {
	// Wrote records runs replayed from one partition. It is idempotent.
	Wrote(ctx context.Context, id string, log Log, runs []Run) error
}

// track asks the outlet for the position of each record (see Outlet.Send).
func (b *replayBatch) track() []delay.Position {
	positions := make([]delay.Position, len(b.records))
	for i := range b.records {
		b.records[i].Tag = &positions[i]
	}
	return positions
}

// runs groups the positions that the outlet reported.
func (b *replayBatch) runs(positions []delay.Position, at time.Time) []Run {
	var runs []Run
	ends := map[delay.Position]int{} // the run that a position would continue
	for i, pos := range positions {
		if pos.IsZero() {
			continue
		}
		n, ok := ends[pos]
		delete(ends, pos)
		if !ok || len(runs[n].Sources) == MaxRun {
			n, runs = len(runs), append(runs, Run{First: pos, At: at})
		}
		runs[n].Sources = append(runs[n].Sources, b.offsets[i])
		pos.Offset++
		ends[pos] = n
	}
	return runs
}
