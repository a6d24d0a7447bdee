package admin

import (
	"context"
	"fmt"
	"slices"

	"delay-scheduler/config"
	"delay-scheduler/delay"
	"delay-scheduler/service/cluster/missing"
	"delay-scheduler/service/cluster/preflight"
	"delay-scheduler/service/cluster/setup"
)

// The ids of the notes about sources.
const (
	idDelayReader = "delay_topic_reader"
	idSourceKind  = "source_kind"
	idSourceName  = "source_name"
)

func newNote(id, subject, found, do string) preflight.Finding {
	return preflight.Finding{ID: id, Severity: preflight.Pass, Note: true, Subject: subject, Found: found, Do: do}
}

func pathOfSource(i int) string { return fmt.Sprintf("sources[%d]", i) }

// delayReaderNotes returns a note for each other consumer group on a source of delays. It is no warning, because the group may
// only archive or monitor the topic.
func delayReaderNotes(readers []preflight.Reader) (notes []preflight.Finding) {
	for _, r := range readers {
		notes = append(notes, newNote(idDelayReader, r.Topic,
			fmt.Sprintf("consumer group %q also reads this delay topic: it gets records before they are due, even those that are cancelled later", r.Group),
			"unless it only archives or monitors them, remove the topic from its subscription, or narrow its pattern"))
	}
	return notes
}

// SourceKindNotes returns a note for each source that treats retries as delays, or delays as retries. It goes by the names in
// the configuration, and by those of the existing topics, which may be nil.
func SourceKindNotes(c *config.Config, existing []preflight.Source) (notes []preflight.Finding) {
	for i := range c.Sources {
		s := &c.Sources[i]
		path := pathOfSource(i)
		topics := slices.Clone(s.Topics)
		for k := range existing {
			if existing[k].Path == path {
				topics = append(topics, existing[k].Name)
			}
		}
		delays := firstWithRole(topics, delay.RoleDelay)
		retries := firstWithRole(topics, delay.RoleRetry)
		switch {
		case retries == "":
		case s.Retry == nil && s.Delay == 0:
			notes = append(notes, newNote(idSourceKind, path,
				retries+" is in a source without retry: a failed record that has no delay and target of its own is dead-lettered as malformed",
				fmt.Sprintf("give it its own source: {topics: [%q], retry: {}}", retries)))
		case s.Retry != nil && delays != "":
			notes = append(notes, newNote(idSourceKind, path,
				delays+" is in a source with retry: its records count as retries",
				fmt.Sprintf("give it its own source: {topics: [%q]}", delays)))
		}
	}
	return notes
}

func firstWithRole(topics []string, want delay.Role) string {
	for _, topic := range topics {
		if _, role := delay.Locate(topic); role == want {
			return topic
		}
	}
	return ""
}

// nearNameNotes names the topic that each missing source may stand for. The source has a warning already, so a failed
// search is not reported.
func nearNameNotes(ctx context.Context, c *config.Config, patterns []preflight.Pattern) (notes []preflight.Finding) {
	isMissing := func(p preflight.Pattern) bool { return len(p.Topics) == 0 && delay.ValidTopic(p.Pattern) }
	if !slices.ContainsFunc(patterns, isMissing) {
		return nil
	}
	client, err := setup.Admin(c)
	if err != nil {
		return nil
	}
	defer client.Close()
	sources, _ := missing.Sources(ctx, client, c)
	for _, t := range sources {
		if t.Near != "" {
			notes = append(notes, newNote(idSourceName, t.Name, "the topic is missing; did you mean "+t.Near+"?", "if so, correct the name in sources"))
		}
	}
	return notes
}
