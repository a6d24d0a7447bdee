package preflight

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"delay-scheduler/delay"
)

func (j *judge) deadLetters() {
	for i := range j.DeadLetters {
		d := &j.DeadLetters[i]
		switch {
		case d.Missing:
			j.add(IDDeadLetter, Fail, d.Name, fmt.Sprintf("the topic does not exist or access is denied: rejected records of %s stay pending and block the committed offset", listNames(d.Sources)), "create it (scheduler topics create), or grant WRITE on it")
			continue
		case d.Err != "":
			j.add(IDDeadLetter, Fail, d.Name, "the topic cannot be described: "+d.Err, "grant WRITE on it")
			continue
		}
		j.deadLetter(d)
	}
}

func (j *judge) deadLetter(d *DeadLetter) {
	if d.Matched != "" {
		j.add(IDDeadLetterSource, Warn, d.Name, fmt.Sprintf("%s matches this topic, but a dead-letter topic is never read as a source", d.Matched), "narrow the pattern to exclude the topic")
	}
	j.leaders(&d.Topic)
	j.replication(&d.Topic)
	if d.Configs == nil {
		j.add(IDDeadLetter, Unknown, d.Name, "the topic's settings (size limit, cleanup policy) cannot be read: "+d.ConfigsErr, j.toReadConfigs("grant DESCRIBE_CONFIGS on the topic"))
		return
	}
	j.add(IDDeadLetter, Pass, d.Name, fmt.Sprintf("the dead-letter topic of %s exists", listNames(d.Sources)), "")
	j.cleanup(&d.Topic)
	j.deadLetterSize(d)
	if n, err := strconv.ParseInt(d.Configs[keyRetentionBytes], 10, 64); err == nil && n >= 0 {
		j.add(IDRetentionBytes, Warn, d.Name, fmt.Sprintf("%s is %s per partition: a burst can delete dead letters before they are replayed", keyRetentionBytes, size(n)),
			alter(d.Name, keyRetentionBytes, unlimited))
	}
}

// deadLetterSize checks that the dead-letter topic accepts the largest record of its sources, plus headers.
func (j *judge) deadLetterSize(d *DeadLetter) {
	takes, err := strconv.ParseInt(d.Configs[keySize], 10, 64)
	if err != nil {
		j.add(IDDeadLetterSize, Unknown, d.Name, "the broker does not report "+keySize, "")
		return
	}
	var largest int64
	var of string
	for _, s := range j.Sources {
		if s.DeadLetter != d.Name {
			continue
		}
		if n, err := strconv.ParseInt(s.Configs[keySize], 10, 64); err == nil && n > largest {
			largest = n
			of = s.Name
		}
	}
	switch want := largest + deadLetterOverhead; {
	case largest == 0:
		j.add(IDDeadLetterSize, Unknown, d.Name, fmt.Sprintf("max.message.bytes is %s; the sources' limits cannot be read", size(takes)), j.toReadConfigs("grant DESCRIBE_CONFIGS on the sources"))
	case takes < want:
		j.add(IDDeadLetterSize, Warn, d.Name, fmt.Sprintf("the size limit is %d bytes, and that of %s is %d: a large record plus dead-letter headers (up to 64 KiB) does not fit and is replaced by a pointer", takes, of, largest),
			alter(d.Name, keySize, strconv.FormatInt(want, 10)))
	default:
		j.add(IDDeadLetterSize, Pass, d.Name, fmt.Sprintf("the largest record of %s fits, including dead-letter headers", of), "")
	}
}

// targets checks the topics of Facts.Targets. It also warns if a pending record is
// addressed to a missing topic, such as a redelivery topic.
func (j *judge) targets() {
	missing := j.missingTargets()
	for i := range j.Targets {
		t := &j.Targets[i]
		switch {
		case missing[t.Name]: // already reported
		case t.Missing && slices.Contains(j.Settings.Business, t.Name):
			j.add(IDTarget, Warn, t.Name, "the topic is a source's business_topic, but does not exist or access is denied",
				"check the spelling, create it (scheduler topics create --topic "+t.Name+"), or grant WRITE on it")
		case t.Missing:
			j.add(IDTarget, Warn, t.Name, "the topic is in targets.allow, but does not exist or access is denied", "create it, or grant WRITE on it")
		case t.Err != "":
			j.add(IDTarget, Fail, t.Name, "the topic cannot be described: "+t.Err, "grant WRITE on it")
		default:
			j.leaders(t)
			j.replication(t)
		}
	}
}

// missingTargets warns of each missing topic that a pending record is addressed to, and returns their names.
func (j *judge) missingTargets() map[string]bool {
	names := map[string]bool{}
	for _, s := range j.Sources {
		for _, p := range s.Pending {
			if !p.Nowhere || names[p.Target] {
				continue
			}
			names[p.Target] = true
			do := "create it, or grant WRITE on it"
			if business, ok := strings.CutSuffix(p.Target, delay.RedeliveryTopic("", p.Group)); ok {
				do = fmt.Sprintf("create it (scheduler topics create --topic %s --consumer-group %s), or grant WRITE on it", business, p.Group)
			}
			j.add(IDTarget, Warn, p.Target, fmt.Sprintf("the topic does not exist or access is denied: the record at offset %d of %s/%d will wait for it", p.Offset, s.Name, p.Partition), do)
		}
	}
	return names
}

// allowed reports a failure if targets.allow permits every topic on a secured cluster. Producers could then
// bypass their own ACLs, by having the scheduler write for them.
func (j *judge) allowed() {
	all := false
	for _, pattern := range j.Settings.Allow {
		all = all || strings.Trim(pattern, "*") == ""
	}
	switch {
	case !all:
		j.add(IDTargets, Pass, "targets.allow", "targets are limited to "+listNames(j.Settings.Allow), "")
	case !j.Security.Known:
		j.add(IDTargets, Unknown, "targets.allow", "every target is allowed, and it is unknown whether the cluster is secured: "+j.Security.How, "list the topics that producers may write to through the scheduler")
	case j.Security.Secured:
		j.add(IDTargets, Fail, "targets.allow", fmt.Sprintf("every target is allowed on a secured cluster (%s): any producer of a source can write to any topic with the scheduler's permissions", j.Security.How),
			"list the topics that producers may write to through the scheduler, in targets.allow or in the targets of each source")
	default:
		j.add(IDTargets, Pass, "targets.allow", "every target is allowed, and the cluster has no access control", "")
	}
}
