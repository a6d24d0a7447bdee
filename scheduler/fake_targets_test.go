package scheduler

import (
	"context"
	"slices"
	"sync"
	"time"

	"delay-scheduler/delay"
	"delay-scheduler/internal/base/wait"
)

// fakeTargets says how the targets are read after a crash. They have what fakeOut has delivered, and the foreign records.
type fakeTargets struct {
	off bool // commits have no periods, and nothing is read

	mu      sync.Mutex
	takes   time.Duration
	err     error
	failing []delay.Part // they cannot be read for failFor
	failFor time.Duration
	foreign []foreignRecord
	reads   []targetRead
}

// foreignRecord is in a target, but was not delivered by the scheduler.
type foreignRecord struct {
	delay.Record

	aborted bool
}

func (f *fakeTargets) set(change func()) {
	f.mu.Lock()
	defer f.mu.Unlock()
	change()
}

// record returns a delivered record as its target has it.
func (s sent) record() delay.Record {
	out := s.message.Forward(&delay.Rules{}, delay.Origin{Topic: s.port.topic, Partition: s.port.partition, Offset: s.offset, Due: s.due}, s.target, nil)
	return delay.Record{Topic: s.target, Timestamp: s.at.UnixMilli(), Key: out.Key, Value: out.Value, Headers: out.Headers}
}

// targetReader returns a reader that also passes on the records of the minute before the period, as a real one may.
func (w *harness) targetReader() TargetReader {
	if w.exactlyOnce || w.targets.off {
		return nil
	}
	return func(ctx context.Context, target string, from, until time.Time, each func(*delay.Record), failing func([]delay.Part)) error {
		f := &w.targets
		f.mu.Lock()
		takes, err, parts, failFor, foreign := f.takes, f.err, f.failing, f.failFor, slices.Clone(f.foreign)
		read := targetRead{target: target}
		read.From, read.Until = from.UnixMilli(), until.UnixMilli()
		f.reads = append(f.reads, read)
		f.mu.Unlock()
		if takes > 0 && !wait.Sleep(ctx, takes) {
			return ctx.Err()
		}
		if err != nil {
			return err
		}
		var later []delay.Record
		visit := func(rec delay.Record) {
			if slices.ContainsFunc(parts, func(p delay.Part) bool { return delay.Placement{}.In(p, rec.Key) }) {
				later = append(later, rec)
			} else {
				each(&rec)
			}
		}
		for _, s := range w.out.all() {
			if s.target == target && s.at.After(from.Add(-time.Minute)) && s.at.Before(until) {
				visit(s.record())
			}
		}
		for _, rec := range foreign {
			if rec.Topic == target && !rec.aborted {
				visit(rec.Record)
			}
		}
		if len(parts) > 0 {
			failing(parts)
			if !wait.Sleep(ctx, failFor) {
				return ctx.Err()
			}
		}
		for i := range later {
			each(&later[i])
		}
		return nil
	}
}
