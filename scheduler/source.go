package scheduler

import (
	"strconv"
	"time"

	"delay-scheduler/delay"
	"delay-scheduler/offset"
)

// Source is how the records of one topic are understood.
type Source struct {
	Rules  *delay.Rules
	Policy Policy // nil: not a retry source
	// Attempts is how many retries the policy allows. It decides nothing, it is for metrics.
	Attempts int
	// Guard holds back what is due for targets that are out. Nil: nothing is.
	Guard Guard
	// CatchUp is the longest time over which what has waited for a target of a guarded
	// source leaves.
	CatchUp time.Duration
	// Fingerprint covers whatever in the configuration decides dues and verdicts; a
	// completed set written under another one is not believed for such records.
	Fingerprint uint64
	// Candidate says that only a pattern matches the topic, so it is read for good only once
	// a record shows that it is meant for us.
	Candidate bool
	// Carry re-appends pending records to their partition before retention deletes them.
	Carry bool
}

// Judge says when and where a record goes, or why not. It is a function of the record
// and the source alone, so it gives the same answer in every process and after every
// restart.
func (s Source) Judge(p *delay.Parser, rec *delay.Record) (delay.Request, *delay.Refusal) {
	req, ref := p.Parse(rec)
	if ref != nil || s.Policy == nil {
		return req, ref
	}
	// Under another policy the budget might be used up, whatever due time is named.
	req.FromRules = true
	// An attempt that does not count is as if it had not been made.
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

// MarkReread tells a tracker how the first release judges the record that p has just parsed, if it
// may differ from req and ref. Call it before the tracker reads the record.
func (s Source) MarkReread(t *offset.Tracker, hold *offset.Hold, p *delay.Parser, rec *delay.Record, req *delay.Request, ref *delay.Refusal) {
	if !p.Last().Reread {
		return
	}
	was, refused := s.Judge(p.Released(), rec)
	f := offset.Former{Due: was.Due, Lane: offset.LaneOf(was.Target), FromRules: was.FromRules}
	if refused != nil {
		f.Due, f.FromRules = rec.Timestamp, was.FromRules || refused.FromRules
	}
	f.Moved = ref == nil && refused == nil && (req.Due > was.Due || req.Target != was.Target)
	switch {
	case hold.Fate(rec.Offset, f.Due) != offset.Free:
		f.Lane = offset.HeldLane
		t.MarkHeldRefusal(rec.Offset) // No mark covers the held lane, so commits list the record.
	case refused != nil:
		f.Due = offset.Refused
	}
	t.MarkReread(rec.Offset, f)
}
