package verdict

import (
	"delay-scheduler/internal/base/human"
	"delay-scheduler/internal/cluster/status"
)

// schedules returns the notes about schedule topics.
func schedules(v *status.View) []Problem {
	resumed := Problem{
		Severity: Info, Link: Link{"See the schedules", "schedules"}, Title: "A producer has ended an operator's pause of a schedule",
		Remedy: "`scheduler schedules list` names it. Pause it again, or pause its target with `scheduler targets pause`, which no producer can undo. This note ends after a day.",
	}
	full := Problem{
		Severity: Info, Link: Link{"See the ended schedules", "schedules?state=ended"}, Title: "A schedule topic is near its limit",
		Remedy: "At the limit, new schedules are dead-lettered. Run `scheduler schedules delete --ended`, or raise the limit.",
	}
	for _, m := range reporting(v) {
		for _, s := range m.Report.Schedules {
			if s.PausesEnded > 0 {
				resumed.add(Part{Subject: s.Topic, Detail: human.Plural(s.PausesEnded, "schedule runs", "schedules run") + " again"})
			}
			if s.NearLimit() {
				full.add(Part{Subject: s.Topic, Detail: s.Usage()})
			}
		}
	}
	return affecting(resumed, full)
}
