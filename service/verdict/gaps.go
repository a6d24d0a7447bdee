package verdict

import (
	"fmt"
	"slices"

	"delay-scheduler/internal/base/human"
	"delay-scheduler/service/cluster/status"
)

// absences has a title and a remedy for each state in which a member's health is unknown. The fields one and many complete the
// titles "1 member ..." and "2 members ...".
var absences = []struct {
	state     status.MemberState
	one, many string
	remedy    Prose
}{
	{
		status.Silent, "is silent", "are silent",
		"Check that it runs, reaches Kafka and may write to the status topic. If it has crashed, its partitions move after `group.session_timeout`.",
	},
	{
		status.Old, "runs a version that does not report", "run a version that does not report",
		"Finish the upgrade. Until then, ask that member with `scheduler health --url`.",
	},
	{
		status.Unreadable, "sends reports that cannot be read", "send reports that cannot be read",
		"If it runs a newer version, ask with that version. Otherwise check who else writes to the status topic.",
	},
	{
		status.Stopped, "has stopped", "have stopped",
		"Its partitions wait until it returns or they move. After scaling down members with a `group.instance_id`, run `scheduler leave`.",
	},
}

// gaps returns the problems that say which parts of the group are unknown, and why.
func gaps(v *status.View) (problems []Problem) {
	if v.Local != "" {
		p := Problem{
			Severity: Unknown, Title: "The status topic is not available", Link: toMembers, Parts: []Part{{Detail: v.Local}},
			Remedy: "Members report through that topic. Without it, each process knows only its own health and figures.",
		}
		if isComplete(v) {
			p.Severity = Info
		}
		return []Problem{p} // The missing topic explains all missing reports, so list no other problem.
	}
	if v.Unreachable == "" { // If this process cannot describe the group, do not blame the members for missing reports.
		problems = slices.Concat(absent(v), unheard(v), uncovered(v))
	}
	ignored := Problem{
		Severity: Info, Title: "Some records of the status topic are ignored", Link: toMembers,
		Remedy: "They do not affect the figures. If this lasts, grant Write on the status topic only to the scheduler.",
	}
	for _, i := range v.Ignored {
		ignored.add(Part{Subject: i.Member, Detail: human.Plural(i.Count, "record") + ": " + i.Reason})
	}
	return append(problems, affecting(ignored)...)
}

func absent(v *status.View) (problems []Problem) {
	// Do not list a DLQ service that has stopped reporting if another process stores dead letters: the service was probably
	// replaced.
	ingests := slices.ContainsFunc(reporting(v), func(m *status.Member) bool { return m.Report.DeadLetters != nil })
	for _, a := range absences {
		p := Problem{Severity: Unknown, Remedy: a.remedy, Link: toMembers}
		for _, m := range processes(v) {
			if m.Down { // It has its own problem.
				continue
			}
			if m.State == a.state && (!isService(m) || v.Selected != "" || !ingests && m.State != status.Stopped) {
				p.add(Part{Member: m.Name, Detail: m.Why})
			}
		}
		p.Title = human.Plural(len(p.Members), "member "+a.one, "members "+a.many)
		problems = append(problems, p)
	}
	return affecting(problems...)
}

// unheard returns a problem if this process cannot write its status reports. Other processes then show this one's state as
// unknown. Listing the problem here too makes every process give the same answer about the group's health.
func unheard(v *status.View) []Problem {
	p := Problem{
		Severity: Unknown, Title: "This process cannot report to the others", Link: toChecks,
		Remedy: "Until it can write to the status topic, its state is unknown everywhere else.",
	}
	for _, m := range reporting(v) {
		if m.Self && m.Why != "" {
			p.add(Part{Member: m.Name, Detail: m.Why})
		}
	}
	return affecting(p)
}

func isService(m *status.Member) bool { return m.Report != nil && m.Report.DLQOnly }

func uncovered(v *status.View) []Problem {
	p := Problem{
		Severity: Unknown, Link: toPartitions, Title: "No report covers " + human.Plural(len(v.Uncovered), "partition"),
		Remedy: "Their records may be late, and are not in the figures. A rebalance causes this for a moment. If it lasts, check their owners.",
	}
	names := map[string]string{}
	for i := range v.Members {
		names[v.Members[i].ID] = v.Members[i].Name
	}
	for _, u := range v.Uncovered {
		part := Part{Member: names[u.Owner], Subject: fmt.Sprintf("%s/%d", u.Topic, u.Partition)}
		if part.Member == "" {
			part.Detail = "has no owner"
		}
		p.add(part)
	}
	return affecting(p)
}

// unreadable returns a problem if the last attempt to read the group failed.
func unreadable(v *status.View) []Problem {
	if v.Unreachable == "" {
		return nil
	}
	return []Problem{{Severity: Unknown, Title: cannotRead, Remedy: checkConnection, Link: toChecks, Parts: []Part{{Detail: v.Unreachable}}}}
}

const (
	cannotRead      = "The group cannot be read from Kafka"
	checkConnection = "Check the brokers, the network, the `kafka` settings and the ACLs. `scheduler check` tests them."
)
