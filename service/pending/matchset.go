package pending

import (
	"cmp"
	"slices"

	"delay-scheduler/delay"
	"delay-scheduler/service/cluster/sourcelog"
)

// targetCost is the memory that one target topic's name takes, in units of one entry. A matchSet uses it to limit its topic names.
const targetCost = 8

type flags uint32

const (
	named      flags = 1 << iota
	refused          // the record is invalid and goes to the DLQ at once; its due time is its timestamp
	deferred         // changed rules refuse the record, and it goes to the DLQ when it is due
	otherRules       // the scheduler has another configuration, and may compute another due time
	held
	done
	unsent       // completed by a cancel or replacement, and certainly not sent
	confirmed    // a confirmation in the log says that it was cancelled before it was sent
	unknown      // may be completed: the commit's progress records cannot be read
	dropped      // dropped by "scheduler offsets accept"
	ended        // cancelled, replaced or copied by a later record
	redundant    // a copy of a pending record that the scheduler rejected, and never sends
	rescheduled  // a copy that a reschedule wrote, or the scheduler's later copy of that record
	carriedSince // such a later copy
	otherDue     // the due time is uncertain: it is unknown whether the scheduler accepted a reschedule
	expiresFirst // the record would expire by the new due time that a release or reschedule gives it
	tooFar       // that new due time is beyond the source's max_delay
	expiresEarly // the record is due after its deadline, so a scheduler may dead-letter it as soon as it reads it
	snoozed      // a consumer has put the record off without failing
	isCancel
	isControl

	notPending = done | dropped | ended | redundant | isCancel | isControl
	// mayEndEarly has the records that a scheduler may send or dead-letter before entry.due.
	mayEndEarly = refused | otherRules | expiresEarly
)

// entry is what a scan keeps in memory for each matching record.
type entry struct {
	offset int64
	first  int64 // the offset at which the record was first written, before it was copied
	due    int64
	since  int64  // the record's timestamp, or the time of its first failure
	target uint32 // index into matchSet.targets
	flags  flags
}

// place returns the offset by which records with the same due time are sorted. Normally that is where the record was first
// written, so that a copy made by carry keeps its order. For a rescheduled record it is the current offset, so that records that
// were rescheduled together keep the order in which they were rewritten.
func (e entry) place() int64 {
	if e.is(rescheduled) {
		return e.offset
	}
	return e.first
}

func (e entry) is(f flags) bool { return e.flags&f != 0 }

// ending describes why a scanned record stopped being pending: the first later record that cancelled, replaced or copied it.
type ending struct {
	offset, timestamp int64
	kind              delay.EffectKind
	appendTime        bool
	carried           bool
	index             int // if a control record cancelled the record: its index in that control record's list of offsets
}

// matchSet holds the records of an offset range that match a filter. It marks those that a later
// record cancels, replaces or copies.
type matchSet struct {
	p       *Partition
	entries []entry // in offset order
	live    int     // the number of entries without the ended flag
	names   sourcelog.Names
	// classifier is nil until takesName needs the state of a copy, which need not be a match.
	classifier *classifier
	// endings maps an entry's offset to the later record that cancelled, replaced or copied the entry.
	// If the map is nil, the caller does not need such entries, and they may be removed to save memory.
	endings map[int64]ending
	trail   *trail // set only if records are selected by offset
	// copies maps an entry's offset to the offsets of the record's copies that were appended after the scan began. copied is the
	// reverse: it maps each copy's offset to the entry's.
	copies map[int64][]int64
	copied map[int64]int64

	targets   []string
	targetIDs map[string]uint32

	ranks rankRange // entries has only the matches in this range of the listing's sort order
	upTo  int64     // entries has only the matches below this offset
	next  int64     // the offset up to which cancels and replacements have been applied
}

func newMatchSet(p *Partition) *matchSet {
	return &matchSet{p: p, targetIDs: map[string]uint32{}, copies: map[int64][]int64{}, copied: map[int64]int64{}}
}

// hasCapacity reports whether another entry fits in memory. It first removes the cancelled and
// replaced entries, if there are many.
func (w *matchSet) hasCapacity(capacity int) bool {
	if n := len(w.entries); n >= min(capacity, cap(w.entries)) && n-w.live > n/4 {
		w.compact()
	}
	return len(w.entries) < capacity && w.names.Len() < capacity && len(w.targets)*targetCost < capacity
}

func (w *matchSet) compact() {
	if w.endings == nil {
		w.entries = slices.DeleteFunc(w.entries, func(e entry) bool { return e.is(ended) })
	}
}

func (w *matchSet) add(e entry, target string, effect effect) {
	e.target = w.targetID(target)
	w.entries = append(w.entries, e)
	w.live++
	if e.is(named) && !e.is(redundant) {
		w.names.Set(effect.Scoped, e.offset)
	}
	if effect.fate == misplaced {
		w.names.Set(effect.Origin.Name(), e.offset)
	}
}

func (w *matchSet) targetID(target string) uint32 {
	id, known := w.targetIDs[target]
	if !known {
		id = uint32(len(w.targets))
		w.targets = append(w.targets, target)
		w.targetIDs[target] = id
	}
	return id
}

func (w *matchSet) find(at int64) *entry {
	i, found := slices.BinarySearchFunc(w.entries, at, func(e entry, at int64) int { return cmp.Compare(e.offset, at) })
	if !found {
		return nil
	}
	return &w.entries[i]
}

