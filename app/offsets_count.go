package app

import (
	"context"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"delay-scheduler/config"
	"delay-scheduler/delay"
	"delay-scheduler/internal/safejson"
	"delay-scheduler/internal/setup"
	"delay-scheduler/kafka"
	"delay-scheduler/offset"
	"delay-scheduler/scheduler"
)

// countEvery is how often progress is told.
const countEvery = 100 * time.Millisecond

// countAll reads every partition, some at a time, until all are read or the time is
// up. A partition that cannot be read has that for its problem.
func countAll(ctx context.Context, c *config.Config, topics []kafka.TopicInfo, committed map[string]map[int32]kafka.Committed, all []PartitionOffsets, o OffsetsOptions) error {
	sources, err := setup.NewSources(c)
	if err != nil {
		return err
	}
	fetcher, err := setup.Fetcher(c)
	if err != nil {
		return err
	}
	defer fetcher.Close()
	ids := map[string]offset.TopicID{}
	for _, t := range topics {
		ids[t.Name] = t.ID
	}
	var read atomic.Int64
	var g errgroup.Group
	g.SetLimit(offsetsParallel)
	done := make(chan error, 1)
	go func() {
		for i := range all {
			p := &all[i]
			g.Go(func() error {
				n := newCounter(sources.Of(p.Topic), p, ids[p.Topic], committed[p.Topic][p.Partition])
				n.run(ctx, fetcher, o.Read, &read)
				return nil
			})
		}
		done <- g.Wait()
	}()
	tick := time.NewTicker(countEvery)
	defer tick.Stop()
	for {
		select {
		case err := <-done:
			return err
		case <-tick.C:
			if o.Progress != nil {
				o.Progress(read.Load())
			}
		}
	}
}

// counter reads one partition as a restarted scheduler would, and counts what that
// would find pending.
type counter struct {
	p       *PartitionOffsets
	source  scheduler.Source
	parser  *delay.Parser
	tracker *offset.Tracker
	from    int64
	lanes   map[uint64]*LaneMark // whose names are looked for
	counted Counted
}

func newCounter(source scheduler.Source, p *PartitionOffsets, id offset.TopicID, commit kafka.Committed) *counter {
	n := &counter{p: p, source: source, from: p.LogStart, lanes: map[uint64]*LaneMark{}}
	for i := range p.Lanes {
		n.lanes[p.Lanes[i].id] = &p.Lanes[i]
	}
	n.parser = delay.NewParser(p.Topic, n.source.Rules)
	n.from = max(n.from, commit.Offset)
	n.tracker = offset.New(offset.Options{TopicID: id, Start: n.from, Fingerprint: n.source.Fingerprint})
	if set, err := offset.Decode(commit.Metadata, id, commit.Offset); err == nil {
		n.tracker.SetHold(set.Hold)
		n.tracker.Restore(set)
	}
	return n
}

// run reads up to the log's end as it was, limit offsets, or the end of ctx.
func (n *counter) run(ctx context.Context, fetcher *kafka.Fetcher, limit int64, read *atomic.Int64) {
	next := n.from
	if end := min(n.p.stable, n.from+limit); next < end {
		stream := fetcher.Open(n.p.Topic, n.p.Partition, n.from)
		defer stream.Close()
		for next < end && ctx.Err() == nil {
			select {
			case b := <-stream.Batches():
				if b.Err != nil {
					n.p.Problem = "the partition cannot be read: " + b.Err.Error()
					return
				}
				for i := range b.Records {
					if r := &b.Records[i]; r.Offset < end {
						n.take(r)
						read.Add(1)
					}
				}
				next = min(b.Next, end)
			case <-ctx.Done():
			}
		}
	}
	n.counted.Read = next - n.from
	n.counted.Done = n.counted.Read - n.counted.Pending
	n.counted.All = next >= n.p.stable
	n.p.Counted = &n.counted
}

// take looks at one record.
func (n *counter) take(rec *delay.Record) {
	req, ref := n.source.Judge(n.parser, rec)
	if n.done(rec, &req, ref) {
		return
	}
	n.counted.Pending++
	since := rec.Timestamp
	if req.FirstFailure > 0 {
		since = min(since, req.FirstFailure)
	}
	if n.counted.since == 0 || since < n.counted.since {
		n.counted.since = since
	}
	if ref != nil {
		return
	}
	at := safejson.Time(req.Due)
	if n.counted.NextDue == nil || at.Before(*n.counted.NextDue) {
		n.counted.NextDue = &at
	}
	if n.counted.LastDue == nil || at.After(*n.counted.LastDue) {
		n.counted.LastDue = &at
	}
}

// done says whether a record has been dealt with, as the service would find it after a
// restart. What is held is pending, whatever the horizon says.
func (n *counter) done(rec *delay.Record, req *delay.Request, ref *delay.Refusal) bool {
	target, due, fromRules, heldBy := req.Target, req.Due, req.FromRules, req.Due
	if ref != nil {
		target, due, fromRules, heldBy = n.source.Rules.DeadLetter(rec.Topic), offset.Refused, ref.FromRules, rec.Timestamp
	}
	lane := offset.LaneOf(target)
	if mark := n.lanes[lane]; mark != nil {
		mark.Target = target
	}
	switch n.tracker.Hold().Fate(rec.Offset, heldBy) {
	case offset.Kept:
		n.tracker.Keep(rec.Offset)
		return false
	case offset.Dropped:
		return true
	case offset.Released:
		lane, due = offset.HeldLane, heldBy
	case offset.Free:
	}
	_, done := n.tracker.ReadKeyed(rec.Offset, due, lane, delay.KeyHash(rec.Key), fromRules)
	return done
}
