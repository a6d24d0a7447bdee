package verdict

import (
	"delay-scheduler/internal/base/human"
	"delay-scheduler/service/cluster/status"
)

// pausedTenants returns a note with the latest paused tenants, and a problem if members cannot obey their pauses.
func pausedTenants(v *status.View, trusted bool) []Problem {
	all := status.PausedTenants(v.Stored.Tenants, v.TenantMask(trusted))
	paused := Problem{
		Severity: Info, Title: human.Plural(len(all), "tenant is", "tenants are") + " paused", Link: toTargets,
		Remedy: "Records wait until the tenant is resumed, and the source's retention still applies.",
	}
	for _, t := range all[:min(len(all), maxParts)] {
		paused.add(Part{Subject: t.Name(), Detail: "paused " + human.Relative(t.Pause.Since.Sub(v.Now))})
	}
	paused.More = len(all) - len(paused.Parts)
	ignored := Problem{
		Severity: Bad, Title: "The tenants' pauses are not in force, so their records are still sent", Link: toTargets,
		Remedy: "Give every member release 1.2.0 or later and `targets.tenant_header`, or resume the tenants.",
	}
	for _, m := range reporting(v) {
		sends := m.Report.Ready && !m.Report.DLQOnly
		if len(all) > 0 && sends && m.Report.Tenants == nil {
			ignored.add(Part{Member: m.Name, Detail: "it does not tell tenants apart"})
		}
	}
	return affecting(ignored, paused)
}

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
