package pending

import (
	"context"
	"math"

	"delay-scheduler/delay"
	"delay-scheduler/internal/offset"
	"delay-scheduler/internal/offset/decide"
	"delay-scheduler/service/cluster/sourcelog"
)

// maxUnjudged is the most record copies that are tracked while no commit says whether they replaced their originals. Further
// copies are assumed to have done so. There are usually few, because a scheduler writes one batch of copies at a time.
const maxUnjudged = 1 << 18

// copyFate says whether a copy of a pending record has replaced its original. The scheduler appends such a copy before
// retention deletes the original (carry). A reschedule appends a copy with a new due time.
type copyFate uint8

const (
	noCopy copyFate = iota
	accepted
	rejected  // the original was no longer pending, so the scheduler never sends the copy
	misplaced // the copy names another topic or partition, as after mirroring, so its original's offset means nothing here
	undecided // the copy was appended after this scan read the partition's end offset
)

// effect says which earlier records a record cancels or replaces. For a copy, it also says whether the copy replaced its original.
type effect struct {
	sourcelog.Effect

	fate        copyFate
	rescheduled bool // the record is a copy with another due time than the producer's
}

// unjudgedCopy is a copy of a pending record that the commit neither accepts nor rejects. judgeCopies reads the log to
// decide whether the copy replaces its original.
type unjudgedCopy struct {
	of       int64
	rejected bool
}

// effectOf returns which earlier records rec cancels or replaces. Until judgeCopies has run, a copy of a pending record is
// assumed to replace its original, unless the commit says that the scheduler rejected the copy.
func (p *Partition) effectOf(rec *delay.Record) effect {
	e := effect{Effect: p.reader.EffectOf(rec)}
	e.rescheduled = e.Copy && delay.IsRescheduled(rec)
	switch at := rec.Offset; {
	case !e.Copy:
	case e.Misplaced:
		e.fate = misplaced
	case at >= p.end:
		e.fate = undecided
	case p.unjudged[at].rejected, p.verdicts.Verdict(at, e.Of) == offset.CopyRejected:
		e.fate = rejected
	default:
		e.fate = accepted
	}
	return e
}

// newVerdicts restores an offset.Tracker from the commit, as a restarted scheduler would. The Tracker says
// which copies of pending records have replaced their originals.
func (p *Partition) newVerdicts() *offset.Tracker {
	// Start at the committed offset even if Kafka has deleted it: a deleted record may still have a pending copy.
	start := max(p.kind.ReadsFrom(p.id, p.commit.Offset, p.commit.Metadata), 0)
	t := p.rebuild(p.set).Restart(start)
	t.ObserveLog(p.bounds.Start, p.bounds.End)
	return t
}

func (p *Partition) isUnjudged(at int64, e effect) bool {
	return e.fate == accepted && at >= p.from && p.verdicts.Verdict(at, e.Of) != offset.CopyAccepted
}

// judgeCopies decides which copies of pending records replace their originals, as a restarted scheduler would. It handles
// only the copies that the scheduler had not read at its last commit.
func (p *Partition) judgeCopies(ctx context.Context, log Log, read readFunc) error {
	unjudged := map[int64]unjudgedCopy{}
	predecessors := map[int64]bool{}
	names := map[sourcelog.Name]bool{}
	_, err := read(ctx, log, max(p.from, p.judged), p.end, func(records []delay.Record, _ int64) bool {
		for i := range records {
			if e := p.effectOf(&records[i]); p.isUnjudged(records[i].Offset, e) && len(unjudged) < maxUnjudged {
				unjudged[records[i].Offset] = unjudgedCopy{of: e.Of}
				predecessors[e.Of] = true
				if e.Name != nil {
					names[e.Scoped.Unscoped()] = true
				}
			}
		}
		return len(unjudged) < maxUnjudged
	})
	if err != nil {
		return err
	}
	p.unjudged = unjudged
	j := &copyJudge{Copies: decide.Copies{Earlier: p.decision.Verdicts}, w: newMatchSet(p), classifier: newClassifier(p), offsets: p.newVerdicts()}
	if j.Earlier == nil && p.restored != nil {
		j.Earlier = p.set
	}
	if p.decision.ReadFirst {
		j.LostBelow = p.end
	}
	_, err = read(ctx, log, p.from, p.end, func(records []delay.Record, _ int64) bool {
		for i := range records {
			rec := &records[i]
			eff := p.effectOf(rec)
			hasName := eff.Name != nil && names[eff.Scoped.Unscoped()]
			j.read(rec, eff, predecessors[rec.Offset] || hasName)
		}
		return true
	})
	if p.decision.ReadFirst && p.hold != nil { // A scheduler then reads the log again, under the wider hold.
		p.hold = p.holdAt(p.end)
	}
	return err
}

// copyJudge gives decide.Copies the facts that a scheduler has in its index. It keeps only the records that matter to a verdict.
type copyJudge struct {
	decide.Copies

	w          *matchSet
	classifier *classifier
	offsets    *offset.Tracker
}

