package verdict

import (
	"maps"
	"slices"

	"delay-scheduler/internal/base/human"
	"delay-scheduler/service/cluster/missing"
	"delay-scheduler/service/cluster/status"
)

// whileMissing says what happens to the due records of a missing or forbidden target.
const whileMissing = "Due records wait without limit for a business topic or one that an `allow` lists by name. " +
	"Those for other topics are dead-lettered after `forward.give_up_after`."

// missingByName returns the topics that any member misses.
func missingByName(v *status.View) map[string]missing.Topic {
	all := slices.Clone(v.MissingSources)
	for _, m := range reporting(v) {
		all = append(all, m.Report.Missing...)
	}
	byName := map[string]missing.Topic{}
	for _, t := range all {
		if byName[t.Name].Near == "" {
			byName[t.Name] = t
		}
	}
	return byName
}

// missingTopics returns a note about the missing sources, and one about the missing targets that do not fail yet.
func missingTopics(v *status.View) []Problem {
	byName := missingByName(v)
	sources := Problem{
		Severity: Info, Link: toChecks,
		Remedy: "Correct the name in `sources` and restart, or create the topic with `scheduler topics create`. If access is denied, grant Read on it.",
	}
	for _, name := range slices.Sorted(maps.Keys(byName)) {
		if t := byName[name]; t.Source {
			sources.add(Part{Subject: name, Detail: whyMissing(t)})
		}
	}
	sources.Title = human.Plural(len(sources.Parts)+sources.More, "source topic is", "source topics are") + " missing"
	targets := Problem{
		Severity: Info, Link: toTargets, Title: "Pending records have a target that is missing",
		Remedy: "Create the topic or grant Write on it, or cancel the records and fix the producer. " + whileMissing,
	}
	for i := range v.Targets {
		target := &v.Targets[i]
		if t, is := byName[target.Name]; is && target.Failing == nil {
			targets.add(Part{Subject: t.Name, Detail: human.Plural(target.Pending, "record") + "; " + whyMissing(t)})
		}
	}
	return affecting(sources, targets)
}

func whyMissing(t missing.Topic) string {
	why := "the topic does not exist"
	if t.Denied {
		why += ", or access is denied"
	}
	if t.Near != "" {
		why += "; did you mean " + t.Near + "?"
	}
	return why
}
