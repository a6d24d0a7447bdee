package history

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	"delay-scheduler/delay"
	"delay-scheduler/internal/base/safejson"
	groupstatus "delay-scheduler/service/cluster/status"
	"delay-scheduler/service/deadletter"
	"delay-scheduler/service/pending"
	"delay-scheduler/service/targets"
)

// events turns what was read into the sorted events of the history.
func (k *search) events(ctx context.Context) []Event {
	states := sync.OnceValue(func() map[string]targets.Target { return k.readTargets(ctx) })
	events := k.replaysInHeaders()
	lastOrder := map[*keyRecord]int64{}
	for _, r := range k.records {
		own := inSequence(append(k.writes(r), k.outcomes(r, states)...))
		lastOrder[r] = own[len(r.Versions)-1].order
		events = append(events, r.naming(own)...)
	}
	for _, l := range k.letters {
		own := k.letterEvents(l)
		own[0].order = lastOrder[l.of]
		events = append(events, l.of.naming(inSequence(own))...)
	}
	// A cancel that worked is shown once, as the outcome of its record.
	worked := map[delay.Position]bool{}
	for _, e := range events {
		worked[e.Position] = worked[e.Position] || e.Kind == EventCancelled
	}
	events = slices.DeleteFunc(events, func(e Event) bool { return e.Kind == EventCancel && worked[e.Position] })
	slices.SortStableFunc(events, func(a, b Event) int {
		return cmp.Or(cmp.Compare(a.part(), b.part()), cmp.Compare(a.order, b.order))
	})
	return events
}

// naming gives events the record's name. r may be nil.
func (r *keyRecord) naming(events []Event) []Event {
	for i := 0; r != nil && i < len(events); i++ {
		events[i].name = r.last().PrintedName()
	}
	return events
}

// part sorts the records that wait after all that has happened.
func (e Event) part() int {
	if e.Kind == EventWaiting {
		return 1
	}
	return 0
}

// inSequence sets the sort keys of events that follow from each other, so that clocks that disagree cannot swap them.
func inSequence(events []Event) []Event {
	var order int64
	for i := range events {
		order = max(order, events[i].order, events[i].Time.UnixMilli())
		events[i].order = order
	}
	return events
}

// knownTime converts epoch ms. It returns the zero time for a record without a valid timestamp.
func knownTime(ms int64) time.Time {
	if ms <= 0 || ms > delay.LatestTime {
		return time.Time{}
	}
	return safejson.Time(ms)
}

// writes returns an event for each version of a record.
func (k *search) writes(r *keyRecord) (events []Event) {
	for i := range r.Versions {
		v := &r.Versions[i]
		e := Event{Time: knownTime(v.Written), Position: v.Position, DelayID: v.DelayID}
		switch {
		case r.State == pending.StateIgnored:
			e.Kind = EventIgnored
			e.Detail = r.Detail
		case r.isCommand():
			e.Kind = EventCancel
			e.Detail = join(": ", v.PrintedName(), "it is not known to have ended a record of this key")
			e.addOperator(v.Change.By, v.Change.Reason)
		case v.ChangesDue:
			e.Kind = EventRescheduled
			e.Detail = v.PrintedName()
			e.Due = v.Due
			e.addOperator(v.Change.By, v.Change.Reason)
		case i > 0:
			e.Kind = EventCarried
			e.Detail = join(": ", v.PrintedName(), "copied to outlive the retention")
		default:
			k.describeRequest(&e, v, r.in.Source.Rules.Retry)
		}
		events = append(events, e)
	}
	return events
}

// describeRequest fills in the event of the first version of a record that was seen.
func (k *search) describeRequest(e *Event, v *pending.Version, isRetry bool) {
	e.Kind = EventScheduled
	e.Time = knownTime(v.Origin.Timestamp)
	e.Attempt = v.Attempt
	e.Detail = v.PrintedName()
	e.Snoozes = v.Snoozes
	switch {
	case v.Snoozed: // Any error in its headers is that of an earlier failure.
		e.Kind = EventSnoozed
		e.Detail = join("; ", e.Detail, join(": ", k.Cause(&delay.Letter{TargetGroup: v.Failure.TargetGroup}), v.PrintedSnoozes()))
	case isRetry && !v.IsReplay:
		e.Kind = EventFailed
		e.Detail = join("; ", e.Detail, k.Cause(&delay.Letter{TargetGroup: v.Failure.TargetGroup, Class: v.Failure.Class, Message: v.Failure.Message}))
	case v.IsRun && !v.IsReplay:
		e.Kind = EventRun
	}
	if v.Refused != "" {
		e.Detail = join("; ", e.Detail, "refused as "+v.Refused)
	} else {
		e.Due = v.Due
		e.Target = v.Target
	}
	if e.Kind != EventFailed && e.Kind != EventSnoozed && e.Target != "" {
		e.Detail = join(", ", e.Detail, "for "+e.Target)
	}
	if v.IsCopy {
		e.Detail = join("; ", e.Detail, "as a later copy has it")
	}
}

