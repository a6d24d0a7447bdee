// Package history tells what happened to the records of one key. It takes their states from package pending, and adds what the
// dead-letter topics, the incident store and the targets say. It keeps no state between calls.
package history

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"delay-scheduler/delay"
	"delay-scheduler/internal/base/human"
	"delay-scheduler/service/pending"
)

// Timeline is the history of one record key.
type Timeline struct {
	// Key is in the notation that commands accept, or <masked>. It is empty if a name or delay-id led to no key.
	Key     string        `json:"key,omitempty"`
	Summary string        `json:"summary"`
	Events  []Event       `json:"events"` // oldest first, and then the records that wait
	Topics  []string      `json:"topics"` // the topics of which at least one partition was read
	Gaps    []Gap         `json:"gaps"`
	Basis   pending.Basis `json:"basis"`
	// Schedules has the recurring schedules whose name is the key. It is nil if there is no schedule topic.
	Schedules *pending.Schedules `json:"schedules,omitempty"`
}

// EventKind says what happened in an Event.
type EventKind string

// These events are records that were written to a source.
const (
	EventScheduled   EventKind = "scheduled"
	EventRun         EventKind = "run"     // a recurring schedule wrote the record
	EventFailed      EventKind = "failed"  // a consumer asked for a retry
	EventSnoozed     EventKind = "snoozed" // a consumer put the record off without failing
	EventRescheduled EventKind = "rescheduled"
	EventCarried     EventKind = "carried"
	EventCancel      EventKind = "cancel" // a cancel that is not known to have ended a record of this key
	EventIgnored     EventKind = "ignored"
)

// These events say what became of a record.
const (
	EventWaiting      EventKind = "waiting"
	EventSent         EventKind = "sent"
	EventCancelled    EventKind = "cancelled"
	EventReplaced     EventKind = "replaced"
	EventDropped      EventKind = "dropped"
	EventDeadLettered EventKind = "dead-lettered"
	EventUnknown      EventKind = "unknown"
)

// These events say what became of a dead letter.
const (
	EventReplayed  EventKind = "replayed"
	EventResolved  EventKind = "resolved"
	EventDiscarded EventKind = "discarded"
)

// The values of Event.TimeOf.
const (
	timeOfDue    = "due"
	timeOfReplay = "replay_start"
)

// Verification is the result of the search for a record in its target.
type Verification string

// The results of that search.
const (
	Found       Verification = "found"
	Received    Verification = "received" // it was not found, but a retry or dead letter has its delay-id
	Missed      Verification = "not_found"
	NotVerified Verification = "not_verified" // the target could not tell, so the event's kind follows from the commit alone
)

// Event is one line of a Timeline.
type Event struct {
	Kind EventKind `json:"kind"`
	Time time.Time `json:"time,omitzero"`
	// TimeOf is set if nothing records when the event happened. It says which earlier moment Time is instead.
	TimeOf   string         `json:"time_of,omitempty"`
	Position delay.Position `json:"position"`           // the record that shows the event
	DelayID  string         `json:"delay_id,omitempty"` // the source record that the event is about
	Detail   string         `json:"detail,omitempty"`
	Due      time.Time      `json:"due,omitzero"` // the due time that the event set
	Target   string         `json:"target,omitempty"`
	Attempt  int32          `json:"attempt,omitempty"`
	Snoozes  int            `json:"snoozes,omitempty"` // how often the record had been snoozed, including a snooze that the event is about
	WaitsFor Wait           `json:"waits_for,omitempty"`
	By       string         `json:"by,omitempty"`
	Reason   string         `json:"reason,omitempty"` // the operator's, or the dlq-reason

	Verification   Verification   `json:"verification,omitempty"`
	FoundAt        delay.Position `json:"found_at,omitzero"` // the record in the target
	FoundTimestamp time.Time      `json:"found_timestamp,omitzero"`

	order      int64  // the sort key, in epoch ms; it never falls among the events of one record
	unverified string // the reason for NotVerified
	name       string // the printed delay-name of the record that an outcome is about
	open       bool
	sentence   string

	mayBeCancelled bool // an unknown outcome with a cancel or replacement that may have come late
}

