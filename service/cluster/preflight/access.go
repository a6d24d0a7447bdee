package preflight

import (
	"fmt"
	"strings"
)

const (
	opRead            = "READ"
	opWrite           = "WRITE"
	opDescribe        = "DESCRIBE"
	opDescribeConfigs = "DESCRIBE_CONFIGS"
	opIdempotentWrite = "IDEMPOTENT_WRITE"
)

func (j *judge) access() {
	for _, s := range j.Sources {
		if s.Err == "" {
			j.right(s.Rights, "topic", s.Name, opRead, "the topic cannot be read")
		}
		if s.Err == "" && s.Carry {
			j.right(s.Rights, "topic", s.Name, opWrite, "pending records cannot be carried, so retention may delete them")
		}
	}
	for _, d := range j.DeadLetters {
		if d.Err == "" && !d.Missing {
			j.right(d.Rights, "topic", d.Name, opWrite, "dead letters cannot be written")
		}
	}
	for _, t := range j.Targets {
		if t.Err == "" && !t.Missing {
			j.right(t.Rights, "topic", t.Name, opWrite, "due records cannot be delivered")
			j.targetRead(&t)
		}
	}
	switch {
	case j.Group.Forbidden: // READ implies DESCRIBE, so READ is missing too
		j.right(Rights{Known: true}, "group", j.Settings.Group, opRead, "the group cannot be joined")
	case j.Group.Err == "":
		j.right(j.Group.Rights, "group", j.Settings.Group, opRead, "the group cannot be joined")
	}
	j.idempotence()
	j.wildcardTargets()
	j.actions()
}

// ActionAccess is an ACL that an operator's action needs, such as a cancel or a replay, and delivery does not.
type ActionAccess struct {
	Operation  string // as in Rights
	Kind, Name string // of the resource
	Without    string // what fails if the ACL is missing
	Rights     Rights // zero if the resource does not exist yet, or the broker reports no operations
}

func (j *judge) actions() {
	for _, a := range j.Actions {
		switch {
		case a.Rights.Known && !a.Rights.Has(a.Operation):
			j.add(IDAccess, Warn, a.Kind+" "+a.Name, a.Operation+" is not allowed: "+a.Without, "grant "+a.Operation+" on it (scheduler topics export lists every ACL)")
		case a.Rights.Err != "":
			j.right(a.Rights, a.Kind, a.Name, a.Operation, a.Without)
		}
	}
}

// toReadConfigs returns the advice for settings that cannot be read: grant, unless no ACL can help.
func (j *judge) toReadConfigs(grant string) string {
	if j.NoDescribeConfigs {
		return "look up the settings with the service's own tools (docs/operate/connecting.md#managed-kafka)"
	}
	return grant
}

func (j *judge) right(r Rights, kind, name, operation, without string) {
	subject := kind + " " + name
	switch {
	case !r.Known:
		why := r.Err
		if why == "" {
			why = "the broker does not report authorized operations"
		}
		j.add(IDAccess, Unknown, subject, fmt.Sprintf("cannot verify that %s is allowed: %s", operation, why), fmt.Sprintf("make sure that %s is granted (scheduler topics acls)", operation))
	case r.Has(operation):
		j.add(IDAccess, Pass, subject, operation+" is allowed", "")
	default:
		j.add(IDAccess, Fail, subject, fmt.Sprintf("%s is not allowed: %s", operation, without), fmt.Sprintf("grant %s on it (scheduler topics acls prints the commands)", operation))
	}
}

// idempotence checks the IDEMPOTENT_WRITE ACL, which only brokers older than 3.0 require. Such a broker is
// recognised by not supporting version 4 of the FindCoordinator request.
func (j *judge) idempotence() {
	old := false
	for _, b := range j.Brokers {
		for _, r := range b.Requests {
			old = old || r.Name == "FindCoordinator" && r.Offered && r.Most < 4
		}
	}
	if old && j.Security.Known && j.Security.Secured {
		j.right(j.Cluster, "cluster", "", opIdempotentWrite, "brokers older than 3.0 reject idempotent producers")
	}
}

// wildcardTargets reports the patterns in targets.allow for which the WRITE ACL was not checked.
func (j *judge) wildcardTargets() {
	if !j.Security.Known || !j.Security.Secured {
		return
	}
	var open, unsearched []string
	for _, pattern := range j.Settings.Allow {
		switch {
		case !strings.ContainsAny(pattern, "*?"):
		case !strings.HasSuffix(pattern, "-redelivery"):
			open = append(open, pattern)
		case j.RedeliveryPatterns == nil:
			unsearched = append(unsearched, pattern)
		}
	}
	if len(unsearched) > 0 {
		j.add(IDAccess, Unknown, "redelivery topics", "a running scheduler does not verify WRITE in advance for "+listNames(unsearched), "run scheduler check after you add a consumer group")
	}
	if len(open) > 0 {
		found := "cannot verify WRITE in advance for the topics that match " + listNames(open)
		if without := j.Settings.Reads.Without(); without != "" {
			found += "; nor READ, without which " + without
		}
		j.add(IDAccess, Unknown, "targets", found, "list targets by name where possible, and grant what scheduler topics acls prints")
	}
}
