package records

import (
	"cmp"
	"slices"
	"strings"

	"delay-scheduler/service/history"
)

// timeline is a key's history as the page shows it.
type timeline struct{ *history.Timeline }

// Next returns the waiting record that is due first, or nil.
func (t timeline) Next() *history.Event {
	i := slices.IndexFunc(t.Events, func(e history.Event) bool { return e.Kind == history.EventWaiting })
	if i < 0 {
		return nil
	}
	return &t.Events[i]
}

// Last returns the newest event, or nil.
func (t timeline) Last() *history.Event {
	if len(t.Events) == 0 {
		return nil
	}
	return &t.Events[len(t.Events)-1]
}

var gapLabels = map[history.GapKind]string{
	history.GapDeleted:     "deleted offsets",
	history.GapCompacted:   "compacted dead letters",
	history.GapForbidden:   "forbidden topics",
	history.GapMissing:     "missing topics",
	history.GapUnreadable:  "unreadable partitions",
	history.GapTransaction: "open transactions",
	history.GapSources:     "other sources",
	history.GapPartitions:  "other partitions",
	history.GapWindow:      "earlier records",
	history.GapLimit:       "the oldest records",
	history.GapNoKey:       "retries",
	history.GapStore:       "replays and decisions",
	history.GapTargets:     "the state of targets",
}

// Caveats says in one line why the history may be incomplete. It is empty if nothing suggests that.
func (t timeline) Caveats() string {
	var unseen, sentences []string
	for _, g := range t.Gaps {
		unseen = append(unseen, cmp.Or(gapLabels[g.Kind], string(g.Kind)))
	}
	if len(unseen) > 0 {
		sentences = append(sentences, "Not seen: "+strings.Join(unseen, ", ")+".")
	}
	if t.Basis.Members == 0 {
		sentences = append(sentences, "No scheduler is running.")
	}
	if len(t.Basis.Notes) > 0 {
		sentences = append(sentences, "The search has warnings.")
	}
	return strings.Join(sentences, " ")
}

// Tone returns the colour of an event. None is green, because no event proves that a consumer succeeded.
func (timeline) Tone(e history.Event) string {
	if e.Verification == history.NotVerified {
		return "warn"
	}
	switch e.Kind {
	case history.EventDeadLettered:
		return "bad"
	case history.EventFailed, history.EventDropped, history.EventUnknown:
		return "warn"
	case history.EventSent, history.EventReplayed, history.EventSnoozed:
		return "info"
	case history.EventWaiting:
		if e.WaitsFor == history.WaitTime {
			return "info"
		}
		return "warn"
	default:
		return "unknown"
	}
}
