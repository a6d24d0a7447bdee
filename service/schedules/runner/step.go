package runner

import (
	"cmp"
	"container/heap"
	"math"
	"slices"
	"time"

	"delay-scheduler/delay"
	"delay-scheduler/internal/cron/spec"
)

const (
	// lead is spec.Lead in ms.
	lead = int64(spec.Lead / time.Millisecond)
	// maxStep is the longest range of scheduled times whose runs are written together, in ms. Runs are not sorted by time within
	// a range, so short ranges keep a backlog roughly in time order.
	maxStep = 10_000
	// A batch of runs is closed once it reaches batchRuns or batchBytes. One schedule's runs are never split, so it
	// may exceed them.
	batchRuns  = 20_000
	batchBytes = 8 << 20
)

// step is the work of writing all runs scheduled in (progress.Time, until], which may take several batches. Schedules are
// handled in the order of their names' hashes, so a commit needs only the last hash to say which are done.
type step struct {
	until    int64
	missed   bool
	first    bool // the step writes one batch of table.firstRuns instead, and leaves progress.Time as it is
	earliest int64
	due      []hashed
	counter  spec.Counter
	segments []segment // scratch space for the versions of the schedule being handled
}

func (s *step) hasRuns() bool { return s.first || len(s.due) > 0 }

type hashed struct {
	hash uint64
	*entry
}

// batch is a group of schedule runs that are written to Kafka together, along with one commit of table.progress.
type batch struct {
	runs    []delay.Outgoing // each Tag is a *ticket
	bytes   int
	skipped int64
}

// begin sets t.step to the next range of scheduled times whose runs are to be written. The range ends no later than limit. begin
// returns false if there is nothing to write or commit. The caller must first apply every schedule record that was appended
// before min(now, limit).
func (t *table) begin(now, limit int64) bool {
	p := &t.progress
	s := &step{earliest: t.next()}
	if len(t.firstRuns) > 0 {
		t.step = &step{first: true, until: now, missed: t.isDowntime(now), earliest: s.earliest}
		return true
	}
	switch {
	case p.Step != nil && limit < p.Step.Until:
		return false
	case p.Step != nil:
		s.until = p.Step.Until
		s.missed = p.Step.Missed
	case t.isDowntime(now):
		s.until = min(now, limit)
		s.missed = true
	case s.earliest <= now+lead:
		s.until = min(now+lead, s.earliest+maxStep, limit)
	default:
		s.until = min(now, limit) // No run is due soon. Do not commit a future time: a new schedule could not run before it.
	}
	if s.until <= p.Time {
		return false
	}
	for t.next() <= s.until {
		e := heap.Pop(&t.queue).(*entry)
		if hash := spec.Hash(e.name); p.Step == nil || hash > p.Step.Hash {
			s.due = append(s.due, hashed{hash, e})
		} else {
			t.requeue(e, s.until)
		}
	}
	slices.SortFunc(s.due, func(a, b hashed) int { return cmp.Compare(a.hash, b.hash) })
	t.step = s
	return true
}

// passed returns the scheduled time up to which a schedule's runs are written.
func (t *table) passed(name string) int64 {
	if s := t.progress.Step; s != nil && spec.Hash(name) <= s.Hash {
		return s.Until
	}
	return t.progress.Time
}

// isDowntime reports whether no run was written for so long that schedule-missed applies.
func (t *table) isDowntime(now int64) bool {
	return now-max(t.progress.Time, t.skippedTo) > t.limits.MissedAfter.Milliseconds()
}

