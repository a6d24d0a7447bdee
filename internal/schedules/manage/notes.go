package manage

import (
	"maps"
	"slices"

	"delay-scheduler/internal/base/safejson"
	"delay-scheduler/internal/figures"
)

// warnOfEndedPauses names the schedules whose pause a producer has ended lately.
func (s *Service) warnOfEndedPauses(t *topic, now int64) {
	count := 0
	for _, p := range t.partitions {
		ended := p.pauses.Ended(now)
		for _, name := range slices.Sorted(maps.Keys(ended)) {
			count++
			if count <= maxProblems {
				t.warnf("a producer ended the pause of the schedule %s by writing it again, on %s",
					s.printed(p.versions[name]), safejson.Time(ended[name]).UTC().Format(runLayout))
			}
		}
	}
	if count > maxProblems {
		t.warnf("%d more pauses that a producer ended are not listed", count-maxProblems)
	}
}

// nearLimit returns the partitions that will soon refuse new schedules.
func (t *topic) nearLimit(now int64) (near []figures.Schedules) {
	for i, p := range t.partitions {
		use := figures.Schedules{Topic: t.name, Partition: int32(i)}
		use.CountPercent, use.BytesPercent = p.quota.PercentUsed()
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
