package preflight

import (
	"fmt"
	"strings"
)

// IDRedelivery is the ID of the findings about whether consumer groups read their redelivery topics.
const IDRedelivery = "redelivery_unread"

// RedeliveryBacklog says whether a redelivery topic has records that no consumer group reads.
type RedeliveryBacklog struct {
	Topic, Business, Group string

	Unread    int64 // an upper bound of those records
	GroupGone bool  // the group does not exist
	Err       string
}

// Finding returns the result of the check of the topic.
func (b RedeliveryBacklog) Finding() Finding {
	f := Finding{ID: IDRedelivery, Severity: Warn, Subject: b.Topic}
	switch {
	case b.Err != "":
		f.Severity = Unknown
		f.Found = "whether retries lie unread is unknown: " + b.Err
		f.Do = "check again, and if access was denied, grant DESCRIBE on the consumer group (scheduler topics acls --consumer-group GROUP --checks)"
		return f
	case b.Unread == 0:
		f.Severity = Pass
		f.Found = "no retries are left without a consumer"
		return f
	case b.GroupGone:
		f.Found = fmt.Sprintf("no group reads up to %d retries: group %q does not exist, and may have handled some before it was deleted", b.Unread, b.Group)
	default:
		f.Found = fmt.Sprintf("no group reads up to %d retries: no member of group %q is known to subscribe to the topic", b.Unread, b.Group)
	}
	f.Do = fmt.Sprintf("start that consumer; if its group was renamed, move the unhandled records with scheduler dlq replay --scan --to %s-NEWGROUP-redelivery, "+
		"and then delete this topic (docs/guides/retries.md#rename-a-consumer-group)", b.Business)
	return f
}

// redeliveryPattern says which topics were checked for a pattern. It does not warn of a missing or hidden one, because the
// configuration does not say which consumer groups retry.
func (j *judge) redeliveryPattern(p Pattern) {
	f := Finding{ID: IDTarget, Severity: Pass, Subject: p.Pattern, Found: "the visible redelivery topics are checked: " + listNames(p.Topics)}
	if len(p.Topics) == 0 {
		f.Found = "no redelivery topic exists, or access is denied"
	}
	if len(p.Topics) == 0 || j.Security.Secured {
		f.Note = true
		f.Do = "if a consumer group retries and its topic is not listed, create it (scheduler topics create --topic TOPIC --consumer-group GROUP), and compare its ACLs with scheduler topics acls"
	}
	j.findings = append(j.findings, f)
}

func (j *judge) redeliveries() {
	for _, p := range j.RedeliveryPatterns {
		j.redeliveryPattern(p)
	}
	for _, b := range j.Redeliveries {
		j.findings = append(j.findings, b.Finding())
	}
	for i := range j.RedeliveryTopics {
		j.redeliveryCleanup(&j.RedeliveryTopics[i])
	}
}

// redeliveryCleanup gives only a note, because the consumers of a compacted business topic may want just a key's last record.
func (j *judge) redeliveryCleanup(t *Topic) {
	if policy := t.Configs[keyCleanup]; strings.Contains(policy, "compact") {
		j.findings = append(j.findings, Finding{
			ID: IDCleanup, Severity: Pass, Note: true, Subject: t.Name, Do: endCompaction(t),
			Found: fmt.Sprintf("%s is %s: compaction can delete a retry before it is handled, if a later one has the same key", keyCleanup, policy),
		})
	}
}