func (e *Event) addOperator(by, reason string) {
	if by != "" {
		e.By = by
		e.Reason = reason
		e.Detail = join(", ", e.Detail, "by "+by, reason)
	}
}

// outcomes returns what became of a record, except for the dead letters that have events of their own.
func (k *search) outcomes(r *keyRecord, states func() map[string]targets.Target) []Event {
	if !r.hasOutcome() {
		return nil
	}
	proven := k.provenOutcomes(r)
	switch state := r.State; {
	case state == pending.StateHeld:
		return append(proven, r.delivery.qualify(k.waiting(r, states)))
	case r.provenSent() || r.deadLettered:
		return proven
	case state == pending.StatePending:
		return []Event{k.waiting(r, states)}
	case r.cancelledInTime():
		return []Event{k.provenCancellation(r)}
	case r.cancelExplainsMiss():
		e := r.delivery.withMiss(r.cancellation())
		e.Detail += "; this rests on the search"
		return []Event{e}
	}
	return []Event{r.delivery.qualify(k.unprovenOutcome(r))}
}

// cancelledInTime reports whether the source and the commit prove a cancel or replacement. They do not for one with another key,
// whose effect depended on the setting names at that time.
func (r *keyRecord) cancelledInTime() bool {
	collides := r.Ender.OtherKey && !r.Ender.Control
	return !r.Ender.Position.IsZero() && !r.InDoubt && !collides
}

const crashCaveat = "a scheduler that crashed after its due time may have sent it first"

// provenCancellation returns the event of a record that is cancelledInTime. No commit knows of a send just before a crash, so
// only the target can rule that out for a record that was due before its cancel took effect.
func (k *search) provenCancellation(r *keyRecord) Event {
	e := r.cancellation()
	neverArrived := r.delivery.missed() && r.delivery.holdsOlder && !r.delivery.mayHaveExpired()
	neverDue := r.NotDue || r.Ender.Timely && (r.Named || r.Confirmed)
	if !neverDue && !neverArrived && !k.Config.ExactlyOnce() {
		e.Verification = NotVerified
		e.unverified = crashCaveat
		e.Detail = join("; ", e.Detail, crashCaveat)
	}
	return e
}

// unprovenOutcome returns the outcome of a record that does not wait, and that no other topic has.
func (k *search) unprovenOutcome(r *keyRecord) Event {
	inDoubt := r.State == pending.StateUnknown || r.InDoubt
	switch {
	case r.Dropped:
		return r.outcome(EventDropped, r.Detail+"; it may have been sent before")
	case r.State == pending.StateDone:
		return k.completion(r)
	case inDoubt:
		e := r.outcome(EventUnknown, r.Detail)
		e.mayBeCancelled = !r.Ender.Position.IsZero()
		return e
	}
	return r.cancellation()
}

// provenOutcomes returns what other records prove about a record, whatever the commit says. After a crash, it may be both
// sent and dead-lettered.
func (k *search) provenOutcomes(r *keyRecord) (events []Event) {
	if r.provenSent() {
		events = append(events, r.sent())
	}
	if r.deadLettered && !slices.ContainsFunc(k.letters, func(l *letter) bool { return l.of == r }) {
		events = append(events, r.outcome(EventUnknown, "it has a dead letter, which is older than those that are shown"))
	}
	return events
}

// outcome returns an event of a record's last version. Its own time is not known.
func (r *keyRecord) outcome(kind EventKind, detail string) Event {
	v := r.last()
	e := Event{Kind: kind, Position: v.Position, DelayID: v.DelayID, Attempt: v.Attempt, Snoozes: v.Snoozes}
	subject := join(", ", v.PrintedName(), attemptText(v))
	if v.Snoozed {
		subject = cmp.Or(subject, "a record") + " (" + v.PrintedSnoozes() + ")"
	}
	e.Detail = join(": ", subject, detail)
	if kind == EventWaiting {
		e.sentence = cmp.Or(subject, "a record") + " waits " + detail
	}
	if v.Refused != "" {
		return e
	}
	e.Target = v.Target
	if kind == EventSent || kind == EventWaiting {
		e.Time = v.Due
		e.TimeOf = timeOfDue
	} else if !r.Ender.Position.IsZero() {
		e.order = r.Ender.Written
	}
	return e
}

// attemptText returns "attempt 2 of 5" for a retry, and "" for any other record.
func attemptText(v *pending.Version) string {
	if v.Attempt <= 0 {
		return ""
	}
	return "attempt " + v.PrintedAttempt()
}

