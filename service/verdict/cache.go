package verdict

import "delay-scheduler/service/cluster/status"

// payloadCaches returns the notes about the members' payload caches. Records that are late for it have their own problem.
func payloadCaches(v *status.View) []Problem {
	failing := Problem{
		Severity: Info, Link: toPartitions, Title: "A payload cache is not working",
		Remedy: "Payloads are read from Kafka instead. After a failure of its disk, this note stays for 10 minutes.",
	}
	short := Problem{
		Severity: Info, Link: toPartitions, Title: "A payload cache is short of space",
		Remedy: "It keeps the records that are due first. Those that do not fit are read from Kafka again.",
	}
	for _, m := range reporting(v) {
		if why := m.Report.Cache.Failure; why != "" {
			failing.add(Part{Member: m.Name, Detail: why})
		}
		if why := m.Report.Cache.Shortage; why != "" {
			short.add(Part{Member: m.Name, Detail: why})
		}
	}
	return affecting(failing, short)
}
