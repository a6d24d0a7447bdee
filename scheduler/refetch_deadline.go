package scheduler

import (
	"time"

	"delay-scheduler/bucket"
	"delay-scheduler/internal/kafkaio"
)

// lead returns how long before a missing payload is due its prefetch starts. That leaves time for two passes.
//
// While another partition reads, it waits for up to half of that time. Overlapping passes slow each other, so the next ones
// would start earlier, find less free memory, and overlap more.
func (r *refetcher) lead() time.Duration {
	lead := minLead + 2*r.passTime
	if r.limits.unfinished.Load() > 0 {
		lead = max(lead/2, minLead)
	}
	return min(lead, maxLead)
}

// rangesDue returns the ranges to fetch for records in offset order. Their deadline is the first due time, so that the Recaller
// can trade bytes for speed.
func rangesDue(wanted []bucket.Wanted, exact map[int64]bool, recordBytes int64, wall time.Time) []kafkaio.Range {
	left := maxLead // No pass should take longer, because the records that fall due meanwhile wait for its end.
	for _, w := range wanted {
		left = min(left, time.UnixMilli(w.Due).Sub(wall))
	}
	deadline := time.Now().Add(max(left, 0))
	out := ranges(offsetsOf(wanted), exact, recordBytes)
	for i := range out {
		out[i].Deadline = deadline
	}
	return out
}
