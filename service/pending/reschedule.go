package pending

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"delay-scheduler/delay"
	"delay-scheduler/internal/base/safejson"
	"delay-scheduler/internal/base/wall"
	"delay-scheduler/internal/offset"
)

// A reschedule appends a copy of the record with the new due time. The scheduler that owns the partition accepts the copy
// only if the original is still pending. So the copy has no effect if the original was sent, cancelled or copied just
// before. If no scheduler can accept copies, a named record is replaced instead; see replace.go.

// reschedule gives the records in todo the requested due time. It appends their copies in the order that the operator's preview
// showed, because the scheduler sends records with equal due times in offset order.
func (c *changer) reschedule(ctx context.Context, todo []entry) error {
	return inBatches(ctx, c.p.inOrder(todo), loadBytes/recordOverhead, func(next []entry) (int, error) {
		n, again, err := c.rescheduleSome(ctx, next, false)
		for view := c; len(again) > 0 && err == nil; {
			var found []entry
			if view, found, err = view.lookUp(ctx, again); err != nil || len(found) == 0 {
				break
			}
			var loaded int
			loaded, again, err = view.rescheduleSome(ctx, found, true)
			again = append(again, found[loaded:]...)
		}
		return n, err
	})
}

// rescheduleSome fetches the first n records of next, as many as fit in memory, and reschedules them in batches. It fetches
// them all at once because they are not in offset order: a fetch for each batch would read the log many times.
//
// It stops early if a record has moved to a new offset, or if the scheduler rejects a rescheduled copy. The result "again" then
// lists the unfinished records, for the caller to find with lookUp. Pass fresh if next comes straight from lookUp: the first
// batch is then written even if one of its records has moved.
func (c *changer) rescheduleSome(ctx context.Context, next []entry, fresh bool) (n int, again []entry, err error) {
	records, n, err := c.p.load(ctx, c.reader, next)
	if err != nil {
		return 0, nil, err
	}
	moved := func(e entry) bool { return len(c.w.copies[e.offset]) > 0 }
	for todo := next[:n]; len(todo) > 0; fresh = false {
		if err := c.beginBatch(ctx); err != nil {
			return n, nil, err
		}
		batch, whyNoCopy := c.nextBatch(todo, records)
		switch {
		case whyNoCopy != "":
			err = c.replaceBatch(ctx, batch, records, whyNoCopy)
		case !fresh && !c.DryRun && slices.ContainsFunc(batch, moved):
			return n, slices.Clone(todo), nil
		default:
			again, err = c.copyBatch(ctx, batch, records)
		}
		todo = todo[len(batch):]
		if len(again) > 0 || err != nil {
			return n, append(again, todo...), err
		}
	}
	return n, nil, nil
}

// beginBatch connects the producer and reads the log to its end. Before the first copy is written, it also asks the scheduler to
// list rejected copies in its commits. Without that list, the partition's next owner could accept the copy of a record that was
// already sent.
func (c *changer) beginBatch(ctx context.Context) error {
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	if err := c.connect(ctx); err != nil {
		return err
	}
	if !c.DryRun && c.owner.missing == "" && c.owner.answer == nil {
		if _, err := c.submit(ctx); err != nil {
			return err
		}
	}
	return c.catchUp(ctx)
}

// nextBatch returns the first records of todo that can be rescheduled in the same way. whyNoCopy is empty if that way is a
// copy for the scheduler to accept. Otherwise it says why the records must be replaced instead.
func (c *changer) nextBatch(todo []entry, records map[int64]*delay.Record) (_ []entry, whyNoCopy string) {
	parser := c.p.newParser()
	now := wall.Now()
	why := func(e entry) string { return c.whyNoCopy(e, records[e.offset], parser, now) }
	whyNoCopy = why(todo[0])
	most := offset.MaxCopiesPerRequest
	if whyNoCopy != "" {
		most = delay.MaxControlOffsets
	}
	n := 1
	for n < min(most, len(todo)) && why(todo[n]) == whyNoCopy {
		n++
	}
	return todo[:n], whyNoCopy
}

// whyNoCopy returns why a record cannot be rescheduled with a copy that the scheduler accepts, or "" if it can. A
// replacement by delay-name may still work. rec may be nil.
func (c *changer) whyNoCopy(e entry, rec *delay.Record, parser *delay.Parser, now time.Time) string {
	switch o := c.owner; {
	case o.missing != "":
		return o.missing
	case o.answer != nil && !o.answer.HasRoomForCopies(c.config.Commit.MetadataLimit):
		return "the partition's commit is full of rejected copies: wait until its oldest pending record is sent, or reschedule that one first"
	case c.rejections[e.first] > maxRepairs:
		return keepsRejecting
	case rec == nil:
		return ""
	}
	copied := *rec
	copied.Headers = delay.RescheduledCopyOf(rec, c.p.id, c.newDue(e, now)).Headers
	copied.Timestamp = now.UnixMilli()
	if ref := c.p.judgeUnlisted(parser, &copied).Refusal; ref != nil && ref.Reason == delay.ReasonDelayOutOfRange {
		return fmt.Sprintf("the new time is more than max_delay (%v) after the record was first produced: choose an earlier time", c.p.source.Rules.MaxDelay)
	}
	return ""
}

