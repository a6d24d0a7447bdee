package pending

import (
	"cmp"
	"context"
	"slices"
	"time"

	"delay-scheduler/delay"
	"delay-scheduler/internal/base/wall"
	"delay-scheduler/internal/offset"
)

// writeAllowance is the time allowed for writing a cancel. A record that is due sooner could be sent before the write lands.
const writeAllowance = 5 * time.Second

// cancel cancels records from the start of a batch, and returns how many it handled. It usually appends a control record that
// lists their offsets. If the scheduler has just copied a record to a new offset, that offset is cancelled too.
func (c *changer) cancel(ctx context.Context, batch []entry) (n int, err error) {
	if err := c.connect(ctx); err != nil {
		return 0, err
	}
	if err := c.catchUp(ctx); err != nil {
		return 0, err
	}
	n = c.fitting(batch)
	todo := slices.DeleteFunc(slices.Clone(batch[:n]), c.reportIfEnded)
	if c.DryRun {
		for _, e := range todo {
			c.report(e, WouldChange, "")
		}
		return n, nil
	}
	for round := 0; len(todo) > 0 && err == nil; round++ {
		var missed []entry
		for len(todo) > 0 && err == nil {
			fit := c.fitting(todo)
			missed, err = c.cancelOnce(ctx, todo[:fit], missed)
			todo = todo[fit:]
		}
		todo = missed
		if round == maxRepairs || err != nil {
			for _, e := range missed {
				c.report(e, NotConfirmed, "the record was carried just before the cancel, and may still be pending: cancel it again")
			}
			break
		}
	}
	return n, err
}

// fitting returns how many entries from the start of batch one control record can cancel; at least one.
func (c *changer) fitting(batch []entry) int {
	left := delay.MaxControlOffsets
	for i, e := range batch {
		left -= len(c.w.candidates(e))
		if left < 0 {
			return max(i, 1)
		}
	}
	return len(batch)
}

// cancelOnce appends one record that cancels a batch of pending records, and reports the outcome for each. A pending record that
// must be cancelled again is not reported, but appended to the slice missed, which is returned.
func (c *changer) cancelOnce(ctx context.Context, batch, missed []entry) ([]entry, error) {
	var a cancelResult
	for _, e := range batch {
		a.listed = append(a.listed, c.w.candidates(e)...)
	}
	slices.Sort(a.listed)
	a.listed = slices.Compact(a.listed)
	a.listed = a.listed[:min(len(a.listed), delay.MaxControlOffsets)]
	out, byName, err := c.cancelRecord(ctx, batch, a.listed)
	if err != nil {
		return missed, err
	}
	written := c.writeAudited(ctx, out)[0]
	if written.Err != nil {
		for _, e := range batch {
			c.report(e, NotConfirmed, written.Err.Error())
		}
		return missed, written.Err
	}
	a.offset = written.Offset
	a.acked = wall.Now()
	a.byName = byName
	// Read the log up to our cancel: a record of the batch may have been cancelled, replaced or copied to a new offset just
	// before the cancel was written.
	a.unread = c.follow(context.WithoutCancel(ctx), a.offset+1)
	if !byName && a.unread == nil {
		a.set = c.awaitReceipt(ctx, a.offset, batch)
	}
	a.at = wall.Now()
	var results []Result
	var unsent []int64
	for _, e := range batch {
		if c.missed(&a, e) {
			missed = append(missed, e)
			continue
		}
		outcome, detail := c.outcome(&a, e)
		r := c.result(e, outcome, cmp.Or(detail, written.omitted))
		r.Written = c.p.position(a.offset)
		results = append(results, r)
		mayHaveBeenSent := e.is(held) && !c.notDue(e, a.acked)
		if outcome == Cancelled && !mayHaveBeenSent {
			unsent = append(unsent, c.w.candidates(e)...)
		}
	}
	err = c.writeConfirmation(ctx, unsent)
	for _, r := range results {
		if err != nil && r.Outcome == Cancelled {
			r.Detail = "after its due time, scheduler history may not prove that, because the confirmation was not written: " + err.Error()
		}
		c.record(r, true)
	}
	return missed, a.unread
}

// writeConfirmation notes in the log that records were cancelled before they were sent. Nothing else lasts: a commit has only the
// latest receipts, and does not tell a cancelled record from a sent one.
func (c *changer) writeConfirmation(ctx context.Context, offsets []int64) error {
	slices.Sort(offsets)
	for some := range slices.Chunk(slices.Compact(offsets), delay.MaxControlOffsets) {
		if err := c.writeAudited(ctx, c.control(some).Confirmation())[0].Err; err != nil {
			return err
		}
	}
	return nil
}

// missed reports whether a record's cancel must be repeated, because the scheduler may have copied the record to a new
// offset (carry) that the cancel did not list.
func (c *changer) missed(a *cancelResult, e entry) bool {
	if _, isEnded := c.w.endings[e.offset]; isEnded || a.byName || a.unread != nil {
		return false
	}
	receipt, found := a.receipt(c.w.candidates(e))
	return !found || receipt != offset.Cancelled
}

