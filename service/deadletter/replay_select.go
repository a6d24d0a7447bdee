package deadletter

import (
	"context"
	"fmt"
	"slices"
	"time"
	"unique"

	"delay-scheduler/delay"
)

// planKept plans a replay without the dead letters that Kafka has deleted, and sets r.Deleted. The parameter all includes those.
func (d *storeOperations) planKept(ctx context.Context, r *Request, all []Bundle) (Plan, error) {
	matching := planOf(d.opts.Layouts, *r, all)
	if matching.Total == 0 {
		return d.opts.plan(ctx, d.cluster, *r, all)
	}
	stored, err := d.store.Stored(ctx)
	if err != nil {
		return Plan{}, fmt.Errorf("plan a replay: %w", err)
	}
	var unknown error
	r.Deleted, unknown = d.cluster.deleted(ctx, matching.Topics, stored)
	kept := all
	if len(r.Deleted) > 0 {
		if kept, err = d.store.Bundles(ctx, *r, d.opts.Limit); err != nil {
			return Plan{}, fmt.Errorf("plan a replay: %w", err)
		}
	}
	p, err := d.opts.plan(ctx, d.cluster, *r, kept)
	p.Deleted = max(matching.Candidates()-p.Candidates(), 0)
	if unknown != nil { // Only warn, or one offline partition would prevent a replay from the others.
		p.Warnings = append(p.Warnings, fmt.Sprintf("The plan may count records that Kafka has deleted: %v", unknown))
	}
	return p, err
}

// deleted returns the parts of the topics' stored ranges that Kafka no longer has. It cannot see what was compacted away.
// After an error, the result has the parts that are known.
func (c Cluster) deleted(ctx context.Context, topics []Tally, stored []Extent) (gone []Extent, err error) {
	var names []string
	for _, t := range topics {
		names = append(names, t.Name)
	}
	timeout := coverageTimeout
	if deadline, ok := ctx.Deadline(); ok {
		timeout = min(timeout, time.Until(deadline)/2) // Leave time for the rest of the plan.
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	facts, err := c.Topics.Look(ctx, names...)
	if err != nil {
		return nil, err
	}
	starts, err := c.logStarts(ctx, slices.DeleteFunc(names, func(name string) bool { return facts[name].Missing }))
	for _, e := range stored {
		if !facts[e.Log.Topic].replaces(e.Log) {
			e.Below = min(e.Below, starts[Log{Topic: e.Log.Topic, Partition: e.Log.Partition}])
		}
		if e.From < e.Below {
			gone = append(gone, e)
		}
	}
	return gone, err
}

// logStarts returns the log start offsets of the topics, by topic and partition alone.
func (c Cluster) logStarts(ctx context.Context, topics []string) (map[Log]int64, error) {
	if c.Chart == nil || len(topics) == 0 {
		return nil, nil
	}
	extents, err := c.Chart.Extents(ctx, topics, time.Time{})
	starts := map[Log]int64{}
	for _, e := range extents {
		starts[Log{Topic: e.Log.Topic, Partition: e.Log.Partition}] = e.From
	}
	return starts, err
}

// repeatWindow is how long before a replay's oldest dead letter a plan looks for repeats that are already replayed. A crash
// repeats a dead letter when the consumer restarts.
const repeatWindow = 24 * time.Hour

// review adds to a plan the warnings that need a look at each incident.
func (d *storeOperations) review(ctx context.Context, r Request, p *Plan) error {
	if p.Total == 0 {
		return nil
	}
	v := newReview(&d.opts, r)
	r.Max = 0
	if p.Total < p.Candidates() {
		r.Max = p.Candidates() // Read on in the order of selection, to see what the limit leaves out.
	}
	oldest := d.opts.Now()
	err := d.store.Select(ctx, r, d.opts.Limit, maxReviewed+1, func(i *Incident) {
		v.add(i, nil, thisReplay)
		if i.Died.Before(oldest) {
			oldest = i.Died
		}
	})
	v.limit()
	if err == nil && p.Taken > 0 {
		sent := Request{Filter: r.Filter, Again: true, Force: true}
		sent.Filter.States = []State{Replayed}
		sent.Filter.Since = oldest.Add(-repeatWindow)
		err = d.store.Select(ctx, sent, d.opts.Limit, int64(maxReviewed+1-len(v.letters)), func(i *Incident) { v.add(i, nil, earlierReplay) })
	}
	if err != nil {
		return fmt.Errorf("plan a replay: %w", err)
	}
	if v.paused, err = d.cluster.pausedTenants(ctx); err != nil {
		return err
	}
	v.readSample(ctx, d.cluster)
	if err := v.noteEarlierEdits(ctx, d.store); err != nil {
		return fmt.Errorf("plan a replay: %w", err)
	}
	v.markLarge(ctx, &d.cluster)
	v.countSkipped(p)
	v.countSent(p)
	p.Warnings = append(p.Warnings, v.warnings()...)
	return nil
}

// fillLimit keeps the dead letters that a replay will skip from counting towards Request.Max. It reads the candidates in the
// order of selection until it has found enough to send.
func (d *storeOperations) fillLimit(ctx context.Context, r *Request, candidates int64) error {
	if r.Max == 0 || r.Max >= candidates {
		return nil
	}
	paused, err := d.cluster.pausedTenants(ctx)
	if err != nil {
		return err
	}
	isSent := func(rec *delay.Record, whole bool) bool {
		_, skip := d.opts.outcome(r, rec, paused)
		return whole && skip == 0
	}
	selected := map[Log][]int64{}
	var sent, passed int64
	for sent < r.Max {
		// Read at least as many as were passed over, so that a long run of those takes few queries.
		next, offsets, err := d.inOrder(ctx, *r, sent+passed, max(r.Max-sent, passed))
		if err != nil {
			return fmt.Errorf("select the dead letters of a replay: %w", err)
		}
		if len(next) == 0 {
			break
		}
		sendable, err := d.readWhere(ctx, offsets, isSent)
		if err != nil {
			return err
		}
		for _, c := range next {
			if sent == r.Max {
				break
			}
			log := c.log.Value()
			selected[log] = append(selected[log], c.offset)
			if _, found := slices.BinarySearch(sendable[log], c.offset); found {
				sent++
			} else {
				passed++
			}
		}
	}
	if passed > 0 {
		r.Passed = passed
		r.Filter.Matches = selected // So the replay cannot exceed Max, whatever changes before it begins.
	}
	return nil
}

type candidate struct {
	log    unique.Handle[Log]
	offset int64
}

// inOrder returns up to n of a replay's candidates after the first ones, in the order of selection and by partition.
func (d *storeOperations) inOrder(ctx context.Context, r Request, after, n int64) (next []candidate, offsets map[Log][]int64, _ error) {
	r.Max = after + n
	err := d.replayer.retry(ctx, isStatementTimeout, func(ctx context.Context) error {
		next = nil
		offsets = map[Log][]int64{}
		var seen int64
		return d.store.Select(ctx, r, d.opts.Limit, r.Max, func(i *Incident) {
			seen++
			if seen > after {
				next = append(next, candidate{unique.Make(i.Log()), i.Position.Offset})
				offsets[i.Log()] = append(offsets[i.Log()], i.Position.Offset)
			}
		})
	})
	return next, offsets, err
}
