package spec

import (
	"iter"
	"maps"
	"slices"
	"time"
	"unique"

	"delay-scheduler/delay"
	"delay-scheduler/internal/base/audit"
)

// markedFor is for how many offsets a Ledger at least remembers a repaired schedule, to recognise a late repair of it.
const markedFor = 100_000

// Ledger decides what each record of one partition of a schedule topic does. The runner and the commands share it.
//
// A record normally replaces its schedule. The exceptions are an invalid change, a producer's record that would end an operator's
// pause, and a repair that another change has overtaken. Compaction keeps only a key's last record, so such a schedule is
// unrepaired until the version in force has been written again.
type Ledger struct {
	Quota Quota
	// Mask, if set, returns a refusal's text without masked values.
	Mask func(*delay.Record, *delay.Refusal) string

	topicID string
	parser  Parser
	past    pastRuns

	marks   map[uint64]mark // by the hash of the name; most schedules have none
	sweepAt int
	refused int // the number of marks with a refused change
	// files has the marks of applied files, by the hash of the name. It is apart from marks, because every schedule may have one.
	files map[uint64]unique.Handle[File]
	// unrepaired has, by name, the offset from which the records differ from the version in force.
	unrepaired map[string]int64
	repairedAt int64 // the append time of the latest record that took a name out of unrepaired
}

// mark is what is known of a schedule besides its definition.
type mark struct {
	basis   int64         // the offset of the latest record that is no repair
	pause   []audit.Entry // the operators' changes, if one of them has paused the schedule
	refused *RefusedChange
}

// lasts reports whether the mark has something that a repair must write again.
func (m mark) lasts() bool { return m.pause != nil || m.refused != nil }

// InForce is the version of a schedule that applies before a record. Timing is nil if there is no valid one.
type InForce struct {
	Timing *Timing
	Size   int
	Offset int64
}

// Outcome is what a record does to its schedule.
type Outcome struct {
	// Ignored means that the version in force stays. Only Refusal may then be set.
	Ignored bool
	Refusal *delay.Refusal
	// Definition is the new version, and shares memory with the record. Timing is nil if it is a deletion or refused.
	Definition Definition
	Timing     *Timing
	// KeptPause means that the record is a producer's, and that an operator's pause was applied to it.
	KeptPause bool
	// First, if not 0, is a new schedule's first run, which is sent even if it precedes the record.
	First int64
	// FirstAge is how old such a run may be, or 0 if the schedule does not count as new.
	FirstAge time.Duration
	// From, if later than the record, is the time after which the new version applies.
	From int64
}

// NewLedger returns a Ledger for a partition of the topic with the given id.
func NewLedger(topicID string, quota Quota) *Ledger {
	return &Ledger{
		Quota: quota, topicID: topicID, marks: map[uint64]mark{}, files: map[uint64]unique.Handle[File]{}, unrepaired: map[string]int64{},
		past: pastRuns{limit: max(2*quota.refusals.MaxCount, minPastRuns)},
	}
}

// Watch makes the ledger recognise late repairs of a schedule whose earlier records it will not see.
func (l *Ledger) Watch(name string) { l.marks[Hash(name)] = mark{} }

// Apply takes the next record. One below the offset repairFrom replaces its schedule even if it is invalid or ends a pause: either
// its repair follows, or release 1.0.0 has acted on it.
func (l *Ledger) Apply(rec *delay.Record, old InForce, repairFrom int64) Outcome {
	hash := Hash(string(rec.Key))
	was, marked := l.marks[hash]
	note := readNote(rec)
	is := mark{basis: note.basis(l.topicID, rec.Offset)}
	if !marked && old.Timing != nil && is.basis < old.Offset { // Compaction has removed the records that caused this late repair.
		was.basis = old.Offset
		l.setMark(hash, was)
	}
	if is.basis < was.basis {
		l.needRepair(rec)
		return Outcome{Ignored: true}
	}
	if old.Timing != nil {
		l.Quota.Release(old.Size)
	}
	o := l.admit(rec)
	var changes []audit.Entry
	if was.pause != nil || o.Definition.Paused { // They matter only to a pause, and decoding them is slow.
		changes = operatorChanges(rec.Headers)
	}
	copied := changes != nil && slices.Contains(was.pause, changes[len(changes)-1]) // An operator would have added an entry.
	byProducer := (changes == nil || copied) && note.Repair == nil
	stops := o.Refusal != nil && old.Timing != nil
	repairable := rec.Offset >= repairFrom
	switch {
	case repairable && stops:
		l.Quota.keep(old.Size)
		is.pause = was.pause
		is.refused = l.refusedChange(rec, &o)
		o = Outcome{Ignored: true, Refusal: o.Refusal}
		l.needRepair(rec)
	case repairable && byProducer && o.Timing != nil && was.pause != nil:
		is.pause = was.pause
		l.setFile(hash, note.File)
		o.KeptPause = true
		o.Definition.Paused = true
		o.Timing, _ = l.parser.timing(&o.Definition) // Ignore the error: the same expression has just been parsed.
		l.needRepair(rec)
	case o.Timing == nil:
		delete(l.files, hash)
		l.repaired(rec)
	default:
		is.refused = note.Refused
		l.setFile(hash, note.File)
		if o.Timing.paused && !note.ProducersPause {
			is.pause = changes
		}
		l.repaired(rec)
	}
	if marked || stops || is.lasts() || note.Repair != nil {
		l.setMark(hash, is)
	}
	if !o.Ignored {
		past := l.past.replace(hash, old.Timing, o.Timing, rec.Timestamp)
		if o.Timing != nil && note.Repair == nil {
			l.past.begin(&o, past, old.Timing, rec.Timestamp)
		}
	}
	return o
}

