package deadletter

import (
	"time"

	"delay-scheduler/delay"
)

// arrivalFloor is the highest record timestamp seen so far in a dead-letter partition, in epoch ms. A later record with an older
// timestamp is assumed to have been appended at this time. Such records occur because frameworks such as Spring give a dead
// letter the CreateTime of the record that failed.
type arrivalFloor int64

// raise estimates when records were appended to their partition. If a record's CreateTime timestamp is lower than that of an
// earlier record, raise overwrites it with the highest timestamp seen so far.
func (f *arrivalFloor) raise(records []delay.Record, now time.Time) {
	future := now.Add(scanMargin).UnixMilli()
	for i := range records {
		switch rec := &records[i]; {
		case rec.Timestamp > future: // One timestamp from a wrong clock must not move all later ones into the future.
		case rec.Timestamp >= int64(*f):
			*f = arrivalFloor(rec.Timestamp)
		case !rec.AppendTime:
			rec.Timestamp = int64(*f)
		}
	}
}

// Arrival says when a dead letter reached its topic: the broker's append time if known, or else the time when it was read.
type Arrival struct {
	// At is when the incident's retention period starts. If At is zero, it starts at Incident.Died.
	At time.Time
	// Redate tells the store to replace the dead-letter time (Incident.Died) with At. It is set if Died came only from the
	// producer's record timestamp and differs from At by more than a minute. The store ignores Redate for records that were
	// already in the topic before ingestion began.
	Redate bool
}

func arrivalOf(rec *delay.Record, died, now time.Time) Arrival {
	if rec.AppendTime {
		return Arrival{At: timeOf(rec.Timestamp)}
	}
	far := now.Sub(died).Abs() > scanMargin
	return Arrival{At: timeOf(now.UnixMilli()), Redate: far && !delay.Dated(rec)}
}
