package verdict

import "delay-scheduler/service/cluster/status"

// schedules returns the notes about schedule topics.
func schedules(v *status.View) []Problem {
	full := Problem{
		Severity: Info, Link: Link{"See the ended schedules", "schedules?state=ended"}, Title: "A schedule topic is near its limit",
		Remedy: "At the limit, new schedules are dead-lettered. Run `scheduler schedules delete --ended`, or raise the limit.",
	}
	for _, m := range reporting(v) {
		for _, s := range m.Report.Schedules {
			if s.NearLimit() {
				full.add(Part{Subject: s.Topic, Detail: s.Usage()})
			}
		}
	}
	return affecting(full)
}