func (j *copyJudge) read(rec *delay.Record, eff effect, matters bool) {
	p := j.w.p
	skipped := j.classifier.skips(rec)
	if !skipped && p.changesHold(rec.Offset, eff) {
		p.firstForeign = rec.Offset
	}
	isOwnCopy := eff.fate == accepted || eff.fate == rejected
	if !skipped && !isOwnCopy {
		j.noteCancels(rec, eff)
	}
	_, unjudged := p.unjudged[rec.Offset]
	acceptedEarlier := eff.fate == accepted && !unjudged
	if !skipped && acceptedEarlier { // If Kafka has deleted the original, this is what rejects a second copy of it.
		j.offsets.AcceptCopy(rec.Offset, eff.Of)
	}
	if !unjudged && !matters {
		j.w.apply(rec, eff)
		return
	}
	e, target := j.classifier.entry(rec, eff)
	if unjudged {
		verdict := unjudgedCopy{of: eff.Of, rejected: true}
		if !skipped {
			verdict = j.judge(rec, eff, e)
		}
		p.unjudged[rec.Offset] = verdict
		eff = p.effectOf(rec)
	}
	j.w.apply(rec, eff)
	isPending := eff.fate != rejected && !e.is(notPending)
	if matters && isPending {
		j.w.hasCapacity(math.MaxInt) // Called only for its side effect, which frees the cancelled and replaced entries.
		j.w.add(e, target, eff)
	}
}

func (j *copyJudge) noteCancels(rec *delay.Record, eff effect) {
	j.NameUsed(j.offsets, eff.NameOf(rec), rec.Offset)
	for _, at := range eff.Cancelled {
		j.offsets.CancelDeleted(at)
	}
}

// judge gives the verdict on a copy, whose state would be e if it were accepted.
func (j *copyJudge) judge(rec *delay.Record, eff effect, e entry) unjudgedCopy {
	p := j.w.p
	cp := *p.reader.CopyOf(rec, eff.Effect)
	name := eff.NameOf(rec)
	original := j.originalOf(eff)
	parse := func() (delay.Request, *delay.Refusal) {
		outcome := p.judgeUnlisted(j.classifier.parser, rec)
		return outcome.Request, outcome.Refusal
	}
	verdict := j.Verdict(j.offsets, rec, cp, original, parse)
	useless := e.is(notPending) && decide.RejectsComplete(j.offsets, verdict, rec.Offset, cp)
	if useless || !j.Accepts(verdict, p.holdAt(rec.Offset), rec.Offset, cp, name, original) {
		return unjudgedCopy{of: cp.Of, rejected: true}
	}
	j.offsets.AcceptCopy(rec.Offset, cp.Of)
	j.Accepted(verdict, cp, name, original)
	return unjudgedCopy{of: cp.Of}
}

func (j *copyJudge) originalOf(eff effect) decide.Original {
	original := decide.Original{Pending: j.w.isPending(eff.Of), NameTaken: j.w.pendingHolder(eff.Scoped) != nil}
	original.Held = original.Pending && j.w.find(eff.Of).is(held)
	return original
}

// trail finds the latest copy of each record that the caller requested by offset. It recognises a record's copies by their
// common delay-id. Following each copy's link to the previous one would not work: Kafka may have deleted some copies, and no
// commit says which copies below the committed offset replaced their originals.
type trail struct {
	latest  map[int64]int64              // the latest copy's offset, by requested offset; absent if there is no copy
	waiting map[sourcelog.Origin][]int64 // the offsets that the caller asked for, by their record's identity (from delay-id)
	deleted map[int64]bool               // requested offsets that Kafka has deleted, and for which no copy was seen yet
}

func newTrail(p *Partition, offsets []int64) *trail {
	t := &trail{latest: map[int64]int64{}, waiting: map[sourcelog.Origin][]int64{}, deleted: map[int64]bool{}}
	for _, at := range offsets {
		if at < p.bounds.Start && p.carries {
			t.deleted[at] = true
		}
	}
	return t
}

// resolve returns the offset of the latest copy of the record at the given offset, or that same offset if there is no copy.
func (t *trail) resolve(at int64) int64 {
	if latest, carried := t.latest[at]; carried {
		return latest
	}
	return at
}

// follow reports whether rec is the newest copy so far of a record that the caller asked for by offset. The parameter requested
// says whether the caller asked for rec itself. Call follow for every record, after matchSet.apply.
func (t *trail) follow(w *matchSet, rec *delay.Record, eff effect, requested bool) (continues bool) {
	if eff.fate == accepted {
		for _, at := range [...]int64{eff.Origin.Offset, eff.Of} {
			if t.deleted[at] {
				delete(t.deleted, at)
				t.waiting[eff.Origin] = append(t.waiting[eff.Origin], at)
			}
		}
		for _, at := range t.waiting[eff.Origin] {
			before := t.resolve(at)
			if by, isEnded := w.endings[before]; !isEnded || by.carried {
				w.end(before, ending{offset: rec.Offset, carried: true})
				t.latest[at] = rec.Offset
				continues = true
			}
		}
	}
	if requested {
		t.waiting[eff.Origin] = append(t.waiting[eff.Origin], rec.Offset)
	}
	return continues
}
