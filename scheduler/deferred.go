package scheduler

import (
	"go.uber.org/zap"

	"delay-scheduler/delay"
	"delay-scheduler/internal/offset"
	"delay-scheduler/internal/offset/decide"
)

// JudgePending is like Judge, for a record that was pending before the rules changed. If only a target rule or max_delay refuses
// it, the refusal is deferred: the record keeps its due time and target, and Request.Conflict dead-letters it when it is due.
func (s Source) JudgePending(p *delay.Parser, rec *delay.Record) (delay.Request, *delay.Refusal) {
	req, ref := s.Judge(p, rec)
	if ref == nil || !ref.Reason.Deferrable() {
		return req, ref
	}
	deferred, otherRefusal := s.Judge(p.Lenient(), rec)
	if otherRefusal != nil || deferred.DueTooLate() {
		return req, ref
	}
	if deferred.Conflict == nil {
		deferred.Conflict = ref.WhenDue()
	}
	return deferred, nil
}

// judgeAgain returns what intake made of a pending record.
func (sc *scope) judgeAgain(offsets *offset.Tracker, rec *delay.Record) (delay.Request, *delay.Refusal) {
	if offsets.IsDeferred(rec.Offset) {
		return sc.source.JudgePending(sc.parser, rec)
	}
	return sc.source.Judge(sc.parser, rec)
}

// deferRefusal gives a refused record its due time and target, if it may stay pending. It reports whether it did.
func (in *intake) deferRefusal(offsets *offset.Tracker, rec *delay.Record, req *delay.Request, ref *delay.Refusal) bool {
	if !ref.Reason.Deferrable() {
		return false
	}
	deferred, stillRefused := in.source.JudgePending(in.parser, rec)
	if stillRefused != nil || !decide.MayDefer(offsets, in.claim.TopicID, rec, &deferred) {
		return false
	}
	*req = deferred
	return true
}

// markTooLong tells the tracker if a record that waits for the DLQ exceeds max_delay, whichever rule refused it first.
func (in *intake) markTooLong(offsets *offset.Tracker, rec *delay.Record) {
	req, ref := in.source.JudgePending(in.parser, rec)
	if wait := decide.Delay(&req); ref == nil && wait > in.source.Rules.MaxDelay.Milliseconds() {
		offsets.MarkTooLong(rec.Offset, wait)
	}
}

func (in *intake) markDeferred(offsets *offset.Tracker, at int64, why *delay.Refusal) {
	if offsets.Deferred() == 0 {
		in.log.Warn("the configuration refuses pending records: they are dead-lettered when due, unless you correct it and restart",
			zap.Int64("first_offset", at), zap.Error(why))
	}
	offsets.MarkDeferred(at)
}
