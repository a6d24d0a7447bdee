package runner

import (
	"bytes"
	"container/heap"
	"math"

	"delay-scheduler/config"
	"delay-scheduler/delay"
	"delay-scheduler/internal/cron/spec"
)

const (
	// farFuture is a time later than any run.
	farFuture = math.MaxInt64
	// segmentBytes is the memory overhead, in bytes, of keeping an outdated version of a schedule, without its record.
	segmentBytes = 160
)

// version is a schedule as one record defined it.
type version struct {
	body   delay.Message // the value and headers of each run; the message's key is used to store the target topic
	timing *spec.Timing  // nil if the schedule is deleted, invalid or over a limit
	from   int64         // the version applies to runs scheduled after this time
	since  int64         // when this timing took effect; before "from" if this version kept the previous one's timing
	offset int64
}

// definition returns the version, which must be valid, as it was parsed. It shares memory with v.
func (v *version) definition(name string) spec.Definition {
	rec := v.body.Record()
	d := v.timing.Definition()
	d.Name = name
	d.Target = string(rec.Key)
	d.Value = rec.Value
	d.Headers = rec.Headers
	return d
}

// segment is a version of a schedule together with the time at which the next version replaces it. The version applies to
// runs scheduled up to and including until.
type segment struct {
	version
	until int64
}

// first returns the scheduled time of the segment's first run later than after, or farFuture if it has none.
func (s *segment) first(after int64) int64 {
	if s.timing != nil {
		if at, ok := s.timing.Next(max(after, s.from)); ok && at <= s.until {
			return at
		}
	}
	return farFuture
}

// entry is one schedule: its name and its latest version.
type entry struct {
	version
	name  string
	next  int64 // the scheduled time of the first run that is not written yet
	index int32 // in table.queue, or -1
	size  int32 // the bytes that the schedule counts against schedules.max_bytes
}

// table holds the schedules in one partition of a schedule topic, and computes their runs from that partition's records.
// It does no I/O, and one goroutine owns it.
type table struct {
	limits   config.Schedules
	source   string
	progress spec.WrittenRuns
	ledger   *spec.Ledger
	position int64 // the offset after the last record applied
	gaps     bool  // compaction may have removed a record below position
	// skippedTo is the time to which a test clock was last moved. The time before it was not downtime.
	skippedTo int64

	entries map[string]*entry
	queue   queue
	// replaced has, for each schedule, the outdated versions that still have a run to write, oldest first.
	replaced      map[*entry][]segment
	replacedBytes int64      // includes firstRuns
	firstRuns     []firstRun // in the order of their records
	// skippedFirstRuns counts those that a downtime has left out, until the downtime's step reports them.
	skippedFirstRuns int64
	hidden           hiddenRuns
	// refused has the name hashes of up to MaxCount schedules that do not run. The value is true if the schedule is over
	// schedules.max_count or max_bytes, and false if it is invalid.
	refused map[uint64]bool
	counts  counts
	step    *step // the set of runs that is being written, or nil
}

// counts has the number of schedules in each state. invalid includes overLimit. A schedule that is suspect, or whose last change
// was refused, is also valid or paused.
type counts struct{ valid, paused, invalid, overLimit, suspect, refusedChanges int }

func newTable(limits config.Schedules, source string, progress spec.WrittenRuns) *table {
	progress.Offsets = progress.OffsetsOr(0)
	return &table{
		limits: limits, source: source, progress: progress,
		ledger:  spec.NewLedger(progress.TopicID, spec.NewQuota(limits.MaxCount, int64(limits.MaxBytes), progress.Refusals)),
		entries: map[string]*entry{}, replaced: map[*entry][]segment{}, refused: map[uint64]bool{},
	}
}

// checkpoint returns the progress to commit.
func (t *table) checkpoint() *spec.WrittenRuns {
	p := t.progress
	p.Refusals = t.ledger.Quota.Refusals()
	return &p
}

