package pending

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"time"

	"delay-scheduler/delay"
	"delay-scheduler/internal/base/safejson"
	"delay-scheduler/internal/base/wall"
	"delay-scheduler/internal/offset"
	"delay-scheduler/service/cluster/preflight"
)

// A reschedule appends a copy of the record with the new due time. The scheduler that owns the partition accepts the copy
// only if the original is still pending. So the copy has no effect if the original was sent, cancelled or copied just
// before.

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
		batch := todo[:min(len(todo), offset.MaxCopiesPerRequest)]
		if !fresh && !c.DryRun && slices.ContainsFunc(batch, moved) {
			return n, slices.Clone(todo), nil
		}
		again, err = c.copyBatch(ctx, batch, records)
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

// whyNotAccepted returns why no scheduler would accept a copy of a record now, and what to do about it, or "".
func (c *changer) whyNotAccepted(e entry) string {
	o := c.owner
	// The oldest record is exempt from a full commit, because only moving it makes room.
	full := o.answer != nil && !o.answer.HasRoomForCopies(c.config.Commit.MetadataLimit) && e.offset > o.answer.Offset
	switch {
	case o.missing != "":
		return o.missing
	case full:
		return "the partition's commit is full of rejected copies: wait until its oldest pending record is sent, or reschedule that one first"
	case c.rejections[e.first] > maxRepairs:
		return keepsRejecting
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
		switch why := cmp.Or(c.whyInvalid(parser, rec, &out), c.whyNotAccepted(e)); {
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

// whyInvalid returns why a copy would not be delivered, or "" if it would.
func (c *changer) whyInvalid(parser *delay.Parser, original *delay.Record, out *delay.Outgoing) string {
	timestamps := []int64{out.Timestamp}
	// The broker will set the new timestamp, so validate the record with the earliest and the
	// latest timestamp that clock skew allows.
	if original.AppendTime {
		skew := c.config.Clock.MaxSkew.Milliseconds()
		timestamps = []int64{out.Timestamp - skew, out.Timestamp + skew}
	}
	for _, timestamp := range timestamps {
		rec := *original
		rec.Timestamp = timestamp
		rec.Headers = out.Headers
		req := c.p.judgeUnlisted(parser, &rec)
		if req.Refusal != nil && req.Refusal.Reason == delay.ReasonDelayOutOfRange {
			return beyondMaxDelay(c.p.source.Rules.MaxDelay)
		}
		if ref := cmp.Or(req.Refusal, req.Conflict); ref != nil {
			return "with the new time, the record would be dead-lettered: " + c.p.source.MaskedDetail(&rec, ref)
		}
		carried := c.p.source.Carry || c.p.source.CarryAuto
		if c.retention > 0 && !carried && req.Due-timestamp >= c.retention {
			return fmt.Sprintf("Kafka may delete the record before it is due: choose an earlier time, raise retention.ms (%d) of %s, or set sources[].carry: true", c.retention, c.p.topic)
		}
		if req.Expires > 0 && req.Expires <= out.Timestamp {
			return fmt.Sprintf("the record expired at %s (%s), and goes to the DLQ", utc(safejson.Time(req.Expires)), delay.HeaderDelayExpiresAt)
		}
		if req.Expires > 0 && req.Due >= req.Expires {
			return fmt.Sprintf("the record expires at %s (%s): choose an earlier time", utc(safejson.Time(req.Expires)), delay.HeaderDelayExpiresAt)
		}
	}
	return ""
}

func beyondMaxDelay(maxDelay time.Duration) string {
	return fmt.Sprintf("the new time is more than max_delay (%s) after the record was first produced: choose an earlier time, "+
		"raise sources[].max_delay, or have its producer write it again", preflight.Long(maxDelay))
}

// retention returns a topic's retention.ms, or 0 if it is unlimited or cannot be read. It ignores
// read errors, which "scheduler check" reports.
func (s *Service) retention(ctx context.Context, topic string) int64 {
	configs, _ := s.admin.TopicConfigs(ctx, topic)
	ms, _ := strconv.ParseInt(configs[topic]["retention.ms"].Value, 10, 64)
	return max(ms, 0)
}
