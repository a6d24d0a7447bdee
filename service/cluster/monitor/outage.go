package monitor

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"delay-scheduler/internal/base/boottime"
	"delay-scheduler/internal/base/wall"
	"delay-scheduler/internal/kafkaio"
	"delay-scheduler/retry"
	"delay-scheduler/scheduler"
)

// Outage describes a target whose circuit breaker is open, or has just closed and is still raising the sending rate (slow start).
type Outage struct {
	Target  string     `json:"target"`
	Out     bool       `json:"out"`             // the breaker is open; false during slow start
	Since   *time.Time `json:"since,omitempty"` // when the breaker opened
	Share   float64    `json:"share"`           // the fraction of recent retries that failed again
	Waiting int        `json:"waiting"`         // due records that the breaker delays
}

// Outages combines the state of the circuit breakers with the partitions' backlogs.
func Outages(breakers []*retry.Breaker, partitions []scheduler.PartitionStatus, now time.Time) []Outage {
	waiting := map[string]int{}
	for i := range partitions {
		for target, n := range partitions[i].KeptBack {
			waiting[target] += n
		}
	}
	var all []Outage
	boot := boottime.Now()
	for _, g := range breakers {
		for _, o := range g.Outages(boot) {
			since := now.Add(o.Since - boot).Truncate(time.Millisecond)
			all = append(all, Outage{Target: o.Target, Out: true, Since: &since, Share: o.Share, Waiting: waiting[o.Target]})
			delete(waiting, o.Target) // Count once if several sources share the target.
		}
	}
	for target, n := range waiting {
		all = append(all, Outage{Target: target, Waiting: n})
	}
	slices.SortFunc(all, func(a, b Outage) int { return cmp.Compare(a.Target, b.Target) })
	return all
}

func outageTroubles(breakers []*retry.Breaker, s Scheduler) (out []kafkaio.Trouble) {
	boot := boottime.Now()
	if !slices.ContainsFunc(breakers, func(g *retry.Breaker) bool { return len(g.Outages(boot)) > 0 }) {
		return nil
	}
	for _, o := range Outages(breakers, s.Partitions(), wall.Now()) {
		if o.Out {
			out = append(out, kafkaio.Trouble{Reason: reasonOutage, Subject: o.Target, Detail: fmt.Sprintf(
				"%.0f %% of the retries fail again: %d records wait, and periodic probes do not count as attempts (retry.outage)", 100*o.Share, o.Waiting)})
		}
	}
	return out
}