// apply updates the table with the next record of the schedule topic's partition. The record affects only runs scheduled after the
// time from. If the schedule is invalid or over a limit, apply returns the reason. Do not call it while runs are being written (t.step).
func (t *table) apply(rec *delay.Record, from int64) *delay.Refusal {
	e := t.entries[string(rec.Key)]
	if e == nil {
		e = &entry{name: string(rec.Key), index: -1}
	}
	o := t.ledger.Apply(rec, spec.InForce{Timing: e.timing, Size: int(e.size), Offset: e.offset}, t.progress.Offsets.Repair)
	t.gaps = t.gaps || rec.Offset > t.position
	t.position = rec.Offset + 1
	t.counts.refusedChanges = t.ledger.RefusedChanges()
	if o.Ignored {
		return o.Refusal
	}
	t.recount(e, &o)
	v := version{timing: o.Timing, from: max(from, e.from, min(o.From, from+spec.Notice.Milliseconds())), offset: rec.Offset}
	if o.Timing != nil {
		d := &o.Definition
		e.size = int32(d.Size())
		v.body = delay.Pack(&delay.Record{Key: []byte(d.Target), Value: d.Value, Headers: d.Headers}, nil, nil)
	}
	if t.gaps && e.timing == nil {
		t.hidden.note(e.name, from, 2*t.limits.MaxCount)
	}
	if o.First != 0 {
		t.oweFirstRun(e.name, v, o.First, from)
	}
	v.since = v.from
	if e.timing.Equal(v.timing) {
		v.since = e.since
		if bytes.Equal(e.body, v.body) {
			e.offset = v.offset
			e.timing = v.timing // for a repair, which writes the settings as they were last stated
			return o.Refusal
		}
	}
	if old := (segment{e.version, v.from}); old.first(t.progress.Time) != farFuture {
		t.replaced[e] = append(t.replaced[e], old)
		t.replacedBytes += int64(len(old.body)) + segmentBytes
	}
	e.version = v
	t.entries[e.name] = e
	t.requeue(e, t.progress.Time)
	return o.Refusal
}

// recount updates t.counts for a record that replaces e's version.
func (t *table) recount(e *entry, o *spec.Outcome) {
	if e.timing != nil {
		t.count(e.timing, -1)
	}
	if o.Timing != nil {
		t.count(o.Timing, 1)
	}
	hash := spec.Hash(e.name)
	if overLimit, was := t.refused[hash]; was {
		delete(t.refused, hash)
		t.countRefused(overLimit, -1)
	}
	if o.Refusal != nil && e.name != "" && len(t.refused) < t.limits.MaxCount {
		overLimit := o.Refusal.Reason == delay.ReasonScheduleLimit
		t.refused[hash] = overLimit
		t.countRefused(overLimit, 1)
	}
}

func (t *table) count(timing *spec.Timing, n int) {
	if timing.Suspect() {
		t.counts.suspect += n
	}
	if timing.Paused() {
		t.counts.paused += n
	} else {
		t.counts.valid += n
	}
}

func (t *table) countRefused(overLimit bool, n int) {
	t.counts.invalid += n
	if overLimit {
		t.counts.overLimit += n
	}
}

// requeue sets e.next to the schedule's first run after the time done, and updates the schedule's place in the queue. It drops
// outdated versions that have no run left. If none remains and the schedule is deleted or refused, it removes the schedule.
func (t *table) requeue(e *entry, done int64) {
	old := t.replaced[e]
	for len(old) > 0 && old[0].first(done) == farFuture {
		t.replacedBytes -= int64(len(old[0].body)) + segmentBytes
		old[0] = segment{}
		old = old[1:]
	}
	if len(old) > 0 {
		t.replaced[e] = old
		e.next = old[0].first(done)
	} else {
		delete(t.replaced, e)
		e.next = (&segment{e.version, farFuture}).first(done)
		if e.timing == nil {
			delete(t.entries, e.name)
		}
	}
	switch {
	case e.index >= 0 && e.next == farFuture:
		heap.Remove(&t.queue, int(e.index))
	case e.index >= 0:
		heap.Fix(&t.queue, int(e.index))
	case e.next != farFuture:
		heap.Push(&t.queue, e)
	}
}

// segments appends e's versions to dst, oldest first.
func (t *table) segments(dst []segment, e *entry) []segment {
	return append(append(dst, t.replaced[e]...), segment{e.version, farFuture})
}

// next returns the scheduled time of the earliest unwritten run, or farFuture. While t.step is set, the result is only
// a lower bound.
func (t *table) next() int64 {
	if t.step != nil {
		return t.step.earliest
	}
	next := int64(farFuture)
	if len(t.queue) > 0 {
		next = t.queue[0].next
	}
	if len(t.firstRuns) > 0 {
		next = min(next, t.firstRuns[0].written)
	}
	return next
}

// queue is a heap of the entries that have a next run, the earliest first.
type queue []*entry

func (q queue) Len() int           { return len(q) }
func (q queue) Less(i, j int) bool { return q[i].next < q[j].next }

func (q queue) Swap(i, j int) {
	q[i], q[j] = q[j], q[i]
	q[i].index = int32(i)
	q[j].index = int32(j)
}

func (q *queue) Push(x any) {
	e := x.(*entry)
	e.index = int32(len(*q))
	*q = append(*q, e)
}

func (q *queue) Pop() any {
	last := len(*q) - 1
	e := (*q)[last]
	(*q)[last] = nil
	*q = (*q)[:last]
	e.index = -1
	return e
}