// newDue returns the due time of a record's copy, in epoch ms.
func (c *changer) newDue(e entry, now time.Time) int64 {
	switch {
	case c.p.source.Rules.MaxLateness > 0: // The source limits lateness, and a due time in the past would count against that limit.
		return max(c.Due.UnixMilli(), now.UnixMilli())
	case c.Action == Release: // Keep an overdue record's due time, so that it is still sent before those due later.
		return min(e.due, c.began.UnixMilli())
	}
	return c.Due.UnixMilli()
}

// copyBatch appends a copy of each record with the new due time, and reports a Result for each. Records whose copies the
// scheduler rejected get no Result, and are returned for a retry.
func (c *changer) copyBatch(ctx context.Context, batch []entry, records map[int64]*delay.Record) (rejected []entry, err error) {
	batch, copies, dues := c.prepareCopies(batch, records)
	if len(batch) == 0 {
		return nil, nil
	}
	written, err := c.submit(ctx, copies...)
	unanswered := c.owner.missing
	if err != nil {
		unanswered = err.Error()
	}
	for i, e := range batch {
		r := c.result(e, NotConfirmed, "")
		if written[i].Err != nil {
			r.Detail = written[i].Err.Error()
			err = cmp.Or(err, written[i].Err)
			c.record(r, true)
			continue
		}
		r.Written = c.p.position(written[i].Offset)
		r.NewDue = safejson.Time(dues[i])
		switch verdict, known := c.owner.answer.VerdictOn(written[i].Offset); {
		case !known:
			r.Detail = "the copy is written, and takes effect if a scheduler reads it before it sends the record; " +
				cmp.Or(unanswered, "the commit has no verdict on it")
		case verdict == offset.CopyRejected:
			c.noteRejection(e)
			rejected = append(rejected, e)
			continue
		case c.owner.answer.Nonce != c.owner.first.Nonce && !c.config.ExactlyOnce() && !c.notDue(e, wall.Now()):
			r.Detail = "the record has its new due time, but the partition has a new owner, and the previous one may have sent the record"
		default:
			r.Outcome = Rescheduled
			r.Detail = written[i].omitted
		}
		c.w.end(e.offset, ending{offset: written[i].Offset, carried: true})
		c.recordNewDue(r)
	}
	return rejected, err
}

// prepareCopies builds a copy with the new due time for each record of a batch. It returns the records, the copies and the
// due times. A record that cannot be rescheduled, and every record in a dry run, is left out and gets its Result here.
func (c *changer) prepareCopies(batch []entry, records map[int64]*delay.Record) (todo []entry, copies []delay.Outgoing, dues []int64) {
	parser := c.p.newParser()
	now := wall.Now()
	for _, e := range batch {
		rec := records[e.offset]
		if c.reportIfUnchangeable(e, rec) {
			continue
		}
		due := c.newDue(e, now)
		out := delay.RescheduledCopyOf(rec, c.p.id, due)
		out.Timestamp = now.UnixMilli()
		switch why := c.whyInvalid(parser, rec, &out); {
		case why != "":
			c.report(e, Refused, why)
		case c.DryRun:
			r := c.result(e, WouldChange, "")
			r.NewDue = safejson.Time(due)
			c.recordNewDue(r)
		default:
			todo = append(todo, e)
			copies = append(copies, out)
			dues = append(dues, due)
		}
	}
	return todo, copies, dues
}

// reportIfUnchangeable reports a result for a record that cannot get any new due time, and returns whether it did. rec is nil
// if Kafka has deleted the record.
func (c *changer) reportIfUnchangeable(e entry, rec *delay.Record) bool {
	switch {
	case c.reportIfEnded(e):
	case e.is(held):
		c.report(e, Refused, "the record is held: send or drop it with scheduler offsets accept")
	case e.is(refused):
		c.report(e, Refused, "the record is invalid and goes to the DLQ")
	case e.is(otherRules):
		c.report(e, Refused, "the scheduler derives its due time from another configuration: use that file")
	case rec == nil:
		c.report(e, NotFound, deletedDetail)
	default:
		return false
	}
	return true
}
