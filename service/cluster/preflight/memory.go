package preflight

import (
	"fmt"

	"delay-scheduler/service/cluster/setup"
)

func (j *judge) memory() {
	m := j.Machine
	s := j.Settings
	uncounted := setup.Uncounted(s.ScheduleMemory, s.DLQMemory, m.MemoryLimit)
	fitted := s.sizes(s.MemoryNeed - uncounted).Within(m.MemoryLimit)
	need := fitted.Need + uncounted
	parts := "1.2 x memory.budget + memory.max_in_flight + fixed overhead"
	if s.ScheduleMemory > 0 {
		parts += " + " + size(s.ScheduleMemory) + " for schedules at their limits"
	}
	text := fmt.Sprintf("the process needs up to %s (%s)", size(need), parts)
	if fitted.Budget < s.Budget {
		text = fmt.Sprintf("scheduler run lowers memory.budget from %s to %s, so %s", size(s.Budget), size(fitted.Budget), text)
	}
	if m.GoLimit > 0 && m.GoLimit < fitted.Budget+fitted.MaxInFlight {
		j.add(IDMemory, Warn, "GOMEMLIMIT", fmt.Sprintf("the limit is %s, less than memory.budget plus memory.max_in_flight (%s): the garbage collector will run continuously when the budget is full", size(m.GoLimit), size(fitted.Budget+fitted.MaxInFlight)),
			"leave GOMEMLIMIT unset, or raise it to "+size(need))
	}
	switch {
	case m.MemoryLimit == 0:
		j.add(IDMemory, Pass, "this machine", text+"; no container limit is set here", "")
	case need > m.MemoryLimit:
		j.add(IDMemory, Fail, "this machine", fmt.Sprintf("%s, and the container limit is %s (%s): the process can be OOM-killed", text, size(m.MemoryLimit), m.LimitFrom),
			s.memoryRemedy(m.MemoryLimit))
	case m.GoLimit > m.MemoryLimit:
		j.add(IDMemory, Warn, "GOMEMLIMIT", fmt.Sprintf("the limit is %s, above the container limit (%s): the garbage collector will run too late", size(m.GoLimit), size(m.MemoryLimit)), "lower GOMEMLIMIT, or leave it unset")
	default:
		f := Finding{ID: IDMemory, Severity: Pass, Subject: "this machine", Found: text + ", and the container limit is " + size(m.MemoryLimit)}
		if fitted.Budget < s.Budget {
			f.Note = true
			f.Do = fmt.Sprintf("for the whole budget, raise the limit to %dMiB", setup.ContainerLimit(s.MemoryNeed)>>20)
		}
		j.findings = append(j.findings, f)
	}
}

func (s *Settings) sizes(need int64) setup.Sizes {
	return setup.Sizes{Budget: s.Budget, MaxInFlight: s.MaxInFlight, Need: need}
}

// memoryRemedy lists the changes that make the process fit a container limit.
func (s *Settings) memoryRemedy(limit int64) string {
	remedy := fmt.Sprintf("raise the limit to %dMiB", setup.ContainerLimit(s.MemoryNeed)>>20)
	if lower := s.sizes(s.MemoryNeed).Within(limit); lower.Need <= limit && lower.MaxInFlight == s.MaxInFlight {
		remedy += fmt.Sprintf(", or lower memory.budget to %dMiB", lower.Budget>>20)
	}
	if s.ScheduleMemory > 0 {
		remedy += "; schedules need less with a lower schedules.max_count and schedules.max_bytes"
	}
	return remedy
}
