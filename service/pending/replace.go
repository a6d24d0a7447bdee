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
	"delay-scheduler/service/cluster/sourcelog"
)

const (
	// writeAllowance is the time allowed for writing a cancel or a replacement. A record that is
	// due sooner could be sent before the write lands.
	writeAllowance = 5 * time.Second
	// releaseAfter is the shortest delay of a record that is rescheduled by replacing it. If a producer cancels the original at
	// the same moment, this delay leaves time to cancel the replacement too.
	releaseAfter = 3 * time.Second
	maxRepairs   = 5 // limits the retries after a race with a producer or the scheduler
)

// move tracks the rescheduling of one record by a replacement: a new record with the same delay-name and another due time.
//
// The replacement is a single append, so a crash loses nothing. But a producer may cancel or replace the record just before our
// append, which then undoes the producer's change. So we read the log up to our record afterwards, and repeat any such change:
// we cancel our record, or append the producer's record again.
type move struct {
	result Result
	out    delay.Outgoing
	name   sourcelog.Name
	ends   entry // the old record, which the rescheduled record replaces
	due    int64 // the new due time

	ours       int64   // the offset of the rescheduled record
	before     *ending // another writer's last cancel or replacement between the old and the rescheduled record
	superseded bool    // another writer has cancelled or replaced the rescheduled record, so no repair is needed
}

// replaceBatch reschedules named records without the scheduler's help, in the order given. For each, it appends a record
// with the same delay-name and the new due time, which replaces the old one. whyNoCopy says why the scheduler cannot help.
func (c *changer) replaceBatch(ctx context.Context, batch []entry, records map[int64]*delay.Record, whyNoCopy string) (err error) {
	now := wall.Now()
	parser := delay.NewParser(c.p.topic, c.p.source.Rules)
	due := max(c.Due.UnixMilli(), now.Add(releaseAfter).UnixMilli())
	var moves []*move
	for _, e := range batch {
		if c.reportIfUnchangeable(e, records[e.offset]) {
			continue
		}
		if why := c.whyNotReplaceable(e, now); why != "" {
			c.report(e, Refused, why+", so only a scheduler can change its time, but "+whyNoCopy)
		} else if m := c.prepare(e, records[e.offset], parser, due, now); m != nil {
			moves = append(moves, m)
		}
	}
	if !c.DryRun {
		err = c.replace(context.WithoutCancel(ctx), moves)
	}
	for _, m := range moves {
		m.result.Replaced = !m.result.NewDue.IsZero()
		c.recordNewDue(m.result)
	}
	return err
}

// prepare builds the replacement for a record. If the record cannot be rescheduled, it reports why and returns
// nil.
func (c *changer) prepare(e entry, rec *delay.Record, parser *delay.Parser, due int64, now time.Time) *move {
	m := &move{result: c.result(e, Rescheduled, ""), out: replacement(rec, due, now), name: c.p.effectOf(rec).Scoped, ends: e, due: due}
	if perKey, _ := c.p.reader.Readings.Scope(); !perKey && c.p.reader.Readings.PerKey(e.first) {
		c.report(e, Refused, "its name is scoped to its key, but a replacement could end another key's record: set sources[].names to key again")
		return nil
	}
	if why := c.whyInvalid(parser, rec, &m.out); why != "" {
		c.report(e, Refused, why)
		return nil
	}
	m.result.NewDue = safejson.Time(due)
	if c.DryRun {
		m.result.Outcome = WouldChange
	}
	return m
}

// replace writes the replacement records and sets each move's result. A write may undo a cancel or replacement that a
// producer made just before it. The producer's change is then repeated.
func (c *changer) replace(ctx context.Context, moves []*move) (failure error) {
	for round := 0; len(moves) > 0; round++ {
		written, err := c.writeMoves(ctx, moves, round > 0)
		failure = cmp.Or(failure, err)
		if err := c.verify(ctx, written); err != nil {
			markUnconfirmed(written, "the replacement is written, but it may have undone a producer's cancel or replacement: "+err.Error())
			return cmp.Or(failure, err)
		}
		var cancelled, replaced []*move
		for _, m := range written {
			if e := c.w.find(m.ends.offset); m.before == nil && e != nil && e.is(otherDue) {
				markUnconfirmed([]*move{m}, "another operator changed the record's time at the same moment, so both it and its replacement may be delivered")
			}
			if m.before == nil {
				continue
			}
			m.result.Outcome = NotFound
			m.result.Detail = c.endedMeanwhile(*m.before)
			m.result.NewDue = time.Time{}
			switch {
			case m.superseded:
				c.noteWithdrawn(m)
			case m.before.kind == delay.Replaces:
				replaced = append(replaced, m)
			default:
				cancelled = append(cancelled, m)
			}
		}
		failure = cmp.Or(failure, c.withdraw(ctx, cancelled))
		if round == maxRepairs {
			markUnconfirmed(replaced, "a producer keeps replacing the record, and an older version of it is now pending: send the latest again")
			break
		}
		moves, err = c.restore(ctx, replaced)
		failure = cmp.Or(failure, err)
	}
	return failure
}

