package manage

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"

	"delay-scheduler/delay"
	"delay-scheduler/internal/base/wall"
	"delay-scheduler/internal/kafkaio/produce"
	"delay-scheduler/service/http/httpapi"
)

// notWritten stands for the offset of a record whose write failed.
const notWritten = -1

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
	p.checkRetimings(wall.Now().UnixMilli()) // A run may have fallen due since the plan.
	if err := p.CheckForce(); err != nil {
		return err
	}
	if err := p.checkFirstRuns(wall.Now()); err != nil {
		return err
	}
	var err error
	switch r := &p.request; {
	case r.Action == Trigger:
		err = s.sendTrigger(ctx, p)
	case r.Action == Delete && r.Selection == nil: // This means the name, whatever it holds.
		_, err = s.write(ctx, p.Topic, p.writes...)
	default:
		err = s.rewrite(ctx, p)
	}
	p.Written = err == nil
	s.recountUnsent(ctx, p)
	return err
}

// CheckForce returns ErrConflict if the plan needs Request.Force, and lacks it.
func (p *Plan) CheckForce() error {
	if len(p.NeedsForce) == 0 || p.request.Force {
		return nil
	}
	return conflictf("nothing was written: %s. To go ahead all the same, run scheduler schedules again and add --force (force in the API, a tick in the console)", strings.Join(p.NeedsForce, "; "))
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

// write appends records in order, and returns the offset of each, also with an error.
func (s *Service) write(ctx context.Context, topic string, writes ...write) (offsets []int64, err error) {
	offsets = slices.Repeat([]int64{notWritten}, len(writes))
	s.beforeWrite()
	largest := 0
	for _, w := range writes {
		largest = max(largest, len(w.record.Key)+len(w.record.Value))
	}
	writer, err := produce.NewWriter(ctx, s.cluster, topic, largest)
	if err != nil {
		return offsets, err
	}
	defer writer.Close()
	var sending sync.WaitGroup
	var unsent error
	sending.Go(func() {
		defer writer.Finish()
		for i := 0; i < len(writes) && unsent == nil; i++ {
			record := writes[i].record
			record.Tag = i
			unsent = writer.WriteTo(ctx, writes[i].partition, record)
		}
	})
	written := 0
	for result := range writer.Results() {
		err = cmp.Or(err, result.Err)
		if result.Err == nil {
			written++
			offsets[result.Tag.(int)] = result.Offset
		}
	}
	sending.Wait()
	err = cmp.Or(err, unsent)
	if err != nil && len(writes) > 1 {
		err = fmt.Errorf("%d of %d records were written, and it is safe to repeat the request: %w", written, len(writes), err)
	}
	return offsets, err
}
