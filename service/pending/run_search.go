package pending

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"delay-scheduler/config"
	"delay-scheduler/delay"
	"delay-scheduler/internal/base/human"
	"delay-scheduler/service/schedules/manage"
)

const (
	// maxFoundRuns and runSearchParallel keep a search for runs within setup.SearchMemory.
	maxFoundRuns      = 100_000
	runSearchParallel = 2
)

// FindRuns is a manage.RunFinder. It reads the schedules' source and every retry source, because a consumer may use any.
func FindRuns(ctx context.Context, c *config.Config, source string, targets map[string]string) (manage.FoundRuns, error) {
	s, err := New(c, Options{Capacity: 2 * maxFoundRuns, Parallel: runSearchParallel})
	if err != nil {
		return manage.FoundRuns{}, err
	}
	defer s.Close()
	return s.findRuns(ctx, source, targets, maxFoundRuns)
}

func (s *Service) findRuns(ctx context.Context, source string, targets map[string]string, limit int) (manage.FoundRuns, error) {
	snap, hidden := s.snapshot(ctx, &Filter{})
	if hidden != nil {
		var err error
		if snap, err = s.snapshot(ctx, &Filter{reportsHidden: true}); err != nil {
			return manage.FoundRuns{}, err
		}
	}
	if len(snap.partitions) > 0 && len(snap.basis.Notes) > 0 {
		hidden = errors.New(snap.basis.Notes[0])
	}
	snap.partitions = slices.DeleteFunc(snap.partitions, func(p *Partition) bool { return p.topic != source && !p.source.Rules.Retry })
	s.loader.Load(ctx, snap.partitions)
	search := &runSearch{config: s.config, source: source, targets: targets, room: limit}
	search.found = manage.FoundRuns{Pending: map[manage.Run]manage.PendingRun{}, LastWritten: map[string]int64{}}
	err := s.withLog(func(log Log) error {
		return runAll(ctx, log, snap.finders(nil), s.capacity, s.parallel, nil, search.read)
	})
	if search.room < 0 {
		err = fmt.Errorf("the search stopped at %s records", human.Count(limit))
	}
	return search.found, cmp.Or(err, search.err, hidden)
}

// runSearch collects the runs of some schedules from concurrent scans.
type runSearch struct {
	config  *config.Config
	source  string
	targets map[string]string // by schedule name

	mu    sync.Mutex // guards the fields below
	found manage.FoundRuns
	room  int   // how many more records may be kept; negative once one was left out
	err   error // of the first partition that could not be read
}

// read searches one partition. Its failure does not stop the search of the others.
func (r *runSearch) read(ctx context.Context, fd *finder) error {
	var rec *delay.Record // the record that the scan is judging
	full := false         // the scan then only applies cancels
	runs := map[int64]manage.Run{}
	business, _ := r.config.Locate(r.source)
	consumed, _ := r.config.Locate(fd.p.topic)
	fd.partial = true
	fd.filter = &Filter{accepts: func(next *delay.Record) bool {
		rec = next
		if full {
			return false
		}
		_, wanted := r.targets[string(rec.Key)]
		return wanted
	}}
	fd.wants = func(e entry, target string) bool {
		at, isRun := delay.ScheduleTime(rec)
		if !isRun {
			return false
		}
		run := manage.Run{Name: string(rec.Key), Time: at.UnixMilli()}
		if fd.p.topic == r.source && delay.Find(rec.Headers, delay.HeaderDelayChange) == nil { // A trigger has that header.
			r.noteWritten(run)
		}
		if e.is(notPending | refused | deferred | expiresEarly) {
			return false
		}
		// Another schedule topic may have the same name.
		isOurs := consumed == business || target == r.targets[run.Name] || delay.ReadLetter(rec).Born.Topic == r.targets[run.Name]
		if _, known := runs[e.offset]; known || !isOurs { // A scan may read a record twice.
			return known
		}
		full = !r.reserve()
		if !full {
			runs[e.offset] = run
		}
		return !full
	}
	err := fd.run(ctx, func(w *matchSet) error {
		r.add(w, runs)
		return nil
	})
	r.mu.Lock()
	defer r.mu.Unlock()
	r.err = cmp.Or(r.err, err)
	return nil
}

func (r *runSearch) noteWritten(run manage.Run) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.found.LastWritten[run.Name] = max(r.found.LastWritten[run.Name], run.Time)
}

func (r *runSearch) reserve() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.room--
	return r.room >= 0
}

// add keeps one record of each run: the one that is due last.
func (r *runSearch) add(w *matchSet, runs map[int64]manage.Run) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, e := range w.entries {
		run := runs[e.offset]
		if other, found := r.found.Pending[run]; !e.is(notPending) && (!found || e.due > other.Due) {
			retry := w.p.topic != r.source
			jittered := !retry && !e.is(rescheduled) && e.due > run.Time
			r.found.Pending[run] = manage.PendingRun{Due: e.due, Target: w.targets[e.target], Retry: retry, Jittered: jittered}
		}
	}
}
