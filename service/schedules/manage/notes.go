package manage

import "delay-scheduler/internal/figures"

// nearLimit returns the partitions that will soon refuse new schedules.
func (t *topic) nearLimit(now int64) (near []figures.Schedules) {
	for i, p := range t.partitions {
		use := figures.Schedules{Topic: t.name, Partition: int32(i)}
		use.CountPercent, use.BytesPercent = p.ledger.Quota.PercentUsed()
		if !use.NearLimit() {
			continue
		}
		for _, v := range p.versions {
			if v.hasEnded(now) {
				use.Ended++
			}
		}
		near = append(near, use)
	}
	return near
}
