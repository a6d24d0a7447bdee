package delay

import "encoding/hex"

// headerScheduleTime is a run's scheduled time.
const headerScheduleTime = "schedule-time"

// DeliveryID returns the id on which a consumer can deduplicate what the scheduler repeats after a crash, or "" if the scheduler
// did not deliver the record. It is the delay-id, except for a run of a schedule. A repeated run has another delay-id, so its id
// is run/TIME/KEY, from the header schedule-time and the key in hexadecimal.
func DeliveryID(rec *Record) string {
	if at := Find(rec.Headers, headerScheduleTime); len(at) > 0 && len(rec.Key) > 0 {
		return "run/" + string(at) + "/" + hex.EncodeToString(rec.Key)
	}
	return string(Find(rec.Headers, HeaderDelayID))
}
