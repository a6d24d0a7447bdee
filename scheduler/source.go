package scheduler

import (
	"strconv"
	"time"

	"delay-scheduler/delay"
	"delay-scheduler/internal/offset"
)

// Source holds the settings by which the records of one source topic are scheduled.
type Source struct {
	Rules  *delay.Rules
	Policy Policy // nil: not a retry source
	// Attempts is how many retries the policy allows. It is used only for metrics and histories.
	Attempts int
	// Guard is the circuit breaker that delays retries for failing targets. It may be nil.
	Guard Guard
	// CatchUp is the longest time over which a target's backlog is spread after its circuit breaker closes.
	CatchUp time.Duration
	// Fingerprint is a hash of the settings that decide due times and which records are dead-lettered. A commit with another
	// fingerprint cannot tell whether the records that depend on those settings were sent.
	Fingerprint uint64
	// Candidate means that only a pattern matches the topic. It is not scheduled until a record has scheduler headers.
	Candidate bool
	// Carry re-appends pending records to their partition before retention deletes them.
	Carry bool
	// CarryAuto does so only for records that would not leave in time. Carry overrides it.
	CarryAuto bool
	// NamesPerKey makes a cancel or replacement match only records with the same key, not all in the partition with that delay-name.
	// A change applies only to records that no owner of the partition has read yet.
	NamesPerKey bool
	// DueOrder makes a target's overdue records leave in order of due time. Sending then waits while a backlog is read.
	DueOrder bool
	// Mask hides the values of sensitive headers where a refusal is logged or shown. It may be nil.
	Mask interface {
		Refusal(rec *delay.Record, ref *delay.Refusal) string
	}
}

// MaskedDetail returns the detail of a record's refusal for a log or a page. The dead letter gets the unmasked one.
func (s Source) MaskedDetail(rec *delay.Record, ref *delay.Refusal) string {
	if s.Mask == nil {
		return ref.Detail
	}
	return s.Mask.Refusal(rec, ref)
}

// Judge returns a record's due time and target, or why it must be dead-lettered. It depends only on the record and the
// source, so it gives the same answer in every process and after every restart.
func (s Source) Judge(p *delay.Parser, rec *delay.Record) (delay.Request, *delay.Refusal) {
	req, ref := p.Parse(rec)
	if ref != nil || s.Policy == nil {
		return req, ref
	}
	// A retry always depends on the source's settings, even if a header gives its due time: they decide if it is dead-lettered.
	req.FromRules = true
	// Attempts made during an outage of the consumer (excused ones) do not count against the retry limit.
	interval, why := s.Policy.Next(req.Attempt-req.Excused, p.RetryIdentity(rec), req.Base, req.FirstFailure)
	if why != "" && req.Excused > 0 {
		why += ", and " + strconv.Itoa(int(req.Excused)) + " more did not count"
	}
	if why != "" {
		return req, &delay.Refusal{Reason: delay.ReasonMaxRetryExceeded, Detail: why, FromRules: true}
	}
	if req.HasDue {
		return req, nil
	}
	return req, p.After(&req, interval)
}

// MarkReread handles a record whose headers the writer of a stored commit may have parsed differently. It gives the offset
// tracker the due time and target of that former reading. Call it after parsing the record and before tracking it.
func (s Source) MarkReread(t *offset.Tracker, hold *offset.Hold, p *delay.Parser, rec *delay.Record, req *delay.Request, ref *delay.Refusal) {
	if !p.Last().Reread {
		return
	}
	was, refused := s.Judge(p.Released(), rec)
	f := offset.Former{Due: was.Due, Lane: offset.LaneOf(was.Target), FromRules: was.FromRules}
	if refused != nil {
		f.Due = rec.Timestamp
		f.FromRules = was.FromRules || refused.FromRules
	}
	switch {
	case hold.Fate(rec.Offset, f.Due) != offset.Free:
		f.Lane = offset.HeldLane
		t.MarkHeldRefusal(rec.Offset) // Commits cannot describe a held record by due time, so make them list its offset.
	case refused != nil:
		f.Due = offset.Refused
	}
	t.MarkReread(rec.Offset, f)
}
