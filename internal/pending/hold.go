package pending

import (
	"time"

	"delay-scheduler/offset"
)

// HoldsAnyDue reports whether every record in h's offset range waits for an operator's decision, whatever its due time. That
// happens when a scheduler's records in the progress topic are lost. The scheduler marks this case by setting h.Due years ahead.
func HoldsAnyDue(h *offset.Hold, now time.Time) bool { return h.Due > now.AddDate(1, 0, 0).UnixMilli() }
