package manage

import (
	"context"
	"errors"
	"fmt"
	"time"

	"delay-scheduler/delay"
	"delay-scheduler/internal/base/human"
	"delay-scheduler/internal/cron/spec"
)

const (
	// settleTimeout limits each round of a rewrite, which continues even if the caller's context ends. A round of many schedules
	// gets settleEach more for each.
	settleTimeout = time.Minute
	settleEach    = time.Millisecond
	maxRestores   = 5
)

// attempt is a write that may overwrite someone else's change, because Kafka has no conditional write.
type attempt struct {
	write // the planned one at first, and then the restore

	own     *delay.Record // the planned record
	restore bool
	from    int64     // the first offset that has not been checked
	offset  int64     // at which the write landed; notWritten if it failed
	others  *follower // what would be in force without own; nil until someone else writes the schedule

	overtaken  bool // readers ignore the restore, because another record came just before it
	superseded bool // a producer has replaced the whole schedule since the write
}

// rewrite makes the plan's writes in one batch, and then reads the records just before them. Where someone else changed a schedule
// there, it writes their record again and returns ErrConflict. The other schedules stay changed.
func (s *Service) rewrite(ctx context.Context, p *Plan) error {
	if err := context.Cause(ctx); err != nil {
		return err
	}
	action := p.entryAction()
	attempts := p.attempts()
	restored := 0
	var failures error
	for round := 0; round < maxRestores && len(attempts) > 0; round++ {
		var err error
		attempts, err = s.attempt(context.WithoutCancel(ctx), p, attempts)
		failures = errors.Join(failures, err)
		if round == 0 {
			restored = len(attempts)
		}
	}
	subject := "the schedule"
	check := "check it with scheduler schedules show"
	if len(p.writes) > 1 {
		subject = "the schedules"
		check = "check them with scheduler schedules list"
	}
	switch {
	case failures != nil:
		return fmt.Errorf("%s %s: %w: %s, because a simultaneous change may be undone", action, subject, failures, check)
	case len(attempts) > 0:
		return conflictf("the schedule %.100q keeps changing, and the %s may have undone a change: check it with scheduler schedules show",
			s.printedName(string(attempts[0].own.Key), attempts[0].partition, attempts[0].offset), action)
	case restored == 0:
		return nil
	case len(p.writes) == 1:
		return conflictf("someone else changed or deleted the schedule at the same moment: that was restored, and the %s is not in effect: check the schedule and try again", action)
	}
	return conflictf("someone else changed or deleted %s of the %s schedules at the same moment: that was restored, and the %s is in effect only for the others: try again for the rest",
		human.Count(restored), human.Count(len(p.writes)), action)
}

func (p *Plan) entryAction() string {
	switch p.request.Action {
	case DeleteEnded:
		return Delete
	case Set:
		return "change"
	}
	return p.request.Action
}

func (p *Plan) attempts() []*attempt {
	attempts := make([]*attempt, len(p.writes))
	for i, w := range p.writes {
		attempts[i] = &attempt{write: w, own: recordOf(w.record), from: p.topic.partitions[w.partition].end}
	}
	return attempts
}

// attempt writes one round, and returns the restores that it makes necessary. It checks what was written even if some writes failed.
func (s *Service) attempt(ctx context.Context, p *Plan, attempts []*attempt) ([]*attempt, error) {
	ctx, cancel := context.WithTimeout(ctx, settleTimeout+time.Duration(len(attempts))*settleEach)
	defer cancel()
	writes := make([]write, len(attempts))
	for i, a := range attempts {
		writes[i] = a.write
	}
	offsets, writeErr := s.write(ctx, p.Topic, writes...)
	for i, a := range attempts {
		a.offset = offsets[i]
	}
	restores, err := s.findOverwritten(ctx, p, attempts)
	return restores, errors.Join(writeErr, err)
}

// findOverwritten reads each partition once, and returns the attempts that must restore a change.
func (s *Service) findOverwritten(ctx context.Context, p *Plan, attempts []*attempt) (restores []*attempt, _ error) {
	byPartition := map[int32]map[string]*attempt{}
	from := map[int32]int64{}
	for _, a := range attempts {
		if a.offset == notWritten {
			continue
		}
		if byPartition[a.partition] == nil {
			byPartition[a.partition] = map[string]*attempt{}
			from[a.partition] = a.from
		}
		byPartition[a.partition][string(a.own.Key)] = a
		from[a.partition] = min(from[a.partition], a.from)
	}
	if len(byPartition) == 0 {
		return nil, nil
	}
	bounds, err := s.admin.Bounds(ctx, p.Topic)
	if err != nil {
		return nil, err
	}
	for index, byName := range byPartition {
		below := bounds[index].Stable
		for _, a := range byName {
			below = max(below, a.offset)
		}
		err := s.read(ctx, p.Topic, index, from[index], below, func(rec *delay.Record) {
			if a := byName[string(rec.Key)]; a != nil {
				a.see(p, rec)
			}
		})
		if err != nil {
			return nil, err
		}
	}
	for _, a := range attempts {
		if a.hasOverwritten() {
			a.prepareRestore(p.topic.id)
			restores = append(restores, a)
		}
	}
	return restores, nil
}

// see takes a record of the attempt's schedule.
func (a *attempt) see(p *Plan, rec *delay.Record) {
	switch {
	case rec.Offset < a.from || rec.Offset == a.offset:
	case rec.Offset > a.offset:
		a.superseded = a.superseded || p.replacesWhole(rec)
	case rec.Value != nil && differences(a.own, rec) == nil: // It is another operator's identical pause or resume, not a change to restore.
		a.overtaken = a.restore
	default:
		if a.others == nil {
			a.others = new(p.topic.follow(string(rec.Key), a.base))
		}
		a.others.apply(rec)
	}
}

// replacesWhole reports whether rec is a producer's valid record or tombstone, which depends on no earlier one.
func (p *Plan) replacesWhole(rec *delay.Record) bool {
	if delay.Find(rec.Headers, delay.HeaderDelayChange) != nil {
		return false
	}
	_, _, err := p.parser.Parse(rec)
	return rec.Value == nil || err == nil
}

func (a *attempt) hasOverwritten() bool {
	if a.offset == notWritten || a.others == nil {
		return false
	}
	last := a.others.record()
	deletes := a.own.Value == nil
	if deletes && !a.restore && (last.Value == nil || a.superseded) {
		return false
	}
	return a.overtaken || differences(a.base, last) != nil
}

func (a *attempt) prepareRestore(topicID string) {
	a.base = a.others.record()
	a.record = spec.Restore(a.base, topicID, a.offset)
	a.restore = true
	a.overtaken = false
	a.from = a.offset + 1
}