// admit parses a record and counts it against the limits.
func (l *Ledger) admit(rec *delay.Record) Outcome {
	if rec.Value == nil && len(rec.Key) > 0 {
		return Outcome{}
	}
	d, timing, err := l.parser.Parse(rec)
	reason := delay.ReasonMalformedHeader
	if err == nil {
		err = l.Quota.Admit(rec.Offset, d.Size())
		reason = delay.ReasonScheduleLimit
	}
	if err != nil {
		return Outcome{Definition: d, Refusal: &delay.Refusal{Reason: reason, Detail: err.Error()}}
	}
	return Outcome{Definition: d, Timing: timing}
}

func (l *Ledger) refusedChange(rec *delay.Record, o *Outcome) *RefusedChange {
	problem := o.Refusal.Detail
	if l.Mask != nil {
		problem = l.Mask(rec, o.Refusal)
	}
	r := &RefusedChange{At: rec.Timestamp, Problem: clip(problem)}
	if d := &o.Definition; problem == o.Refusal.Detail && len(d.Cron)+len(d.Zone) <= maxProblem {
		r.Cron = d.Cron
		r.Zone = d.Zone
	}
	return r
}

func (l *Ledger) setMark(hash uint64, m mark) {
	if l.marks[hash].refused != nil {
		l.refused--
	}
	if m.refused != nil {
		l.refused++
	}
	l.marks[hash] = m
	if len(l.marks) < max(l.sweepAt, markedFor) {
		return
	}
	maps.DeleteFunc(l.marks, func(_ uint64, old mark) bool {
		return !old.lasts() && old.basis < m.basis-markedFor
	})
	l.sweepAt = len(l.marks) + markedFor/2
}

func (l *Ledger) setFile(hash uint64, file File) {
	if file == (File{}) {
		delete(l.files, hash)
	} else {
		l.files[hash] = unique.Make(file)
	}
}

func (l *Ledger) needRepair(rec *delay.Record) {
	if !l.NeedsRepair(string(rec.Key)) {
		l.unrepaired[string(rec.Key)] = rec.Offset
	}
}

func (l *Ledger) repaired(rec *delay.Record) {
	if _, was := l.unrepaired[string(rec.Key)]; was {
		delete(l.unrepaired, string(rec.Key))
		l.repairedAt = max(l.repairedAt, rec.Timestamp)
	}
}

// NeedsRepair reports whether a schedule's last record differs from the version in force.
func (l *Ledger) NeedsRepair(name string) bool {
	_, needs := l.unrepaired[name]
	return needs
}

// Unrepaired returns the names of the schedules that need a repair, and their number.
func (l *Ledger) Unrepaired() (iter.Seq[string], int) {
	return maps.Keys(l.unrepaired), len(l.unrepaired)
}

// Repair returns the record that states the version in force, which is d, or nil if the schedule has none.
func (l *Ledger) Repair(name string, d *Definition) delay.Outgoing {
	m := l.marks[Hash(name)]
	out := Tombstone("", name)
	if d != nil {
		out = audit.Write(d.Record(""), m.pause...)
	}
	return withNote(out, note{Repair: &repair{TopicID: l.topicID, After: m.basis}, Refused: m.refused, File: l.File(name)})
}

// RepairFrom returns the lowest offset that a later read must still treat as repairable, given the next offset to read and the
// time up to which runs are written. A repair helps only once the runs before it are written.
func (l *Ledger) RepairFrom(position, writtenUpTo int64) int64 {
	if writtenUpTo < l.repairedAt {
		return 0
	}
	for _, offset := range l.unrepaired {
		position = min(position, offset)
	}
	return position
}

// PausedByOperator reports whether the schedule has a pause that no producer can end.
func (l *Ledger) PausedByOperator(name string) bool { return l.marks[Hash(name)].pause != nil }

// OperatorsPause returns the change that began such a pause. If the schedule was stored paused, that is its latest edit.
func (l *Ledger) OperatorsPause(name string) (_ audit.Entry, paused bool) {
	changes := l.marks[Hash(name)].pause
	if changes == nil {
		return audit.Entry{}, false
	}
	for _, e := range slices.Backward(changes) {
		if e.Action == "pause" {
			return e, true
		}
		if e.Action == "resume" {
			break
		}
	}
	return changes[len(changes)-1], true
}

// File returns the mark of the file that the version in force is from.
func (l *Ledger) File(name string) File {
	if file, marked := l.files[Hash(name)]; marked {
		return file.Value()
	}
	return File{}
}

// RefusedChange returns the schedule's last change if that was refused and an earlier version is in force, or nil.
func (l *Ledger) RefusedChange(name string) *RefusedChange { return l.marks[Hash(name)].refused }

// RefusedChanges counts the schedules that have a RefusedChange.
func (l *Ledger) RefusedChanges() int { return l.refused }