// sent returns the event of a record that is proven to be sent.
func (r *keyRecord) sent() Event {
	if d := r.delivery; d.found() {
		e := r.outcome(EventSent, "found at "+d.at.String())
		e.Verification = Found
		e.Target = d.at.Topic
		e.FoundAt = d.at
		e.FoundTimestamp = knownTime(d.timestamp)
		return e
	}
	e := r.outcome(EventSent, "a later record has its delay-id")
	e.Verification = Received
	return e
}

// completion returns the outcome of a record that the commit has complete, and of which no dead letter was seen.
func (k *search) completion(r *keyRecord) Event {
	v := r.last()
	dueTooLate := !v.Expires.IsZero() && v.Expires.Before(v.Due)
	switch {
	case v.Refused != "" || dueTooLate:
		return r.outcome(EventUnknown, "it is complete and should have been dead-lettered, but no dead letter was seen")
	case slices.ContainsFunc(r.Versions, func(v pending.Version) bool { return v.Listed }):
		return r.outcome(EventUnknown, "sent or cancelled: an operator cancelled an earlier offset of it, which counts only if the copy was rejected")
	case r.Unsent || r.NotDue:
		return r.outcome(EventUnknown, "it is complete before its turn, as after a reset of the group's offsets")
	}
	var e Event
	switch why := k.whyLetterMayBeUnseen(r); {
	case why != "":
		e = r.outcome(EventUnknown, "it is complete, and may have been dead-lettered: "+why)
	case r.delivery.missed() || r.delivery.mayHaveExpired():
		e = r.outcome(EventUnknown, "it is complete, as it would also be after a drop, a reset or a change of configuration")
	default:
		return r.outcome(EventSent, "to "+v.Target+", unless it was dropped or skipped")
	}
	e.order = v.Due.UnixMilli()
	return e
}

func (r *keyRecord) cancellation() Event {
	e := Event{Kind: EventCancelled, Time: knownTime(r.Ender.Written), Position: r.Ender.Position, DelayID: r.last().DelayID, Detail: r.last().PrintedName()}
	if r.Ender.Replaces {
		e.Kind = EventReplaced
	}
	switch by := r.Ender; {
	case by.Change.By != "":
		e.addOperator(by.Change.By, by.Change.Reason)
	case by.Control:
		e.Detail = join(", ", e.Detail, "by an operator")
	case by.OtherKey:
		e.Detail = join(", ", e.Detail, "by a record with another key")
	default:
		e.Detail = join(", ", e.Detail, "by the producer")
	}
	return e
}

// letterEvents returns a dead letter's own event, and those that the store has about it.
func (k *search) letterEvents(l *letter) []Event {
	first := Event{Kind: EventDeadLettered, Time: knownTime(l.Died), Position: l.at, Reason: string(l.Reason)}
	first.Detail = join("; ", first.Reason, k.Cause(&l.Letter))
	if l.of != nil {
		first.DelayID = l.of.last().DelayID
		first.Detail = join(": ", l.of.last().PrintedName(), first.Detail)
	}
	first.open = l.incident != nil && l.incident.State == deadletter.Open
	events := []Event{first}
	for i := range l.replays {
		replay := &l.replays[i]
		e := Event{Kind: EventReplayed, Time: replay.Began, TimeOf: timeOfReplay, Position: l.at}
		e.addOperator(replay.Request.By, replay.Request.Note)
		events = append(events, e)
	}
	if l.incident == nil {
		return events
	}
	closed := Event{Position: l.at, Detail: l.incident.Note, Reason: l.incident.Note}
	switch state := l.incident.State; {
	case state == deadletter.Resolved:
		closed.Kind = EventResolved
	case state == deadletter.Discarded:
		closed.Kind = EventDiscarded
	case state == deadletter.Replayed && len(l.replays) == 0:
		closed.Kind = EventReplayed
	default:
		return events
	}
	return append(events, closed)
}

// replaysInHeaders returns the replays that the store did not report, but whose records came back.
func (k *search) replaysInHeaders() []Event {
	var all []*delay.Letter
	for _, r := range k.records {
		all = append(all, &r.last().Failure)
	}
	stored := map[delay.Position][]deadletter.Replay{}
	for _, l := range k.letters {
		all = append(all, &l.Letter)
		stored[l.at] = l.replays
	}
	events := []Event{}
	for _, l := range all {
		if l.ReplayedFrom.IsZero() || l.ReplayedFrom.Offset < 0 {
			continue
		}
		e := Event{Kind: EventReplayed, Time: knownTime(l.ReplayedAt), Position: l.ReplayedFrom, Detail: "as the headers of a later record say"}
		e.order = cmp.Or(l.ReplayedAt, l.Died)
		reported := slices.ContainsFunc(stored[e.Position], func(r deadletter.Replay) bool { return k.ranAt(&r, e.Time) })
		if !reported && !slices.Contains(events, e) {
			events = append(events, e)
		}
	}
	return events
}

