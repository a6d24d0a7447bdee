package verdict

import (
	"fmt"

	"delay-scheduler/internal/base/human"
	"delay-scheduler/service/cluster/status"
)

// refusedRecords returns a warning about the pending records that will be dead-lettered unless the rules are changed back.
func refusedRecords(v *status.View) []Problem {
	problem := Problem{
		Severity: Warn, Link: toPartitions,
		Remedy: "They are dead-lettered when due. If that is a mistake, correct `targets` or `max_delay` and restart. " +
			"Otherwise you can cancel them. `scheduler check` names the rule.",
	}
	total := 0
	for i := range v.Partitions {
		if p := &v.Partitions[i]; p.Refused > 0 {
			total += p.Refused
			problem.add(Part{Subject: fmt.Sprintf("%s/%d", p.Topic, p.Partition), Detail: human.Plural(p.Refused, "record")})
		}
	}
	problem.Title = "The configuration refuses " + human.Plural(total, "pending record")
	return affecting(problem)
}
