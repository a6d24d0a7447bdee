package app

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"delay-scheduler/kafka"
	"delay-scheduler/scheduler"
)

// troubleOutage is that most retries to a target fail again (retry.outage).
const troubleOutage = "outage"

// Outage is a target whose retries are kept back, because most of them fail again, or
// leave slowly because they did.
type Outage struct {
	Target string `json:"target"`
	// Out says that the target is out; if not, what has waited for it is leaving.
	Out     bool       `json:"out"`
	Since   *time.Time `json:"since,omitempty"` // that it is out
	Share   float64    `json:"share"`           // of the retries of late, those that failed again
	Waiting int        `json:"waiting"`         // records that are due and kept back
}

// outages joins what the guards know of the targets with what the partitions keep back.
func (p *parts) outages(partitions []scheduler.PartitionStatus, now time.Time) []Outage {
	waiting := map[string]int{}
	for i := range partitions {
		for target, n := range partitions[i].KeptBack {
			waiting[target] += n
		}
	}
	var all []Outage
	boot := kafka.BootTime()
	for _, g := range p.guards {
		for _, o := range g.Outages(boot) {
			since := now.Add(o.Since - boot).Truncate(time.Millisecond)
			all = append(all, Outage{Target: o.Target, Out: true, Since: &since, Share: o.Share, Waiting: waiting[o.Target]})
			delete(waiting, o.Target) // Another source may keep some back for it, too: they are told once.
		}
	}
	for target, n := range waiting {
		all = append(all, Outage{Target: target, Waiting: n})
	}
	slices.SortFunc(all, func(a, b Outage) int { return cmp.Compare(a.Target, b.Target) })
	return all
}

func (p *parts) outageTroubles() (out []Trouble) {
	if len(p.guards) == 0 {
		return nil
	}
	for _, o := range p.outages(p.scheduler.Partitions(), time.Now()) {
		if o.Out {
			out = append(out, Trouble{troubleOutage, o.Target, fmt.Sprintf(
				"%.0f %% of the retries fail again: %d records wait, and periodic probes do not count as attempts (retry.outage)", 100*o.Share, o.Waiting)})
		}
	}
	return out
}
