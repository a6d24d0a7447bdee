package preflight

import (
	"cmp"
	"fmt"
	"time"
)

// IDPendingRules is the ID of the findings on what changed settings do to pending records.
const IDPendingRules = "pending_rules"

// RuleEffects counts the pending records that the configuration treats differently than the one under which they were read.
type RuleEffects struct {
	Deferred, Refused Affected // dead-lettered when due, and at the start
	// Overdue and Moved take their due time from changed settings. Commits have only a hash of the earlier ones.
	Overdue, Moved Affected
	FirstMoved     time.Time // the earliest new due time of Moved
	Estimated      bool      // the counts come from a sample, or from a commit that does not list the records
	Err            string    // why the sample is incomplete
}

// Affected is a number of records, with one of them as an example.
type Affected struct {
	Records int64
	Example string
}

func (a *Affected) add(other Affected) {
	a.Records += other.Records
	a.Example = cmp.Or(a.Example, other.Example)
}

func (e *RuleEffects) add(other *RuleEffects) {
	if other.Moved.Records > 0 && (e.Moved.Records == 0 || other.FirstMoved.Before(e.FirstMoved)) {
		e.FirstMoved = other.FirstMoved
	}
	e.Deferred.add(other.Deferred)
	e.Refused.add(other.Refused)
	e.Overdue.add(other.Overdue)
	e.Moved.add(other.Moved)
	e.Estimated = e.Estimated || other.Estimated
	e.Err = cmp.Or(e.Err, other.Err)
}

func (e *RuleEffects) count(a Affected) string {
	text := fmt.Sprintf("%d pending records", a.Records)
	if a.Records == 1 {
		text = "1 pending record"
	}
	if e.Estimated {
		return "about " + text
	}
	return text
}

// pendingRules says what the configuration does to the records that are pending already.
func (j *judge) pendingRules(s *Source) {
	var all RuleEffects
	for i := range s.Commits {
		all.add(&s.Commits[i].Effects)
	}
	warn := func(a Affected, format, do string) {
		if a.Records > 0 {
			j.add(IDPendingRules, Warn, s.Name, fmt.Sprintf(format, all.count(a), a.Example), do)
		}
	}
	const correctFirst = "if that is a mistake, correct the file before you deploy it: a rollback does not undo this"
	warn(all.Refused, "this configuration refuses %s, to be dead-lettered at the start, such as %s", correctFirst)
	warn(all.Deferred, "this configuration refuses %s, to be dead-lettered when due, such as %s",
		"if that is a mistake, correct targets or max_delay before then. Otherwise you can cancel the records (scheduler pending cancel)")
	warn(all.Overdue, "the settings for due times have changed, and make %s due at once, such as %s", correctFirst)
	if all.Moved.Records > 0 {
		j.findings = append(j.findings, Finding{
			ID: IDPendingRules, Severity: Pass, Note: true, Subject: s.Name,
			Found: fmt.Sprintf("the settings for due times have changed, and may make %s due earlier or later: the first at %s", all.count(all.Moved), stamp(all.FirstMoved)),
			Do:    "compare the due times of scheduler pending list with each file",
		})
	}
	if all.Err != "" {
		j.add(IDPendingRules, Unknown, s.Name, "the settings have changed, and not all sampled pending records were compared with them: "+all.Err,
			"grant READ on the topic, or run scheduler check with a longer --timeout")
	}
}
