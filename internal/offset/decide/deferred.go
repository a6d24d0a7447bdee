package decide

import (
	"delay-scheduler/delay"
	"delay-scheduler/internal/offset"
)

// MayDefer reports whether a refused record may stay pending until it is due, so that a rollback of wrong rules saves it. That is
// so if it was pending when the rules changed, and within max_delay until then. req is from scheduler.Source.JudgePending.
// If the record is a copy, it must not be a rejected one.
func MayDefer(offsets *offset.Tracker, id offset.TopicID, rec *delay.Record, req *delay.Request) bool {
	first := rec.Offset
	if delay.EffectOf(rec).Copy {
		if cp := ReadCopy(rec, id, rec.Partition); cp.Own {
			first = min(cp.First, first)
		}
	}
	return offsets.MayDefer(rec.Offset, first) && !offsets.WasTooLong(first, Delay(req))
}

// Delay returns the time in ms that max_delay limits.
func Delay(req *delay.Request) int64 { return req.Due - req.Base }
