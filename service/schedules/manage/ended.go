package manage

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"delay-scheduler/delay"
	"delay-scheduler/internal/base/human"
	"delay-scheduler/internal/cron/spec"
)

func (v *version) hasEnded(now int64) bool { return v.state(now) == "ended" }

// planDeleteEnded keeps a schedule whose last run may be unwritten, because compaction could then remove it before that run.
func (s *Service) planDeleteEnded(p *Plan) {
	goesOn := func(v *version) bool { return !v.hasEnded(p.now) }
	owesRun := func(v *version) bool {
		writtenUpTo := v.periods[len(v.periods)-1].since
		if progress := p.topic.partitions[v.partition].progress; progress != nil {
			writtenUpTo = progress.Time
		}
		return !v.hasEnded(writtenUpTo)
	}
	kept := 0
	for _, name := range p.topic.names() {
		switch found := p.topic.find(name); {
		case slices.ContainsFunc(found, goesOn):
		case slices.ContainsFunc(found, owesRun):
			kept++
		default:
			s.planDelete(p, found)
		}
	}
	if kept > 0 {
		p.topic.warnf("%s kept until a scheduler has written the last run", human.Plural(kept, "ended schedule is", "ended schedules are"))
	}
}

// deleteEnded writes the plan's tombstones. Kafka has no conditional write, so it then restores each schedule that was renewed
// just before its tombstone, even if ctx has ended.
func (s *Service) deleteEnded(ctx context.Context, p *Plan) error {
	_, writeErr := s.write(ctx, p.Topic, p.writes...)
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), settleTimeout)
	defer cancel()
	renewed, err := s.findRenewed(ctx, p)
	if len(renewed) > 0 {
		_, err = s.write(ctx, p.Topic, renewed...)
	}
	if err != nil {
		err = fmt.Errorf("restore the schedules that were renewed during the deletion: %w: write any such schedule again", err)
	} else if len(renewed) > 0 {
		err = conflictf("someone else renewed %d of the schedules at the same moment: those were restored, and the others stay deleted", len(renewed))
	}
	return errors.Join(writeErr, err)
}

// findRenewed returns the changed records that the plan's tombstones have deleted.
func (s *Service) findRenewed(ctx context.Context, p *Plan) (renewed []write, _ error) {
	bounds, err := s.admin.Bounds(ctx, p.Topic)
	if err != nil {
		return nil, err
	}
	signature := p.entry(Delete).Encode()
	for i, part := range p.topic.partitions {
		index := int32(i)
		latest := map[string]*delay.Record{} // of other writers
		overwritten := map[string]*delay.Record{}
		err := s.read(ctx, p.Topic, index, part.end, bounds[index].End, func(rec *delay.Record) {
			name := string(rec.Key)
			if !slices.Equal(delay.Find(rec.Headers, delay.HeaderDelayChange), signature) {
				latest[name] = clone(rec)
				delete(overwritten, name)
			} else if last := latest[name]; last != nil && last.Value != nil {
				overwritten[name] = recordOf(spec.Restore(last, p.topic.id, rec.Offset))
			}
		})
		if err != nil {
			return nil, err
		}
		for _, w := range p.writes {
			last := overwritten[string(w.record.Key)]
			if w.partition != index || last == nil {
				continue
			}
			if differences(w.base, last) != nil {
				renewed = append(renewed, write{partition: index, record: delay.Outgoing{Key: last.Key, Value: last.Value, Headers: last.Headers}})
			}
		}
	}
	return renewed, nil
}