// apply marks the matching records that rec cancels, replaces or copies as no longer pending.
func (w *matchSet) apply(rec *delay.Record, effect effect) {
	by := ending{offset: rec.Offset, timestamp: rec.Timestamp, kind: effect.Kind, appendTime: rec.AppendTime}
	if effect.fate == misplaced { // Of several mirrored copies of one record, only the last counts.
		w.endName(effect.Origin.Name(), ending{offset: rec.Offset, timestamp: rec.Timestamp, kind: delay.Replaces})
	}
	switch {
	case w.endings != nil && delay.IsVerdictRequest(rec):
		w.confirm(delay.Confirmed(rec, w.p.id.String()), by)
	case w.live == 0, effect.fate == rejected:
	case effect.fate == undecided:
		w.noteCopy(rec.Offset, effect)
	case effect.fate == accepted:
		w.end(effect.Of, ending{offset: rec.Offset, carried: true})
		w.names.Remove(effect.Scoped, effect.Of)
		if w.takesName(rec, effect) {
			w.endName(effect.Scoped, by)
		}
	case effect.Kind == delay.Controls:
		for i, at := range effect.Cancelled {
			by.index = i
			if w.current(w.entryOf(at)) == at {
				w.end(w.entryOf(at), by)
			}
		}
	case effect.Kind != delay.NoEffect && w.names.Len() > 0:
		w.endName(effect.Scoped, by)
	}
}

// confirm marks the records that the confirmation by lists. It ends a complete one that no cancel names: that is a rejected copy
// whose verdict the commit no longer has. It never ends a record that a scheduler would send.
func (w *matchSet) confirm(offsets []int64, by ending) {
	for _, at := range offsets {
		if e := w.find(at); e != nil && e.is(done|ended) {
			e.flags |= confirmed
			w.end(at, by)
		}
	}
}

// takesName reports whether an accepted copy ends another match that has its delay-name. As in a scheduler, a completed copy does
// so only under a predicted commit, and only if that match is no newer record; see decide.Copies.Outdates.
func (w *matchSet) takesName(rec *delay.Record, effect effect) bool {
	_, judgedHere := w.p.unjudged[rec.Offset]
	onlyAssumed := !judgedHere && w.p.isUnjudged(rec.Offset, effect)
	neverRead := rec.Offset < w.p.from
	holder := w.pendingHolder(effect.Scoped)
	if onlyAssumed || neverRead || holder == nil {
		return false
	}
	if w.p.predicted && holder.first <= effect.Origin.Offset {
		return true
	}
	if w.classifier == nil {
		w.classifier = newClassifier(w.p)
	}
	e, _ := w.classifier.entry(rec, effect)
	return !e.is(notPending)
}

// pendingHolder returns a pending match that a record with this name would end, or nil.
func (w *matchSet) pendingHolder(name sourcelog.Name) *entry {
	for holder := range w.names.Holders(name) {
		if w.isPending(holder) {
			return w.find(holder)
		}
	}
	return nil
}

func (w *matchSet) isPending(at int64) bool {
	e := w.find(at)
	return e != nil && !e.is(notPending)
}

func (w *matchSet) endName(name sourcelog.Name, by ending) {
	w.names.End(name, func(at int64) { w.end(at, by) })
}

// expectCopies prepares for a record being copied twice: the scheduler rejects a copy while the original is being sent, and may
// copy the original again. It links each undecided copy's original to that copy's entry. Call it before passing newer records to
// apply.
func (w *matchSet) expectCopies() {
	for at, c := range w.p.unjudged {
		if !c.rejected && w.find(at) != nil {
			w.copied[c.of] = at
		}
	}
}

// noteCopy remembers a copy that the scheduler appended after the scan began. Only the scheduler knows yet
// whether the copy replaces its original, so both records are tracked under the original's offset.
func (w *matchSet) noteCopy(at int64, effect effect) {
	if e := w.find(w.entryOf(effect.Of)); e != nil && !e.is(ended) {
		w.copies[e.offset] = append(w.copies[e.offset], at)
		w.copied[at] = e.offset
		if effect.rescheduled {
			e.flags |= otherDue
		}
	}
}

// entryOf returns the offset of the entry that tracks the record at the given offset. The two differ only if a record and its
// copy share one entry, because it is not yet known which of them is pending.
func (w *matchSet) entryOf(at int64) int64 {
	if entry, isCopy := w.copied[at]; isCopy {
		return entry
	}
	return at
}

// current returns the offset of the scheduler's latest copy of a record, or the record's own offset if it has no copy.
func (w *matchSet) current(at int64) int64 {
	if copies := w.copies[at]; len(copies) > 0 {
		return copies[len(copies)-1]
	}
	return at
}

// candidates returns every offset at which an entry's record may be pending: its own, and those of its copies
// or its original.
func (w *matchSet) candidates(e entry) []int64 {
	offsets := append([]int64{e.offset}, w.copies[e.offset]...)
	// The original may still be the pending record: the scheduler discards a copy if the original was being sent.
	if c, found := w.p.unjudged[e.offset]; found && c.of < e.offset {
		offsets = append(offsets, c.of)
	}
	return offsets
}

func (w *matchSet) end(at int64, by ending) {
	e := w.find(at)
	if e == nil || e.is(ended) {
		return
	}
	e.flags |= ended
	w.live--
	if w.endings != nil {
		w.endings[at] = by
	}
}
