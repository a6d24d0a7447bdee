package targets

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"delay-scheduler/delay"
	"delay-scheduler/internal/base/human"
	"delay-scheduler/service/cluster/state"
)

// maxNamed is the most redelivery topics that a message names.
const maxNamed = 10

// edit is what a pause or a resume writes to the state topic.
type edit struct {
	entries    []state.Entry // the target's own entry is the last
	redelivery []string      // the target's redelivery topics that exist or are paused
	changed    bool
}

// redeliveryTopics returns a target's redelivery topics (TARGET-GROUP-redelivery) that exist or are paused. The second result
// lists the business topics whose names begin with the target's, such as orders-eu for orders. Their redelivery topics are left
// out, although they match the same pattern.
func (c catalog) redeliveryTopics(target string, exists map[string]bool, pauses state.Pauses) (topics, others []string) {
	for name := range exists {
		if strings.HasPrefix(name, target+"-") && !strings.HasSuffix(name, "-redelivery") && !c.sources.IsSource(name) && !c.isDeadLetter(name) {
			others = append(others, name)
		}
	}
	slices.Sort(others)
	names := slices.AppendSeq(slices.Collect(maps.Keys(exists)), maps.Keys(pauses))
	slices.Sort(names)
	return slices.DeleteFunc(slices.Compact(names), func(name string) bool {
		return pauses.Covering(name) != target && !state.IsRedelivery(name, target, others) || !c.Permitted(name)
	}), others
}

// plan returns the state topic entries to write for a pause, or for a resume if pause is nil.
func (c catalog) plan(r Request, pause *state.Pause, exists map[string]bool, pauses state.Pauses) (edit, error) {
	var e edit
	var others []string
	e.redelivery, others = c.redeliveryTopics(r.Target, exists, pauses)
	before, was := pauses[r.Target]
	if pause == nil {
		if business := pauses.Covering(r.Target); business != "" {
			return e, fmt.Errorf("%w: %s is paused together with %s: resume %s first", ErrInvalid, r.Target, business, business)
		}
		e.planResume(r, pauses)
		return e, nil
	}
	if why := c.refuses(r.Target); why != "" && (!r.Redelivery || e.redelivery == nil) {
		return e, fmt.Errorf("%w: %s", ErrInvalid, why)
	}
	own := *pause
	if was {
		own.Since = before.Since
		if own.Reason == "" {
			own = before
		}
		own.Redelivery = before.Redelivery
		own.Except = before.Except
	}
	if r.Redelivery {
		own.Redelivery = true
		own.Except = others
		// Also pause each existing redelivery topic by name, because the metrics and the status show only those.
		for _, name := range e.redelivery {
			if _, is := pauses[name]; !is {
				e.entries = append(e.entries, state.Entry{Target: name, Pause: pause})
			}
		}
	}
	e.changed = !was || own.Redelivery != before.Redelivery || e.entries != nil
	e.entries = append(e.entries, state.Entry{Target: r.Target, Pause: &own})
	return e, nil
}

func (e *edit) planResume(r Request, pauses state.Pauses) {
	_, e.changed = pauses[r.Target]
	for _, name := range e.redelivery {
		_, own := pauses[name]
		switch pause, paused := pauses.Of(name); {
		case r.Redelivery && own:
			e.entries = append(e.entries, state.Entry{Target: name})
			e.changed = true
		case !r.Redelivery && paused && !own: // Resuming the target must not resume this redelivery topic, so pause it by name.
			e.entries = append(e.entries, state.Entry{Target: name, Pause: &pause})
		}
	}
	e.entries = append(e.entries, state.Entry{Target: r.Target})
}

// warnings returns a warning about the target's redelivery topics that stay unpaused after a pause, or paused after a
// resume. pauses must already include the edit.
func (e *edit) warnings(r Request, pause bool, pauses state.Pauses) []string {
	left := slices.DeleteFunc(slices.Clone(e.redelivery), func(name string) bool {
		_, paused := pauses.Of(name)
		return paused == pause
	})
	switch {
	case len(left) == 0:
		return nil
	case pause:
		return []string{fmt.Sprintf("retries of %s are still sent to %s: include the redelivery topics to pause them too (scheduler targets pause --redelivery)", r.Target, Names(left))}
	}
	return []string{fmt.Sprintf("retries of %s stay paused for %s: include the redelivery topics to resume them too (scheduler targets resume --redelivery)", r.Target, Names(left))}
}

// Names joins topic names for a message, and counts those beyond the first few.
func Names(topics []string) string { return human.List(topics, maxNamed) }

// refuses returns why a topic cannot be paused, or "" if it can. A pause is refused if it would not stop any writes.
func (c catalog) refuses(topic string) string {
	switch {
	case c.isDeadLetter(topic):
		return topic + " is a dead-letter topic, and dead letters cannot be paused: pause the target that the records are meant for"
	case c.Permitted(topic):
		return ""
	case c.sources.IsSource(topic):
		return "no source may send to " + topic + ", which is itself a source: pause the topic that its records are delivered to"
	}
	return "no source may send to " + topic + ", so a pause would have no effect: check the name, and targets.allow and targets.deny in this configuration"
}

func (c catalog) isDeadLetter(topic string) bool {
	return c.config.IsDeadLetter(topic) || strings.HasSuffix(topic, delay.DeadLetterTopic("")) && !c.sources.IsSource(topic)
}

// Pausable reports whether a topic can be paused: a source may send to it, and it is not a dead-letter topic.
func (c catalog) Pausable(topic string) bool { return c.refuses(topic) == "" }
