package pending

import (
	"context"
	"slices"
	"time"

	"delay-scheduler/delay"
	"delay-scheduler/internal/wait"
	"delay-scheduler/offset"
)

// The commit is polled often at first, because the owner answers at once.
const (
	firstPoll = 5 * time.Millisecond
	lastPoll  = 250 * time.Millisecond
)

// cancel cancels up to delay.MaxControlOffsets records with one appended record.
func (c *changer) cancel(ctx context.Context, batch []entry) error {
	if err := c.connect(ctx); err != nil {
		return err
	}
	if err := c.catchUp(ctx); err != nil {
		return err
	}
	batch = slices.DeleteFunc(slices.Clone(batch), c.reportIfEnded)
	if c.DryRun || len(batch) == 0 {
		for _, e := range batch {
			c.report(e, WouldChange, "")
		}
		return nil
	}
	out, byName, err := c.cancelRecord(ctx, batch)
	if err != nil {
		return err
	}
	written := c.write(ctx, out)[0]
	if written.Err != nil {
		for _, e := range batch {
			c.report(e, NotConfirmed, written.Err.Error())
		}
		return written.Err
	}
	a := answer{offset: written.Offset, acked: time.Now(), byName: byName}
	// Another record may have ended one of the batch just before ours.
	a.unread = c.follow(context.WithoutCancel(ctx), a.offset+1, nil)
	if !byName && a.unread == nil {
		a.set = c.awaitReceipt(ctx, a.offset, batch)
	}
	a.at = time.Now()
	for i, e := range batch {
		outcome, detail := c.outcome(&a, i, e)
		r := c.result(e, outcome, detail)
		r.Written = c.p.position(a.offset)
		c.record(r, true)
	}
	return a.unread
}

// cancelRecord returns a control record, which cannot hit a newer record with the same name. If the
// name is all that was asked for and no receipt is needed, it returns a cancel instead, because
// that also holds in a mirror of the topic.
func (c *changer) cancelRecord(ctx context.Context, batch []entry) (out delay.Outgoing, byName bool, err error) {
	out = c.controlRecord(offsetsOf(batch))
	if c.Filter.Name == nil || c.Filter.describesRecord() || !c.notDue(batch[0], time.Now().Add(writeAllowance)) {
		return out, false, nil
	}
	err = c.p.fetch(ctx, c.reader, offsetsOf(batch), func(rec *delay.Record) bool {
		header := delay.Header{Key: []byte(delay.HeaderDelayCancel), Value: c.Filter.Name}
		out, byName = delay.Outgoing{Topic: c.p.topic, Key: slices.Clone(rec.Key), Headers: []delay.Header{header}}, true
		return false
	})
	return out, byName, err
}

// awaitReceipt returns the first commit that settles a control record, or else the last one that it
// read. A commit has few receipts, so the next control record is written only afterwards.
func (c *changer) awaitReceipt(ctx context.Context, control int64, batch []entry) (set *offset.Set) {
	if !c.answering {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, c.Timeout)
	defer cancel()
	for pause := firstPoll; wait.Sleep(ctx, pause); pause = min(pause*3/2, lastPoll) {
		committed, err := c.admin.Committed(ctx, c.config.Group.ID, c.p.topic)
		if err != nil {
			continue // The coordinator may be moving.
		}
		commit := committed[c.p.topic][c.p.number]
		if set, _ = offset.Decode(commit.Metadata, c.p.id, commit.Offset); !covers(set, control) {
			continue
		}
		now := time.Now()
		if _, found := set.Receipt(control); found || !slices.ContainsFunc(batch, func(e entry) bool { return !c.notDue(e, now) }) {
			return set
		}
	}
	c.answering = false
	return set
}

// answer is what is known after a cancel or control record was acknowledged.
type answer struct {
	offset    int64
	byName    bool
	acked, at time.Time   // at: when set was read
	unread    error       // why the log before offset was not read
	set       *offset.Set // nil: no commit
}

// outcome judges the i-th record of a batch.
func (c *changer) outcome(a *answer, i int, e entry) (Outcome, string) {
	by, isEnded := c.w.endings[e.offset]
	switch {
	case isEnded && by.offset < a.offset && a.byName && by.kind == delay.Replaces:
		return NotConfirmed, c.endedMeanwhile(by) + ", and the cancel applies to that record"
	case isEnded && by.offset < a.offset:
		return NotFound, c.endedMeanwhile(by)
	case a.unread != nil:
		return NotConfirmed, "the cancel is written, but the log before it cannot be read: " + a.unread.Error()
	case e.is(held) && c.p.holdsEverything():
		return NotConfirmed, "the cancel is written, and takes effect when the hold is decided with scheduler offsets accept"
	case e.is(named) && c.notDue(e, a.acked): // the read barrier
		return Cancelled, ""
	case !covers(a.set, a.offset):
		return NotConfirmed, "no scheduler has answered: the cancel is written, and takes effect if a scheduler reads it before it sends the record"
	case c.notDue(e, a.at):
		return Cancelled, ""
	}
	receipt, found := a.set.Receipt(a.offset)
	switch {
	case !found:
		return NotConfirmed, "the scheduler has read the cancel, but its commit does not say whether the record was sent first"
	case !e.is(held) && (c.p.set == nil || c.p.set.Nonce != a.set.Nonce):
		return NotConfirmed, "the partition has a new owner, and the previous one may have sent the record; it will not be sent from now on"
	case receipt.Outcome(i) == offset.Cancelled:
		return Cancelled, ""
	case receipt.Outcome(i) == offset.NotPending:
		return AlreadySent, "it was delivered or dead-lettered"
	}
	return NotConfirmed, "it was being sent, and is cancelled only if that send fails"
}