// writeMoves appends the replacement records, and returns the moves that Kafka acknowledged, in offset order. restored is true if
// the records repeat a producer's own writes. They then get no header that says which operator changed them.
func (c *changer) writeMoves(ctx context.Context, moves []*move, restored bool) (written []*move, failure error) {
	records := make([]delay.Outgoing, len(moves))
	for i, m := range moves {
		records[i] = m.out
	}
	var results []auditedWrite
	if restored {
		for _, w := range c.write(ctx, records...) {
			results = append(results, auditedWrite{Written: w})
		}
	} else {
		results = c.writeAudited(ctx, records...)
	}
	acked := wall.Now()
	for i, m := range moves {
		if err := results[i].Err; err != nil {
			markUnconfirmed(moves[i:i+1], err.Error())
			failure = cmp.Or(failure, err)
			continue
		}
		m.ours = results[i].Offset
		m.before = nil
		m.result.Written = c.p.position(results[i].Offset)
		m.result.Detail = cmp.Or(m.result.Detail, results[i].omitted)
		written = append(written, m)
		if !c.notDue(m.ends, acked) {
			markUnconfirmed(moves[i:i+1], fmt.Sprintf("%s may have been sent before %s replaced it, so both may be delivered", c.p.position(m.ends.offset), m.result.Written))
		}
	}
	slices.SortFunc(written, func(a, b *move) int { return cmp.Compare(a.ours, b.ours) })
	return written, failure
}

// verify reads the log up to the last replacement record in moves. It notes in each move the cancels and replacements that
// other writers made for the same delay-name.
func (c *changer) verify(ctx context.Context, moves []*move) error {
	if len(moves) == 0 {
		return nil
	}
	byName := map[sourcelog.Name][]*move{}
	for _, m := range moves {
		byName[m.name.Unscoped()] = append(byName[m.name.Unscoped()], m)
	}
	return c.follow(ctx, moves[len(moves)-1].ours+1, func(rec *delay.Record, effect sourcelog.Effect) {
		for _, m := range byName[effect.Scoped.Unscoped()] {
			if effect.Scoped.Ends(m.name) {
				m.observe(rec.Offset, effect.Kind)
			}
		}
		if effect.Kind != delay.Controls {
			return
		}
		for _, m := range moves {
			if _, hit := slices.BinarySearch(effect.Cancelled, c.w.current(m.holder(rec.Offset))); hit {
				m.observe(rec.Offset, delay.Controls)
			}
		}
	})
}

// holder returns the offset of the record that a cancel by delay-name would hit, if the cancel were at the given offset. That is
// the old record, another writer's replacement of it, or our rescheduled record.
func (m *move) holder(at int64) int64 {
	switch {
	case at > m.ours:
		return m.ours
	case m.before != nil:
		return m.before.offset
	}
	return m.ends.offset
}

func (m *move) observe(at int64, kind delay.EffectKind) {
	if at < m.ours {
		m.before = &ending{offset: at, kind: kind}
	}
	m.superseded = m.superseded || at > m.ours
}

// withdraw cancels the replacement records in moves. A producer had cancelled their originals just before they were written.
func (c *changer) withdraw(ctx context.Context, moves []*move) error {
	if len(moves) == 0 {
		return nil
	}
	offsets := make([]int64, len(moves))
	for i, m := range moves {
		offsets[i] = m.ours
	}
	if err := c.write(ctx, c.controlRecord(offsets))[0].Err; err != nil {
		markUnconfirmed(moves, "the replacement has undone a producer's cancel, so cancel it by position: "+err.Error())
		return err
	}
	for _, m := range moves {
		c.noteWithdrawn(m)
	}
	return nil
}

// noteWithdrawn adds to a reschedule's result that the replacement record was cancelled again. If the
// replacement may already have been due, the outcome becomes NotConfirmed.
func (c *changer) noteWithdrawn(m *move) {
	m.result.Detail += ", and the replacement was withdrawn"
	if !c.Service.notDue(entry{due: m.due}, wall.Now()) {
		m.result.Outcome = NotConfirmed
		m.result.Detail += ", but it may have been sent first"
	}
}

// restore undoes reschedules that accidentally replaced a newer record, which a producer had just written
// under the same delay-name. It fetches the producers' records and returns them, ready to be appended again.
func (c *changer) restore(ctx context.Context, moves []*move) (next []*move, err error) {
	slices.SortFunc(moves, func(a, b *move) int { return cmp.Compare(a.before.offset, b.before.offset) })
	offsets := make([]int64, len(moves))
	for i, m := range moves {
		offsets[i] = m.before.offset
	}
	markUnconfirmed(moves, "the replacement has undone a producer's newer record: send that again")
	ctx, cancel := context.WithTimeout(ctx, c.Timeout)
	defer cancel()
	now := wall.Now()
	j := newClassifier(c.p)
	err = c.p.fetch(ctx, c.reader, offsets, func(rec *delay.Record) bool {
		i, _ := slices.BinarySearch(offsets, rec.Offset)
		m := moves[i]
		newer, _ := j.entry(rec, c.p.effectOf(rec))
		m.result.Outcome = NotFound
		m.result.Detail = c.endedMeanwhile(*m.before) + ", and that record was written again with its own due time"
		if !c.notDue(newer, now) {
			m.result.Outcome = NotConfirmed
			m.result.Detail += ": it was nearly due, so it may be delivered twice"
		}
		m.ends = entry{offset: m.ours, due: m.due}
		m.due = newer.due
		m.out = replacement(clone(rec), newer.due, now)
		// If the producer's record is invalid, keep its headers and timestamp, so that it is still dead-lettered.
		if newer.is(refused) {
			m.out.Headers = clone(rec).Headers
			m.out.Timestamp = rec.Timestamp
		}
		next = append(next, m)
		return true
	})
	return next, err
}

func markUnconfirmed(moves []*move, why string) {
	for _, m := range moves {
		m.result.Outcome = NotConfirmed
		m.result.Detail = why
	}
}
