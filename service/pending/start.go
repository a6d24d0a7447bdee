package pending

import (
	"context"

	"delay-scheduler/delay"
	"delay-scheduler/internal/offset/decide"
	"delay-scheduler/internal/offset/evidence"
)

// start applies what a scheduler would decide if it started now: whether it ignores the partition, and which records it holds.
func (p *Partition) start(ctx context.Context, log Log) error {
	if p.started {
		return nil
	}
	facts := p.facts()
	if err := p.readHead(ctx, log, &facts); err != nil {
		return err
	}
	p.started = true
	if p.foreign || p.from >= p.end {
		return nil
	}
	if err := p.traces.addTo(ctx, &facts, p); err != nil {
		p.addNote("it is unknown whether a scheduler will hold the overdue records: " + err.Error())
	}
	if facts.Left.Group != "" {
		p.foreign = true
		p.note = "not scheduled: " + facts.Left.Why()
		return nil
	}
	p.decision = evidence.Decide(facts)
	p.reader.Readings = p.reader.Readings.WithStrictFrom(p.decision.StrictFrom)
	switch p.decision.Action {
	case evidence.Hold:
		if err := p.holdOnProof(ctx, log); err != nil {
			return err
		}
	case evidence.SendAndWarn:
		p.addNote(p.decision.Why + ": " + evidence.SentAnyway)
	case evidence.Send:
		if p.restored != nil {
			p.addNote(evidence.Continues)
		}
	}
	return p.holdDoneElsewhere(ctx, log)
}

// readHead adds the first records to the facts, and sets p.foreign if the scheduler ignores the partition.
func (p *Partition) readHead(ctx context.Context, log Log, facts *evidence.Facts) error {
	if p.kind == evidence.Own { // The decision does not depend on them.
		return nil
	}
	head := decide.Head{Ours: !p.source.Candidate || !p.kind.Missing()}
	read := 0
	_, err := p.read(ctx, log, p.from, p.end, func(records []delay.Record, _ int64) bool {
		if len(records) == 0 {
			return true
		}
		if read == 0 {
			facts.SetFirstRecord(records[0].Offset, records[0].Timestamp, records[0].AppendTime)
		}
		read += len(records)
		return !head.Add(p.source.Rules, records...) && read < decide.ForeignAfter
	})
	if err != nil {
		return err
	}
	facts.FrameworkBelow = head.FrameworkBelow
	p.foreign = !head.Ours
	if p.foreign && read > 0 {
		p.note = "not scheduled: only a pattern matches the topic, and its first records have no scheduling headers"
	}
	return nil
}

// holdOnProof applies the decision's hold, unless it needs a record as proof and none is found.
func (p *Partition) holdOnProof(ctx context.Context, log Log) error {
	why := p.decision.Why
	if u := p.decision.Unordered; u != nil {
		group, err := p.findContinued(ctx, log, u)
		if group == "" {
			return err
		}
		why = evidence.WhyContinued(group)
	}
	p.widenHold(*p.decision.Hold)
	p.addNote(why + ": overdue records will be held")
	return nil
}

// findContinued returns a group that has completed a record which is pending in our commit, or "".
func (p *Partition) findContinued(ctx context.Context, log Log, u *evidence.Unordered) (group string, err error) {
	parser := p.newParser()
	_, err = p.read(ctx, log, p.from, min(u.Reached(), p.end), func(records []delay.Record, _ int64) bool {
		for i := 0; i < len(records) && group == ""; i++ {
			group = p.reader.ContinuedBy(u, p.source, parser, &records[i])
		}
		return group == ""
	})
	return group, err
}

// holdDoneElsewhere widens the hold if it lacks a record that another scheduler group has completed.
func (p *Partition) holdDoneElsewhere(ctx context.Context, log Log) error {
	if !p.decision.ReadFirst || p.decision.Elsewhere.RefusedBelow <= p.from {
		return nil
	}
	c := newClassifier(p)
	if err := p.judgeCopies(ctx, log, p.read); err != nil {
		return err
	}
	_, err := p.read(ctx, log, p.from, min(p.decision.Elsewhere.RefusedBelow, p.end), func(records []delay.Record, _ int64) bool {
		for i := range records {
			if wider := c.doneElsewhere(&records[i]); wider != nil {
				p.widenHold(*wider)
				p.unjudged = nil // A copy's verdict depends on whether its original is held.
				return false
			}
		}
		return true
	})
	return err
}
