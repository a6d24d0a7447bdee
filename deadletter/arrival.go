package deadletter

import (
	"time"

	"delay-scheduler/delay"
)

// arrivalFloor estimates when the records of one partition were appended. Frameworks copy the
// CreateTime of the failed record to its dead letter, but no record arrived before the one
// ahead of it. The value is the latest timestamp so far, in epoch ms.
type arrivalFloor int64

// raise lifts each CreateTime to the floor.
func (f *arrivalFloor) raise(records []delay.Record, now time.Time) {
	future := now.Add(scanMargin).UnixMilli()
	for i := range records {
		switch rec := &records[i]; {
		case rec.Timestamp > future: // A wrong clock must not date all that follows.
		case rec.Timestamp >= int64(*f):
			*f = arrivalFloor(rec.Timestamp)
		case !rec.AppendTime:
			rec.Timestamp = int64(*f)
		}
	}
}

// Arrival tells a store when a dead letter arrived: its append time, or else when it was read.
type Arrival struct {
	// At starts the retention. Zero: Incident.Died does.
	At time.Time
	// Redate asks for At to replace Incident.Died, which is only a producer's timestamp and far
	// from At. It does not apply below Page.History.
	Redate bool
}

func arrivalOf(rec *delay.Record, died, now time.Time) Arrival {
	if rec.AppendTime {
		return Arrival{At: timeOf(rec.Timestamp)}
	}
	far := now.Sub(died).Abs() > scanMargin
	return Arrival{At: timeOf(now.UnixMilli()), Redate: far && !delay.Dated(rec)}
}
