package sourcelog

import (
	"math"

	"delay-scheduler/delay"
	"delay-scheduler/internal/offset/decide"
	"delay-scheduler/scheduler"
)

// EarlierRules is what a partition's commit says about records that today's rules refuse, and earlier ones may have accepted.
type EarlierRules interface {
	// Defers reports whether the record stays pending until the due time in req.
	Defers(rec *delay.Record, req *delay.Request) bool
	// AcceptsAmbiguous reports whether the record was accepted before delays of ambiguous byte order were refused.
	AcceptsAmbiguous(rec *delay.Record) bool
}

// Unlisted is the EarlierRules of a record that no commit lists as pending, such as one that is not written yet.
type Unlisted struct{}

// Defers implements EarlierRules.
func (Unlisted) Defers(*delay.Record, *delay.Request) bool { return false }

// AcceptsAmbiguous implements EarlierRules.
func (Unlisted) AcceptsAmbiguous(*delay.Record) bool { return false }

// AcceptsAmbiguous implements EarlierRules.
func (r *Rebuild) AcceptsAmbiguous(rec *delay.Record) bool {
	logEnd := rec.Offset + 1 // A later end gives the same answer.
	return delay.FirstOffset(rec) < r.Set.Readings(false, logEnd).StrictFrom()
}

// Defers implements EarlierRules.
func (r *Rebuild) Defers(rec *delay.Record, req *delay.Request) bool {
	if r.Set == nil || rec.Offset < r.Set.Offset {
		return false
	}
	return decide.MayDefer(r.Tracker(rec.Offset), r.TopicID, rec, req)
}

// Outcome is what the scheduler does with a record, unless it is cancelled or held.
type Outcome struct {
	// Request has the due time and the target, unless Refusal is set.
	delay.Request

	Refusal  *delay.Refusal // why the record is dead-lettered at once
	Deferred *delay.Refusal // why it is dead-lettered when due, unless the rules change back
}

// Judge returns what the scheduler does with a record. All code outside the partition loop must ask here, because the rules alone
// do not say whether a refused record stays pending.
func Judge(source scheduler.Source, parser *delay.Parser, rec *delay.Record, earlier EarlierRules) Outcome {
	if parser.Ambiguous(rec) && earlier.AcceptsAmbiguous(rec) {
		previous := parser.StrictFrom(math.MaxInt64)
		defer parser.StrictFrom(previous)
	}
	req, ref := source.Judge(parser, rec)
	if ref == nil || !ref.Reason.Deferrable() {
		return Outcome{Request: req, Refusal: ref}
	}
	deferred, stillRefused := source.JudgePending(parser, rec)
	if stillRefused != nil || !earlier.Defers(rec, &deferred) {
		return Outcome{Request: req, Refusal: ref}
	}
	return Outcome{Request: deferred, Deferred: ref}
}

// RequestedDue returns the due time that a record asks for, even if a target rule or max_delay refuses it. It does not say that the
// record waits until then.
func RequestedDue(source scheduler.Source, parser *delay.Parser, rec *delay.Record) (due int64, ok bool) {
	req, ref := source.JudgePending(parser, rec)
	return req.Due, ref == nil
}