// Sentence returns the detail of a waiting record as a whole sentence, such as "attempt 2 of 5 waits for its due time".
func (e Event) Sentence() string { return e.sentence }

// IsOpen reports whether the event is a dead letter that is open in the incident store, and so can be replayed.
func (e Event) IsOpen() bool { return e.open }

// Label returns the kind as pages and tables show it.
func (e Event) Label() string {
	switch {
	case e.isUnverified():
		return string(e.Kind) + ", not verified"
	case e.isNotFound():
		return "not found"
	}
	return string(e.Kind)
}

func (e Event) isUnverified() bool { return e.Verification == NotVerified && e.Kind != EventWaiting }

func (e Event) isNotFound() bool {
	return e.Verification == Missed && e.Kind == EventUnknown && !e.mayBeCancelled
}

// TimeNote returns the words to show beside a Time that is not the event's own.
func (e Event) TimeNote() string { return strings.ReplaceAll(e.TimeOf, "_", " ") }

// OfDeadLetter reports whether Position is in a dead-letter topic.
func (e Event) OfDeadLetter() bool { return e.Kind == EventDeadLettered || e.closesDeadLetter() }

func (e Event) closesDeadLetter() bool {
	switch e.Kind {
	case EventReplayed, EventResolved, EventDiscarded:
		return true
	default:
		return false
	}
}

// GapKind says why a search did not see something.
type GapKind string

// The kinds of gap.
const (
	GapDeleted     GapKind = "deleted"
	GapCompacted   GapKind = "compacted"
	GapForbidden   GapKind = "forbidden"
	GapMissing     GapKind = "missing"
	GapUnreadable  GapKind = "unreadable"
	GapTransaction GapKind = "transaction"
	GapSources     GapKind = "sources"
	GapPartitions  GapKind = "partitions"
	GapWindow      GapKind = "window"
	GapLimit       GapKind = "limit"
	GapNoKey       GapKind = "no_key"
	GapStore       GapKind = "store"
	GapTargets     GapKind = "targets"
)

// Gap is something that a search did not see.
type Gap struct {
	Kind   GapKind  `json:"kind"`
	Detail string   `json:"detail"`
	Places []string `json:"places,omitempty"` // topics, partitions or offset ranges
}

// String returns the detail with the first few places.
func (g Gap) String() string {
	if len(g.Places) == 0 {
		return g.Detail
	}
	return g.Detail + " (" + firstFew(g.Places) + ")"
}

// HasFailures reports whether a source or a dead-letter topic could not be read.
func (t *Timeline) HasFailures() bool { return slices.ContainsFunc(t.Gaps, Gap.isFailure) }

func (g Gap) isFailure() bool { return g.Kind == GapUnreadable || g.Kind == GapForbidden }

// Scope says what was read, and what no history can show.
func (t *Timeline) Scope() string {
	read := "No topic was read."
	if len(t.Topics) > 0 {
		read = "Read " + firstFew(t.Topics) + "."
	}
	return fmt.Sprintf("%s A pattern finds no topic that the ACLs hide. Up to %d MiB of the targets are searched. "+
		`"sent" does not say that a consumer succeeded.`, read, TargetBytes>>20)
}

func firstFew(all []string) string {
	const few = 6
	if len(all) <= few {
		return strings.Join(all, ", ")
	}
	return fmt.Sprintf("%s and %d more", strings.Join(all[:few], ", "), len(all)-few)
}

// maxLeads is how many timers a summary names.
const maxLeads = 4

