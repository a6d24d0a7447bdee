package deadletter

import (
	"time"

	"delay-scheduler/delay"
)

// arrivalFloor is the highest record timestamp seen so far in a dead-letter partition, in epoch ms. It stands in for the append
// time of a following record whose timestamp is older. Such records exist because Spring and other frameworks give a dead
// letter the timestamp of the record that failed.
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
	// Redate tells the store to use At as the time of dead-lettering (Incident.Died). It is set if the record has no dlq-time header
	// and the two times are over a minute apart. The store ignores it for records that were in the topic before ingestion began.
	Redate bool
}

func arrivalOf(rec *delay.Record, died, now time.Time) Arrival {
	if rec.AppendTime {
		return Arrival{At: timeOf(rec.Timestamp)}
	}
	far := now.Sub(died).Abs() > scanMargin
	return Arrival{At: timeOf(now.UnixMilli()), Redate: far && !delay.Dated(rec)}
}
