package verdict

import "delay-scheduler/service/cluster/status"

// loweredBudgets returns the note about members whose container is too small for memory.budget. A full budget has its own problem.
func loweredBudgets(v *status.View) []Problem {
	lowered := Problem{
		Severity: Info, Link: toMembers, Title: "The memory budget is lowered to fit the container",
		Remedy: "Such a member holds fewer pending records. To use all of `memory.budget`, raise the container's memory limit and restart.",
	}
	for _, m := range reporting(v) {
		if how := m.Report.Lowered; how != "" {
			lowered.add(Part{Member: m.Name, Detail: how})
		}
	}
	return affecting(lowered)
}