// summarize returns the latest outcomes among sorted events, and counts the others that may need attention.
func summarize(events []Event) string {
	if len(events) == 0 {
		return "no record was seen"
	}
	var outcomes []Event
	cancels := 0 // those since the last record was written, and with no known effect
	counts := map[EventKind]int{}
	open := map[delay.Position]bool{}
	for _, e := range events {
		counts[e.Kind]++
		switch e.Kind {
		case EventDeadLettered:
			open[e.Position] = true
		case EventReplayed, EventResolved, EventDiscarded:
			delete(open, e.Position)
		case EventSent, EventCancelled, EventReplaced, EventDropped, EventUnknown:
		case EventScheduled, EventRun, EventFailed, EventSnoozed:
			cancels = 0
			continue
		case EventCancel:
			cancels++
			continue
		default:
			continue
		}
		outcomes = append(outcomes, e)
	}
	leads, earlier := splitLeads(outcomes)
	for _, e := range leads {
		counts[e.Kind]--
		delete(open, e.Position)
	}
	summary := join("; ", leadText(leads), contrast(leads, counts, cancels), counted(counts[EventWaiting], "waiting"),
		counted(len(open), "dead-lettered earlier"), counted(counts[EventUnknown], "earlier with an unknown outcome"), unverifiedText(earlier, leads))
	return cmp.Or(summary, "no scheduled record was seen")
}

// splitLeads returns the outcomes that a summary begins with, oldest first, and the others. It begins with the last outcome.
// If that is a named timer's, it also has the last of each other name.
func splitLeads(outcomes []Event) (leads, earlier []Event) {
	seen := map[string]bool{}
	for _, e := range slices.Backward(outcomes) {
		isNewName := e.name != "" && !seen[e.name]
		seen[e.name] = true
		if len(leads) == 0 || isNewName && leads[0].name != "" && len(leads) < maxLeads {
			leads = append(leads, e)
		} else {
			earlier = append(earlier, e)
		}
	}
	slices.Reverse(leads)
	slices.Reverse(earlier)
	return leads, earlier
}

func leadText(leads []Event) string {
	if len(leads) == 1 {
		return leads[0].outcomeText()
	}
	var parts []string
	for _, e := range leads {
		parts = append(parts, e.name+" "+e.outcomeText())
	}
	return join("; ", parts...)
}

// contrast counts the sends behind an outcome that reads as "never sent", and the cancels behind a send.
func contrast(leads []Event, earlier map[EventKind]int, laterCancels int) string {
	has := func(kinds ...EventKind) bool {
		return slices.ContainsFunc(leads, func(e Event) bool { return slices.Contains(kinds, e.Kind) })
	}
	var parts []string
	if has(EventCancelled, EventReplaced, EventDropped) {
		parts = append(parts, counted(earlier[EventSent], "sent earlier"))
	}
	if has(EventSent) {
		parts = append(parts, counted(earlier[EventCancelled], "cancelled earlier"))
	}
	if has(EventSent) && laterCancels > 0 {
		parts = append(parts, human.Plural(laterCancels, "later cancel"))
	}
	return join("; ", parts...)
}

// unverifiedText counts the earlier outcomes that are not verified, with the last one's reason unless a lead has it.
func unverifiedText(earlier, leads []Event) string {
	earlier = slices.DeleteFunc(earlier, func(e Event) bool { return !e.isUnverified() })
	if len(earlier) == 0 {
		return ""
	}
	text := counted(len(earlier), "earlier not verified")
	why := earlier[len(earlier)-1].unverified
	if slices.ContainsFunc(leads, func(e Event) bool { return e.unverified == why }) {
		return text
	}
	return text + " (" + why + ")"
}

func (e Event) outcomeText() string {
	switch {
	case e.closesDeadLetter():
		return "dead-lettered, then " + e.Label()
	case e.isUnverified():
		return e.Label() + " (" + e.unverified + ")"
	case e.isNotFound():
		return e.Label() + " in " + e.Target
	}
	return e.Label()
}

func counted(n int, what string) string {
	if n == 0 {
		return ""
	}
	return fmt.Sprintf("%d %s", n, what)
}

// join is like strings.Join, but leaves out empty parts.
func join(separator string, parts ...string) string {
	return strings.Join(slices.DeleteFunc(slices.Clone(parts), func(part string) bool { return part == "" }), separator)
}

func utc(t time.Time) string { return t.UTC().Format("2006-01-02T15:04:05.000Z") }

func invalidf(format string, args ...any) error {
	return &pending.InvalidError{Reason: fmt.Sprintf(format, args...)}
}
