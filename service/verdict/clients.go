package verdict

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"delay-scheduler/internal/base/human"
	"delay-scheduler/internal/figures"
	"delay-scheduler/service/cluster/status"
)

// leastExhausted is the fewest exhausted retries that are a warning. Fewer are more likely bad records than an outage.
const leastExhausted = 5

// exhaustedRetries returns a warning about the business topics for which retries mostly do not help, and a note about the others
// with exhausted retries.
func exhaustedRetries(v *status.View) []Problem {
	sums := map[string]figures.Retries{}
	for _, m := range reporting(v) {
		for _, counts := range m.Report.Retries {
			counts.AddTo(sums)
		}
	}
	most := Problem{
		Severity: Warn, Link: toLetters, Title: "Most retried records run out of retries",
		Remedy: "They are dead-lettered. Fix the consumer or the service that it calls, then replay them. `scheduler stages` shows the last error.",
	}
	some := Problem{
		Severity: Info, Link: toLetters, Title: "Some records have run out of retries",
		Remedy: "They are dead-lettered. Fix the cause, then replay them.",
	}
	for _, business := range slices.Sorted(maps.Keys(sums)) {
		n := sums[business]
		part := Part{Subject: business, Detail: fmt.Sprintf("in the last %s, %s ran out of retries and %s failed for the first time",
			human.Duration(figures.RetriesFor), human.Plural(n.Exhausted, "record"), human.Plural(n.Began, "record"))}
		switch {
		case n.Exhausted >= leastExhausted && 2*n.Exhausted > n.Began:
			most.add(part)
		case n.Exhausted > 0:
			some.add(part)
		}
	}
	return affecting(most, some)
}

// misspellings returns a note with one example for each source topic and misspelt header.
func misspellings(v *status.View) []Problem {
	note := Problem{
		Severity: Info, Link: toPartitions, Title: "A producer seems to misspell a header",
		Remedy: "Header names are exact, so the name, cancel or deadline has no effect. Fix the producer. This note ends within an hour of the last such record.",
	}
	listed := map[[2]string]bool{}
	for _, m := range reporting(v) {
		for _, one := range m.Report.Misspellings {
			key := [2]string{one.Topic, one.Meant}
			if listed[key] {
				continue
			}
			listed[key] = true
			note.add(Part{
				Subject: fmt.Sprintf("%s/%d", one.Topic, one.Partition),
				Detail:  fmt.Sprintf("offset %d has %q: write %s", one.Offset, one.Header, one.Meant),
			})
		}
	}
	return affecting(note)
}

// differentPartitioners returns a note about the targets for which members have chosen different partitioners. It is no warning,
// because they sample at different times.
func differentPartitioners(v *status.View) []Problem {
	users := map[string]map[string][]string{} // the members, by target and partitioner
	for _, m := range reporting(v) {
		for target, name := range m.Report.Partitioners {
			if users[target] == nil {
				users[target] = map[string][]string{}
			}
			users[target][name] = append(users[target][name], m.Name)
		}
	}
	note := Problem{
		Severity: Info, Link: toChecks, Title: "Members disagree on a target's partitioner",
		Remedy: "A key can reach two partitions. After a switch, this ends within 10 minutes. If it lasts, see `scheduler check`, and set `forward.partitioner`.",
	}
	for _, target := range slices.Sorted(maps.Keys(users)) {
		var sides []string
		for _, name := range slices.Sorted(maps.Keys(users[target])) {
			sides = append(sides, name+" on "+human.List(users[target][name], maxParts))
		}
		if len(sides) > 1 {
			note.add(Part{Subject: target, Detail: strings.Join(sides, "; ")})
		}
	}
	return affecting(note)
}
