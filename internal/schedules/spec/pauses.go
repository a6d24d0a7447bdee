package spec

import (
	"maps"
	"time"

	"delay-scheduler/delay"
)

// PauseEndShown is how long the end of an operator's pause by a producer is reported.
const PauseEndShown = 24 * time.Hour

// Pauses finds the schedules of one partition that an operator paused, and that a producer then wrote without the pause. The
// records of the commands, the API and the console have a delay-change header, and a producer's have none.
type Pauses struct {
	byOperator map[string]bool
	ended      map[string]int64 // when each pause was ended
}

// Apply takes the next record, and reports whether it ends such a pause. timing is nil if the schedule is deleted or refused.
func (p *Pauses) Apply(rec *delay.Record, timing *Timing) (ends bool) {
	if p.ended == nil {
		p.byOperator = map[string]bool{}
		p.ended = map[string]int64{}
	}
	name := string(rec.Key)
	fromOperator := delay.Find(rec.Headers, delay.HeaderDelayChange) != nil
	if timing != nil && timing.paused {
		delete(p.ended, name)
		if fromOperator {
			p.byOperator[name] = true
		}
		return false
	}
	wasPaused := p.byOperator[name]
	delete(p.byOperator, name)
	if timing == nil || fromOperator {
		delete(p.ended, name)
		return false
	}
	if wasPaused {
		p.ended[name] = rec.Timestamp
	}
	return wasPaused
}

// Ended returns, by name, when the pauses of the last PauseEndShown were ended. The caller must not change or keep the map.
func (p *Pauses) Ended(now int64) map[string]int64 {
	maps.DeleteFunc(p.ended, func(_ string, at int64) bool { return now-at >= PauseEndShown.Milliseconds() })
	return p.ended
}
