package pending

import (
	"delay-scheduler/delay"
	"delay-scheduler/internal/decide"
)

// judge returns a record's due time and target, or why it goes to the DLQ at once. isDeferred is true if the rules refuse the
// record, and the scheduler keeps it until it is due.
func (c *classifier) judge(rec *delay.Record, e *effect) (req delay.Request, ref *delay.Refusal, isDeferred bool) {
	req, ref = c.p.source.Judge(c.parser, rec)
	if ref == nil || e.verdict == rejected {
		return req, ref, false
	}
	record := decide.Record{Record: rec, Request: &req, Refusal: ref, Copy: c.p.reader.CopyOf(rec, e.Effect)}
	if !decide.MayDefer(c.situation(rec.Offset, e), record) {
		return req, ref, false
	}
	req, ref = c.p.source.JudgePending(c.parser, rec)
	return req, ref, ref == nil
}
