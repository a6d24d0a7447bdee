package admin

import (
	"fmt"
	"time"

	"delay-scheduler/delay"
	"delay-scheduler/internal/base/human"
	"delay-scheduler/retry"
	"delay-scheduler/scheduler"
)

// jitterRange returns a note with the shortest and the longest wait of a retry, or "" if its due time is known. Jitter is derived
// from an offset, so it is unknown for a record that is not written yet and names no original offset.
func jitterRange(source scheduler.Source, rec *delay.Record, req *delay.Request, found delay.Findings) string {
	policy, _ := source.Policy.(*retry.Policy)
	if policy == nil || policy.Jitter == 0 {
		return ""
	}
	bypassesPolicy := source.Rules.HasDelay || found.Absolute || hasHeader(rec, delay.HeaderDelayMS)
	hasOffset := rec.Offset >= 0 || hasHeader(rec, delay.HeaderOriginalOffset) || hasHeader(rec, delay.HeaderInitialOffset)
	if bypassesPolicy || hasOffset {
		return ""
	}
	plain := *policy
	plain.Jitter = 0
	shortest, _ := plain.Next(req.Attempt-req.Excused, 0, req.Base, req.FirstFailure) // The policy has allowed this attempt.
	longest := shortest + time.Duration(float64(shortest)*policy.Jitter)
	return fmt.Sprintf("with retry jitter, it waits between %s and %s: the exact time depends on its partition and offset, which are not known yet",
		human.Duration(shortest), human.Duration(longest))
}
