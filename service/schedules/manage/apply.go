package manage

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"delay-scheduler/delay"
	"delay-scheduler/internal/base/wall"
	"delay-scheduler/internal/cron/spec"
	"delay-scheduler/internal/kafkaio/produce"
	"delay-scheduler/service/http/httpapi"
)

const (
	// settleTimeout limits the write of a pause or resume and the check for concurrent changes that follows it. Both continue
	// even if the caller's context ends.
	settleTimeout = time.Minute
	maxRestores   = 5
)

// Apply makes the changes of a plan. It writes nothing if one of its schedules has changed since Plan.
// It may append to the plan's warnings.
func (s *Service) Apply(ctx context.Context, p *Plan) error {
	if p.request.Confirmed != "" && p.request.Confirmed != p.Digest() {
		return conflictf("the changes are no longer those of the preview, so nothing was written: try again")
	}
	if len(p.writes) == 0 {
		return nil
	}
	if err := s.checkUnchanged(ctx, p); err != nil {
		return err
	}
	if err := p.checkFirstRuns(wall.Now()); err != nil {
		return err
	}
	var err error
	switch p.request.Action {
	case Trigger:
		run := p.run(wall.Now().UnixMilli())
		_, err = s.write(ctx, run.Topic, write{partition: -1, record: run})
	case Pause, Resume:
		for _, w := range p.writes {
			err = errors.Join(err, s.rewrite(ctx, p, w))
		}
	case DeleteEnded:
		err = s.deleteEnded(ctx, p)
	default:
		_, err = s.write(ctx, p.Topic, p.writes...)
	}
	p.Written = err == nil
	p.countRemaining(wall.Now().UnixMilli()) // The user may have taken long to confirm.
	return err
}

// checkUnchanged returns ErrConflict if someone has changed one of the plan's schedules since the plan was made. It reads
// the records appended since then, and advances each partition's end offset past them.
func (s *Service) checkUnchanged(ctx context.Context, p *Plan) error {
	bounds, err := s.admin.Bounds(ctx, p.Topic)
	if err != nil {
		return err
	}
	for i, part := range p.topic.partitions {
		index := int32(i)
		bases := map[string]*delay.Record{}
		changed := map[string]bool{}
		followers := map[string]follower{}
		for _, w := range p.writes {
			if w.partition == index {
				bases[string(w.record.Key)] = w.base
			}
		}
		err := s.read(ctx, p.Topic, index, part.end, bounds[index].Stable, func(rec *delay.Record) {
			name := string(rec.Key)
			base, planned := bases[name]
			if !planned {
				return
			}
			if _, known := followers[name]; !known {
				followers[name] = p.topic.follow(name, base)
			}
			followers[name].apply(rec)
			delete(changed, name)
			if differences(base, followers[name].record()) != nil {
				changed[name] = true
			}
		})
		if err != nil {
			return err
		}
		if len(changed) > 0 {
			return conflictf("someone else has changed or deleted %d of the schedules since the preview, so nothing was written: try again", len(changed))
		}
		part.end = bounds[index].Stable
	}
	return nil
}

func conflictf(format string, args ...any) error {
	return httpapi.Mark(fmt.Errorf(format, args...), ErrConflict)
}

// rewrite pauses or resumes a schedule by writing its record again. That could overwrite a concurrent change, so rewrite then
// reads the records just before its own. If someone else changed the schedule there, it writes their record again and returns
// ErrConflict.
func (s *Service) rewrite(ctx context.Context, p *Plan, w write) error {
	if err := context.Cause(ctx); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), settleTimeout)
	defer cancel()
	action := p.request.Action
	own := recordOf(w.record)
	from := p.topic.partitions[w.partition].end
	others := p.topic.follow(string(own.Key), w.base)
	for restores := range maxRestores {
		offset, err := s.write(ctx, p.Topic, w)
		overtaken := false // Readers ignore a restored record if another came just before it.
		if err == nil {
			err = s.read(ctx, p.Topic, w.partition, from, offset, func(rec *delay.Record) {
				switch {
				case string(rec.Key) != string(own.Key):
				case differences(own, rec) == nil: // It is another operator's identical pause or resume, not a change to restore.
					overtaken = restores > 0
				default:
					others.apply(rec)
				}
			})
		}
		last := others.record()
		switch {
		case err != nil:
			return fmt.Errorf("%s the schedule: %w: check it with scheduler schedules show, because a simultaneous change may be undone", action, err)
		case overtaken || differences(w.base, last) != nil:
			from = offset + 1
			w.base = last
			w.record = spec.Restore(last, p.topic.id, offset)
		case restores > 0:
			return conflictf("someone else changed or deleted the schedule at the same moment: that was restored, and the %s is not in effect: check the schedule and try again", action)
		default:
			return nil
		}
	}
	return conflictf("the schedule keeps changing, and the %s may have undone a change: check it with scheduler schedules show", action)
}

// write appends records in order, and returns the highest offset.
func (s *Service) write(ctx context.Context, topic string, writes ...write) (offset int64, err error) {
	s.beforeWrite()
	largest := 0
	for _, w := range writes {
		largest = max(largest, len(w.record.Key)+len(w.record.Value))
	}
	writer, err := produce.NewWriter(ctx, s.cluster, topic, largest)
	if err != nil {
		return 0, err
	}
	defer writer.Close()
	var sending sync.WaitGroup
	var unsent error
	sending.Go(func() {
		defer writer.Finish()
		for i := 0; i < len(writes) && unsent == nil; i++ {
			unsent = writer.WriteTo(ctx, writes[i].partition, writes[i].record)
		}
	})
	written := 0
	for result := range writer.Results() {
		err = cmp.Or(err, result.Err)
		if result.Err == nil {
			written++
			offset = max(offset, result.Offset)
		}
	}
	sending.Wait()
	err = cmp.Or(err, unsent)
	if err != nil && len(writes) > 1 {
		err = fmt.Errorf("%d of %d records were written, and it is safe to repeat the request: %w", written, len(writes), err)
	}
	return offset, err
}
