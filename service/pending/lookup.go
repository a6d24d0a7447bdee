package pending

import (
	"context"
	"fmt"
	"time"

	"delay-scheduler/delay"
	"delay-scheduler/internal/base/wait"
	"delay-scheduler/internal/base/wall"
)

// firstRetry is the wait after the scheduler first rejects a record's rescheduled copy. The record may be in flight, and the
// wait lets that send finish. The wait doubles with each rejection, up to lastRetry.
const (
	firstRetry = 50 * time.Millisecond
	lastRetry  = 2 * time.Second
)

// lookUp finds out which records are still pending, before a reschedule is retried. It reads the latest commit and reports a
// Result for each record that is not. It returns a changer that uses that commit, and the pending records at their current
// offsets, in the same order.
func (c *changer) lookUp(ctx context.Context, entries []entry) (view *changer, found []entry, err error) {
	positions := make([]delay.Position, len(entries))
	rejections := 0
	for i, e := range entries {
		positions[i] = c.p.position(c.p.judgedPredecessor(e.offset))
		rejections = max(rejections, c.rejections[e.first])
	}
	if rejections > 0 && !wait.Sleep(ctx, wait.Backoff(firstRetry, lastRetry, rejections-1)) {
		return nil, nil, context.Cause(ctx)
	}
	if c.owner.missing == "" {
		if _, err := c.submit(ctx); err != nil { // There are no records to submit, so this only makes the scheduler commit its current state.
			return nil, nil, err
		}
	}
	_, finders, err := c.locate(ctx, positions)
	if err != nil {
		return nil, nil, err
	}
	fd := finders[0]
	if fd.p.id != c.p.id {
		return nil, nil, fmt.Errorf("topic %s was recreated during the change: select the records again", c.p.topic)
	}
	view = new(*c)
	view.p = fd.p
	view.requested = map[int64]int64{}
	fd.log = c.reader
	fd.count = &readCount{}
	if err := fd.run(ctx, func(w *matchSet) error { view.w = w; return nil }); err != nil {
		return nil, nil, err
	}
	view.w.expectCopies()
	now := wall.Now()
	for i, e := range entries {
		at := view.w.trail.resolve(positions[i].Offset)
		st := c.statusOf(view.w, at, now)
		current := view.w.find(at)
		switch {
		case st.state == StatePending, st.state == StateHeld:
			found = append(found, *current)
			if listed, carried := c.requested[e.offset]; carried {
				view.requested[at] = listed
			} else if at != e.offset {
				view.requested[at] = e.offset
			}
		case st.state == StateDone && !current.is(dropped|redundant):
			c.report(e, AlreadySent, st.detail)
		case st.state == StateUnknown && !current.is(ended):
			c.report(e, Refused, st.detail)
		default:
			c.report(e, NotFound, st.detail)
		}
	}
	return view, found, nil
}

// judgedPredecessor returns at, unless the record there is a copy that the scheduler has not yet accepted or rejected. It then
// returns the offset of the original, which may still be the pending record.
func (p *Partition) judgedPredecessor(at int64) int64 {
	for c, found := p.unjudged[at]; found; c, found = p.unjudged[at] {
		at = c.of
	}
	return at
}
