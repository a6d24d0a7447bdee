package preflight

import (
	"fmt"
	"slices"
	"strings"
)

// TargetReads says what the scheduler reads its targets for. It delivers without that access too.
type TargetReads struct {
	Search bool // after a crash, for what was sent; exactly-once delivery needs no search
	Sample bool // for the partitioner of the other producers, under forward.partitioner: auto
}

// of returns the reads of one target. A redelivery topic has no other producers.
func (r TargetReads) of(target string) TargetReads {
	r.Sample = r.Sample && !strings.HasSuffix(target, "-redelivery")
	return r
}

// choose joins the texts of the reads that are on.
func (r TargetReads) choose(search, sample string) string {
	var texts []string
	if r.Search {
		texts = append(texts, search)
	}
	if r.Sample {
		texts = append(texts, sample)
	}
	return strings.Join(texts, ", and ")
}

// why is empty if nothing is read.
func (r TargetReads) why() string {
	return r.choose("a crash repeats no record that its target shows", "a record gets the partition that other producers give its key")
}

// Without says what is given up without the access. It is empty if nothing is read.
func (r TargetReads) Without() string {
	return r.choose("a crash repeats the records of its last seconds", "keys are placed by murmur2, whatever the other producers use")
}

// addTargetReads adds the ACLs for r.Reads, unless rules cover them. It removes none that a prefix covers, so the list is still
// complete if an administrator leaves these out.
func (r AccessRequest) addTargetReads(rules []AccessRule) []AccessRule {
	var reads []AccessRule
	for _, t := range r.Targets {
		covered := slices.ContainsFunc(rules, func(o AccessRule) bool { return o.Operation == "Read" && o.Type == t.Type && o.covers(t) })
		why := r.Reads.of(t.Name).why()
		if why != "" && !covered && t.Name != "*" { // Reading every topic is too much to ask.
			reads = append(reads, AccessRule{t, "Read", "targets are read, so that " + why})
		}
	}
	return append(rules, dropRedundant(reads)...)
}

// targetRead notes what is given up if a target cannot be read. It is no warning, because the target's owner may refuse the ACL.
func (j *judge) targetRead(t *Topic) {
	reads := j.Settings.Reads.of(t.Name)
	reads.Sample = reads.Sample && len(t.Partitions) > 1
	if !t.Rights.Known || t.Rights.Has(opRead) || reads.Without() == "" {
		return
	}
	do := "grant READ on it (scheduler topics acls prints the commands)"
	if reads.Sample {
		do += ". If you cannot, set forward.partitioner to that of the other producers"
	}
	j.findings = append(j.findings, Finding{
		ID: IDAccess, Severity: Pass, Note: true, Subject: "topic " + t.Name, Do: do,
		Found: fmt.Sprintf("%s is not allowed: %s", opRead, reads.Without()),
	})
}