func (k *search) ranAt(r *deadletter.Replay, at time.Time) bool {
	skew := k.Config.Clock.MaxSkew
	over := !r.Ended.IsZero() && at.After(r.Ended.Add(skew))
	return !over && !at.Before(r.Began.Add(-skew))
}

// Wait says what a pending record waits for.
type Wait string

// The values of Wait.
const (
	WaitTime      Wait = "time"
	WaitHold      Wait = "hold"
	WaitPause     Wait = "pause"
	WaitTenant    Wait = "tenant_pause"
	WaitScheduler Wait = "scheduler"
	WaitTarget    Wait = "failing_target"
	WaitBreaker   Wait = "circuit_breaker"
	WaitLimit     Wait = "limit"
	WaitUnknown   Wait = "unknown"
)

// waiting returns the event of a pending or held record.
func (k *search) waiting(r *keyRecord, states func() map[string]targets.Target) Event {
	v := r.last()
	wait, detail := k.waitOf(r, states)
	if v.Expired || v.Refused != "" {
		detail += "; it will be dead-lettered"
	}
	e := r.outcome(EventWaiting, detail)
	e.WaitsFor = wait
	return e
}

func (k *search) waitOf(r *keyRecord, states func() map[string]targets.Target) (Wait, string) {
	v := r.last()
	switch {
	case r.State == pending.StateHeld:
		return WaitHold, "for a decision on a hold; " + r.Detail
	case !r.Invalid && v.Due.After(k.basis.At):
		return WaitTime, "for its due time"
	}
	return WaitOfDue(states()[v.Target], v.IsRetry(), k.basis.Members)
}

// WaitOfDue says what keeps a due record from its target. The text continues "it waits".
func WaitOfDue(t targets.Target, isRetry bool, members int) (Wait, string) {
	var reported targets.Status
	if t.Status != nil {
		reported = *t.Status
	}
	switch {
	case t.Paused:
		e := Event{Detail: "for " + t.Name + ", which is paused"}
		e.addOperator(t.Pause.By, t.Pause.Reason)
		return WaitPause, e.Detail
	case members == 0:
		return WaitScheduler, "for a scheduler, because none is running"
	case reported.Failure == targets.FailureAll:
		return WaitTarget, join(": ", "for "+t.Name+", which is failing", reported.LastError)
	case reported.Failure == targets.FailurePartitions:
		return WaitTarget, join(": ", "possibly for "+t.Name+", of which some partitions are failing", reported.LastError)
	case reported.Failure == targets.FailureBreaker && isRetry:
		return WaitBreaker, "for the open circuit breaker of " + t.Name
	case t.PausedTenants > 0 && t.Limit != "":
		return WaitTenant, "possibly for a pause of its tenant, or for the rate limit of " + t.Name + ", " + t.Limit
	case t.PausedTenants > 0:
		return WaitTenant, "possibly for a pause of its tenant (see scheduler targets list)"
	case t.Limit != "" && reported.Limited > 0:
		return WaitLimit, "for the rate limit of " + t.Name + ", " + t.Limit
	case t.Limit != "":
		return WaitLimit, "possibly for the rate limit of " + t.Name + ", " + t.Limit
	}
	return WaitUnknown, "for no known reason; it may have been sent since the last commit"
}

// readTargets returns the targets' pauses, limits and failures, by name.
func (k *search) readTargets(ctx context.Context) map[string]targets.Target {
	list, err := k.listTargets(ctx)
	if err != nil {
		list.Note = err.Error()
	}
	if why := join("; ", append(list.Warnings, list.Note)...); why != "" {
		k.addGap(GapTargets, "Some reasons for which due records wait: "+why)
	}
	states := map[string]targets.Target{}
	for _, t := range list.Targets {
		states[t.Name] = t
	}
	return states
}

func (k *search) listTargets(ctx context.Context) (targets.List, error) {
	ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	service, err := targets.NewService(k.Config, k.Log)
	if err != nil {
		return targets.List{}, err
	}
	defer service.Close()
	if k.basis.Members == 0 {
		return service.List(ctx)
	}
	return service.ListWith(ctx, k.groupView(ctx), true)
}

func (k *search) groupView(ctx context.Context) *groupstatus.View {
	ctx, cancel := context.WithTimeout(ctx, lookupTimeout/2) // Leave time to read the pauses.
	defer cancel()
	if k.lookups.Group != nil {
		return k.lookups.Group(ctx)
	}
	view, err := groupstatus.Read(ctx, k.Config)
	if err != nil {
		return &groupstatus.View{Unreachable: err.Error()}
	}
	return view
}
