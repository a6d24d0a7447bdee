package scheduler

import (
	"strconv"
	"time"

	"delay-scheduler/delay"
)

// sinceLastDue returns the time since a record's last delivery was due. Without a readable delay-due header, that is very long.
func sinceLastDue(rec *delay.Record, now int64) time.Duration {
	due, err := strconv.ParseInt(string(delay.Find(rec.Headers, delay.HeaderDelayDue)), 10, 64)
	if err != nil {
		due = 0
	}
	return time.Duration(now-min(max(due, 0), now)) * time.Millisecond
}
