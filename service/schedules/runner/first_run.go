package runner

import "delay-scheduler/internal/cron/spec"

// firstRun is a new schedule's first run that no step would write, because it is before the schedule's record or the committed time.
// The commit says by offset which of them are written.
type firstRun struct {
	version
	name        string
	at, written int64
	afterGap    bool // compaction may have removed an earlier record
}

// hiddenRuns has the names that may have had a run from a record which compaction removed before the log was read. It stays empty
// unless the topic's min.compaction.lag.ms is short.
type hiddenRuns struct {
	writtenUpTo   int64           // the commit's time when the read began
	compactedUpTo int64           // a record that was appended later has removed none
	names         map[uint64]bool // by hash
	withheld      []int64         // the offsets of the schedules whose first run was left out, until they are logged
}

// note takes a record that follows a hole in the log, and no version of its name.
func (h *hiddenRuns) note(name string, written int64, limit int) {
	if written >= h.compactedUpTo || written < h.writtenUpTo-spec.Day.Milliseconds() || len(h.names) >= limit {
		return
	}
	if h.names == nil {
		h.names = map[uint64]bool{}
	}
	h.names[spec.Hash(name)] = true
}

// mayInclude reports whether a first run that is more than spec.FirstRunAge older than its record may have been written before.
func (h *hiddenRuns) mayInclude(name string, at, written int64) bool {
	return written-at > spec.FirstRunAge.Milliseconds() && at <= h.writtenUpTo && h.names[spec.Hash(name)]
}

// oweFirstRun takes the first run of a new schedule, whose record was appended at the time written.
func (t *table) oweFirstRun(name string, v version, at, written int64) {
	p := &t.progress
	if v.offset < p.Offsets.First || at > max(v.from, t.passed(name)) || v.timing.MissesFirstStart(max(at, written), p.Began) {
		return
	}
	if t.hidden.mayInclude(name, at, written) {
		t.hidden.withheld = append(t.hidden.withheld, v.offset)
		return
	}
	t.firstRuns = append(t.firstRuns, firstRun{version: v, name: name, at: at, written: written, afterGap: t.gaps})
	t.replacedBytes += int64(len(name)+len(v.body)) + segmentBytes
}

// takeFirstRuns is table.take for a step of first runs.
func (t *table) takeFirstRuns(maxRuns int) (b batch) {
	for len(t.firstRuns) > 0 && len(b.runs) < maxRuns && b.bytes < batchBytes {
		r := t.firstRuns[0]
		t.firstRuns[0] = firstRun{}
		t.firstRuns = t.firstRuns[1:]
		t.replacedBytes -= int64(len(r.name)+len(r.body)) + segmentBytes
		duringDowntime := t.step.missed && r.written > t.progress.Time && r.written <= t.step.until
		missed := duringDowntime && r.timing.SkipsFirstRun(max(r.at, r.written), t.step.until, t.limits.MaxMissed)
		if missed || r.afterGap && t.progress.Gap.MayHideOriginalOf(r.written) {
			t.skippedFirstRuns++
			continue
		}
		// It is not due before it was asked for, or it would count as late and could expire.
		t.addDue(&b, r.name, &r.version, r.at, max(r.timing.Due(r.name, r.at), r.written), 0)
	}
	t.step = nil
	t.commitFirstRuns()
	return b
}

// commitFirstRuns makes the progress say which records need no first run any more.
func (t *table) commitFirstRuns() {
	offsets := *t.progress.Offsets
	offsets.First = max(offsets.First, t.position)
	if len(t.firstRuns) > 0 {
		offsets.First = t.firstRuns[0].offset
	}
	t.progress.Offsets = &offsets
}