// take returns the next batch of runs in the current step, and advances t.progress as if they were written.
func (t *table) take(maxRuns int) batch {
	s := t.step
	if s.first {
		return t.takeFirstRuns(maxRuns)
	}
	p := &t.progress
	b := batch{runs: make([]delay.Outgoing, 0, min(len(s.due), maxRuns))}
	if s.missed {
		b.skipped = t.skippedFirstRuns
		t.skippedFirstRuns = 0
	}
	var hash uint64
	for len(s.due) > 0 && (len(b.runs) < maxRuns && b.bytes < batchBytes || s.due[0].hash == hash) {
		e := s.due[0].entry
		hash = s.due[0].hash
		s.due = s.due[1:]
		s.segments = t.segments(s.segments[:0], e)
		if s.missed {
			t.addMissed(&b, e.name)
		} else {
			t.addRuns(&b, e.name)
		}
		t.requeue(e, s.until)
	}
	if n := len(p.Downtimes); b.skipped > 0 && (n == 0 || p.Downtimes[n-1].To != s.until) {
		kept := slices.Clip(p.Downtimes[max(n+1-spec.MaxDowntimes, 0):])
		p.Downtimes = append(kept, spec.Downtime{From: p.Time, To: s.until})
	}
	if len(s.due) > 0 {
		p.Step = &spec.Step{Until: s.until, Hash: hash, Missed: s.missed}
	} else {
		p.Time = s.until
		p.Step = nil
		t.step = nil
		offsets := *p.Offsets
		offsets.Repair = max(offsets.Repair, t.ledger.RepairFrom(t.position, p.Time))
		p.Offsets = &offsets
	}
	t.commitFirstRuns()
	return b
}

// addRuns adds to b all of one schedule's runs in the current step. The schedule's versions must be in t.step.segments.
func (t *table) addRuns(b *batch, name string) {
	for i := range t.step.segments {
		v := &t.step.segments[i]
		for _, at := range t.step.counter.Between(v.timing, max(v.from, t.progress.Time), min(v.until, t.step.until), math.MaxInt32).Last {
			t.add(b, name, &v.version, at, t.skippedBefore(&v.version, at))
		}
	}
}

// addMissed is like addRuns, but for runs that were missed while no scheduler was running. It adds only the latest ones, as many
// as the header schedule-missed allows. If the schedule changed during the downtime, that limit covers all its versions
// together, and newer versions go first.
func (t *table) addMissed(b *batch, name string) {
	spans := make([]spec.Span, len(t.step.segments))
	kept := 0
	for i, v := range slices.Backward(t.step.segments) {
		if v.timing != nil {
			keep := max(v.timing.Missed().Keeps(t.limits.MaxMissed)-kept, 0)
			spans[i] = t.step.counter.Between(v.timing, max(v.from, t.progress.Time), min(v.until, t.step.until), keep)
			kept += len(spans[i].Last)
		}
	}
	var skipped int64
	for i, s := range spans {
		n := s.Total - int64(len(s.Last))
		skipped += n
		b.skipped += n
		for _, at := range s.Last {
			t.add(b, name, &t.step.segments[i].version, at, skipped)
			skipped = 0
		}
	}
}

// skippedBefore returns how many runs of a schedule with "schedule-missed: none" were skipped just before the run at the given
// time. It counts them from the downtimes in the commit, because a counter in memory would not survive a restart.
func (t *table) skippedBefore(v *version, at int64) (n int64) {
	if v.timing.Missed() != spec.MissedNone {
		return 0
	}
	upTo := at - 1
	for _, d := range slices.Backward(t.progress.Downtimes) {
		if ran, ok := v.timing.Next(max(d.To, v.since)); ok && ran <= upTo {
			break
		}
		n += t.step.counter.Between(v.timing, max(d.From, v.since), d.To, 0).Total
		upTo = d.From
	}
	return n
}

func (t *table) add(b *batch, name string, v *version, nominal, skipped int64) {
	t.addDue(b, name, v, nominal, v.timing.Due(name, nominal), skipped)
}

func (t *table) addDue(b *batch, name string, v *version, nominal, due, skipped int64) {
	d := v.definition(name)
	run := d.Run(t.source, nominal, due, skipped)
	run.Tag = &ticket{offset: v.offset, due: due}
	b.runs = append(b.runs, run)
	b.bytes += len(name) + len(v.body)
}
