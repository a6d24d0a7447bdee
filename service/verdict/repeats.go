package verdict

import (
	"fmt"

	"delay-scheduler/service/cluster/status"
)

// repeatRisks returns the notes about what keeps members from leaving out the records that were sent before a crash.
func repeatRisks(v *status.View) []Problem {
	incomplete := Problem{
		Severity: Info, Link: toTargets, Title: "A target was not searched in full after a crash, so records may have been repeated",
		Remedy: "No record is lost. If its consumers are not idempotent, look for repeats of what was sent in that period. This note ends after an hour.",
	}
	full := Problem{
		Severity: Info, Link: toPartitions, Title: "Commits have no room to say when records are sent, so a crash would repeat some",
		Remedy: "Raise both the brokers' `offset.metadata.max.bytes` and `commit.metadata_limit`.",
	}
	for _, m := range reporting(v) {
		for _, detail := range m.Report.Repeats.Incomplete {
			incomplete.add(Part{Member: m.Name, Detail: detail})
		}
		if n := m.Report.Repeats.FullCommits; n > 0 {
			full.add(Part{Member: m.Name, Detail: fmt.Sprintf("in %d of its partitions", n)})
		}
	}
	return affecting(incomplete, full)
}
