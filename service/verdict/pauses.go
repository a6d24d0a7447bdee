package verdict

import "delay-scheduler/service/cluster/status"

// ignoredPauses returns a problem if members do not obey a stored pause, or a note if this process cannot tell.
func ignoredPauses(v *status.View) []Problem {
	ignored := Problem{
		Severity: Bad, Title: "A pause is not in force, so records are still sent", Link: toTargets,
		Remedy: "Grant the members Read and Write on the state topic, and check that they have the same `targets.state_topic`. No restart is needed for an ACL.",
	}
	for i := range v.Targets {
		t := &v.Targets[i]
		for _, member := range t.PauseIgnoredBy {
			ignored.add(Part{Member: member, Subject: t.Name, Detail: "the pause in topic " + v.Stored.Topic + " has not been read"})
		}
	}
	// This is only a note, because a group that never pauses needs no access to the state topic.
	unknown := Problem{
		Severity: Info, Title: "The stored pauses cannot be read", Link: toTargets,
		Remedy: "Only the pauses that members obey are shown. A new pause is not in force on a member that has the same error.",
	}
	if v.Stored.Err != "" && v.Unreachable == "" {
		unknown.add(Part{Detail: v.Stored.Err})
	}
	return affecting(ignored, unknown)
}
