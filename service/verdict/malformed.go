package verdict

import (
	"fmt"
	"maps"
	"slices"

	"delay-scheduler/internal/base/human"
	"delay-scheduler/internal/figures"
	"delay-scheduler/service/cluster/status"
)

const (
	// leastMalformed is the fewest malformed records in a row that are a warning.
	leastMalformed = 10
	// leastWellFormedAge keeps a burst of malformed records amid good traffic from warning, even if reports are late.
	leastWellFormedAge = 2 * status.SilentAfter
)

// malformedSources returns a warning about the source topics whose latest records are all malformed.
func malformedSources(v *status.View) []Problem {
	byTopic := map[string][]figures.Intake{}
	for _, m := range reporting(v) {
		for _, in := range m.Report.Intake {
			in.WellFormedAge += m.Age
			in.MalformedAge += m.Age
			byTopic[in.Topic] = append(byTopic[in.Topic], in)
		}
	}
	problem := Problem{
		Severity: Warn, Link: toLetters, Title: "All recent records of a source are malformed",
		Remedy: "They are dead-lettered. `scheduler explain TOPIC/PARTITION/OFFSET` and the log name the header. Fix the producer or the source's settings. " +
			"This ends with the next valid record, or after 10 minutes without records.",
	}
	for _, topic := range slices.Sorted(maps.Keys(byTopic)) {
		sum := sumIntake(byTopic[topic])
		if sum.Malformed >= leastMalformed && sum.WellFormedAge >= leastWellFormedAge {
			detail := fmt.Sprintf("%s in a row, such as %s/%d/%d", human.Plural(sum.Malformed, "record"), topic, sum.Partition, sum.Offset)
			problem.add(Part{Subject: topic, Detail: detail})
		}
	}
	return affecting(problem)
}

// sumIntake combines the members' figures for one topic. A later well-formed record on any member ends a member's count.
func sumIntake(members []figures.Intake) figures.Intake {
	sum := figures.Intake{WellFormedAge: figures.IntakeFor}
	for _, in := range members {
		sum.WellFormedAge = min(sum.WellFormedAge, in.WellFormedAge)
	}
	for _, in := range members {
		if in.Malformed > 0 && in.MalformedAge <= sum.WellFormedAge {
			sum.Malformed += in.Malformed
			sum.Partition = in.Partition
			sum.Offset = in.Offset
		}
	}
	return sum
}