// cancelRecord builds the record that cancels a batch. Usually that is a control record, which cancels
// by offset and so cannot hit a newer record with the same name.
//
// If the caller selected only by name and the record is not due soon, it builds a record with a delay-cancel
// header instead. Such a cancel needs no confirmation from a scheduler, and also works in a mirrored topic.
func (c *changer) cancelRecord(ctx context.Context, batch []entry, listed []int64) (out delay.Outgoing, byName bool, err error) {
	out = c.control(listed).Record()
	if c.Filter.Name == nil || c.Filter.describesRecord() || !c.notDue(batch[0], wall.Now().Add(writeAllowance)) {
		return out, false, nil
	}
	err = c.p.fetch(ctx, c.reader, offsetsOf(batch), func(rec *delay.Record) bool {
		header := delay.Header{Key: []byte(delay.HeaderDelayCancel), Value: c.Filter.Name}
		out = delay.Outgoing{Topic: c.p.topic, Key: slices.Clone(rec.Key), Headers: []delay.Header{header}}
		byName = true
		return false
	})
	return out, byName, err
}

// awaitReceipt polls the group's commit until it shows the outcome of the cancel at the offset control. It returns that commit,
// or on timeout the last one read. A commit holds the outcomes of only a few cancels, so wait here before writing another.
func (c *changer) awaitReceipt(ctx context.Context, control int64, batch []entry) (set *offset.Set) {
	if !c.answering {
		return nil
	}
	set, c.answering = c.awaitCommit(ctx, func(set *offset.Set) bool {
		if !covers(set, control) {
			return false
		}
		now := wall.Now()
		_, found := set.Receipt(control)
		return found || !slices.ContainsFunc(batch, func(e entry) bool { return !c.notDue(e, now) })
	})
	return set
}

// cancelResult is what is known about a cancel or control record after Kafka has acknowledged it.
type cancelResult struct {
	offset    int64
	listed    []int64 // the offsets in the control record
	byName    bool
	acked, at time.Time   // when Kafka acknowledged the cancel, and when the scheduler's commit was read
	unread    error       // the error from reading the log up to the cancel, if any
	set       *offset.Set // the completed set of the scheduler's commit; nil: no commit
}

// receipt looks up in the scheduler's commit whether the control record cancelled a record. candidates lists the offsets at
// which the record may be; there are several if the scheduler has copied it.
func (a *cancelResult) receipt(candidates []int64) (_ offset.Outcome, found bool) {
	if a.set == nil {
		return 0, false
	}
	receipt, found := a.set.Receipt(a.offset)
	outcome := offset.NotPending
	for _, at := range candidates {
		if i, listed := slices.BinarySearch(a.listed, at); found && listed && outcome != offset.InFlight && receipt.Outcome(i) != offset.NotPending {
			outcome = receipt.Outcome(i)
		}
	}
	return outcome, found
}

// outcome decides whether the cancel of one record succeeded, and explains any other outcome.
func (c *changer) outcome(a *cancelResult, e entry) (Outcome, string) {
	by, isEnded := c.w.endings[e.offset]
	switch {
	case isEnded && by.offset < a.offset && a.byName && by.kind == delay.Replaces:
		return NotConfirmed, c.endedMeanwhile(by) + ", and the cancel applies to that record"
	case isEnded && by.offset < a.offset:
		return NotFound, c.missedDetail(by)
	case a.unread != nil:
		return NotConfirmed, "the cancel is written, but the log before it cannot be read: " + a.unread.Error()
	case e.is(held) && c.p.holdsEverything():
		return NotConfirmed, "the cancel is written, and takes effect when the hold is decided with scheduler offsets accept"
	// The cancel is certain: Kafka acknowledged it before the record was due, and a scheduler reads the
	// log to its end before it sends a named record.
	case e.is(named) && c.notDue(e, a.acked):
		return Cancelled, ""
	case !covers(a.set, a.offset):
		return NotConfirmed, "no scheduler has answered: the cancel is written, and takes effect if a scheduler reads it before it sends the record"
	case c.notDue(e, a.at):
		return Cancelled, ""
	}
	receipt, found := a.receipt(c.w.candidates(e))
	switch {
	case !found:
		return NotConfirmed, "the scheduler has read the cancel, but its commit does not say whether the record was sent first"
	case !e.is(held) && c.p.set == nil:
		return NotConfirmed, "the partition had no commit when the record was found, so it may have been sent; it will not be sent from now on"
	case !e.is(held) && c.p.set.Nonce != a.set.Nonce:
		return NotConfirmed, "the partition has a new owner, and the previous one may have sent the record; it will not be sent from now on"
	case receipt == offset.Cancelled:
		return Cancelled, ""
	case receipt == offset.NotPending:
		return AlreadySent, "it was delivered or dead-lettered"
	}
	return NotConfirmed, "it was being sent, and is cancelled only if that send fails"
}
