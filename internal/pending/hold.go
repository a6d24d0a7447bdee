package pending

import (
	"time"

	"delay-scheduler/offset"
)

// HoldsAnyDue reports whether every record in the hold's offset range waits for an operator, whatever its due time. A
// scheduler starts such a hold when its records in the progress topic are lost, and marks it by setting h.Due years ahead.
func HoldsAnyDue(h *offset.Hold, now time.Time) bool { return h.Due > now.AddDate(1, 0, 0).UnixMilli() }
