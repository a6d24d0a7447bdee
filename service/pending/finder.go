package pending

import (
	"context"
	"errors"
	"fmt"
	"math"

	"delay-scheduler/delay"
	"delay-scheduler/service/deadletter"
	"delay-scheduler/service/recordview"
)

// finder finds the pending records of one partition that match a filter.
//
// Whether a record is pending depends on all later records. So each pass fills a matchSet with as many matches
// as fit in memory, and applies the rest of the log to it. The next pass starts at the first match that did
// not fit. Most scans need one pass.
type finder struct {
	log      Log
	p        *Partition
	filter   *Filter
	from     int64
	capacity int
	count    *readCount

	// offsets, if not nil, selects records by offset, in ascending order, and the filter is ignored. The scan returns these
	// records and their later copies even if they are not pending.
	offsets []int64
	// intercept, if not nil, gets each record up to the end of the log, and passes on to take those that matter. It may set offsets.
	intercept func(context.Context, *matchSet, *delay.Record)
	// wants is an optional extra filter on records. It may become stricter as the scan goes on.
	wants func(e entry, target string) bool
	// ranks limits the matches to a range of the listing's sort order.
	ranks rankRange
	// byRank matters if the matches do not fit in memory, so that the log is read several times. If it is set, the matches come in
	// the listing's order (due time) rather than in offset order, and every read covers the whole log.
	byRank bool
	// partial says that if the context ends, the scan still reports the matches found so far.
	partial bool

	viewer recordview.Viewer
	// filterErr is set if the filter cannot be applied, for example because the Schema Registry is unavailable.
	filterErr error
	unread    unreadKeys
	content   contentCount

	read       readFunc
	classifier *classifier
	// surveyed is set once the whole log has been read. The next two fields then hold the offsets of the last
	// cancel by offset and the last cancel by name, so that further reads of the log can stop there.
	surveyed                 bool
	lastByOffset, lastByName int64
	// needsVerdicts is set when the scan reads a copy of a record, and the commit does not say whether it replaced the original.
	needsVerdicts bool
}

// run calls visit with the matches in offset order. If they do not all fit in memory, it reads the log several times and
// calls visit after each read. Unless s.offsets is set, all matches are pending.
func (s *finder) run(ctx context.Context, visit func(*matchSet) error) error {
	if err := s.p.start(ctx, s.log); err != nil {
		return err
	}
	if s.p.foreign && s.offsets == nil {
		return nil
	}
	s.classifier = newClassifier(s.p)
	if s.offsets != nil {
		s.classifier.detectUnsent()
	}
	s.read = s.chooseRead()
	for from := s.from; ; {
		w, err := s.judgedPass(ctx, from)
		if err != nil && !(s.partial && ctx.Err() != nil) {
			return err
		}
		if err := visit(w); err != nil {
			return err
		}
		if err == nil && w.ranks != s.ranks {
			s.ranks.after = w.ranks.last
		} else {
			from = w.upTo
			if err != nil || from >= s.p.end {
				return err
			}
		}
		s.count.total.Add(s.p.end - from)
	}
}

// judgedPass reads the log for matching records, normally once. Rarely, it finds a copy of a record that the commit neither
// accepts nor rejects. It then calls judgeCopies to decide all such copies, and reads the log again.
func (s *finder) judgedPass(ctx context.Context, from int64) (*matchSet, error) {
	offsets := s.offsets
	w, err := s.pass(ctx, from)
	if err != nil || !s.needsVerdicts {
		return w, err
	}
	if err := s.p.judgeCopies(ctx, s.log, s.read); err != nil {
		return w, err
	}
	s.offsets = offsets
	s.needsVerdicts = false
	s.surveyed = false
	s.count.total.Add(s.p.end - from)
	return s.pass(ctx, from)
}

func (s *finder) pass(ctx context.Context, from int64) (*matchSet, error) {
	w := newMatchSet(s.p)
	w.ranks = s.ranks
	w.upTo = math.MaxInt64
	w.next = s.p.end
	if s.offsets != nil {
		w.endings = map[int64]ending{}
		w.trail = newTrail(s.p, s.offsets)
	}
	s.classifier.rewind()
	take := s.take
	if s.intercept != nil {
		take = s.intercept
	}
	counted := from
	reached, err := s.read(ctx, s.log, from, s.p.end, func(records []delay.Record, next int64) bool {
		for i := range records {
			take(ctx, w, &records[i])
		}
		s.count.read.Add(next - counted)
		counted = next
		return s.filterErr == nil && !s.isFinal(w, next)
	})
	if s.filterErr != nil { // Fail rather than skip the record: a cancel would silently miss it.
		err = s.filterErr
	}
	if err == nil {
		s.count.total.Add(min(reached-s.p.end, 0))
		reached = max(reached, s.p.end)
	}
	w.upTo = min(w.upTo, reached)
	w.compact()
	s.surveyed = true
	return w, err
}

func (s *finder) take(ctx context.Context, w *matchSet, rec *delay.Record) {
	full := rec.Offset >= w.upTo
	selected := !full && s.selects(ctx, rec)
	if !selected && !full && w.live == 0 && w.trail == nil {
		return
	}
	effect := s.p.effectOf(rec)
	w.apply(rec, effect)
	if w.trail != nil && w.trail.follow(w, rec, effect, selected) {
		selected = true
	}
	if effect.Copy {
		s.lastByOffset = max(s.lastByOffset, rec.Offset)
		isNew := s.p.isUnjudged(rec.Offset, effect) || s.p.changesHold(rec.Offset, effect)
		if isNew && s.p.unjudged == nil {
			s.needsVerdicts = true
		}
	}
	switch effect.Kind {
	case delay.Controls:
		s.lastByOffset = max(s.lastByOffset, rec.Offset)
	case delay.Replaces, delay.Cancels:
		s.lastByName = max(s.lastByName, rec.Offset)
	case delay.NoEffect:
	}
	if !selected || !s.filter.hasName(effect.Name) {
		return
	}
	e, target := s.classifier.entry(rec, effect)
	if s.offsets == nil && !s.hasContent(ctx, rec, e, target) {
		return
	}
	switch {
	case s.offsets != nil:
		w.add(e, target, effect)
	case s.wants != nil && !s.wants(e, target), e.is(notPending), !s.filter.hasRequest(e.due, target), !w.ranks.has(s.p, e):
	case w.hasCapacity(s.capacity):
		w.add(e, target, effect)
	case s.byRank:
		w.keepFirstHalf()
		if w.ranks.has(s.p, e) {
			w.add(e, target, effect)
		}
	default:
		w.upTo = rec.Offset
	}
}

func (s *finder) hasDecodedKey(ctx context.Context, rec *delay.Record) bool {
	matches, err := s.viewer.MatchesKey(ctx, rec, s.filter.Key)
	switch {
	case err == nil:
	case errors.Is(err, deadletter.ErrSchemas) || ctx.Err() != nil:
		s.filterErr = fmt.Errorf("compare the key with decoded keys: %w", err)
	case rec.Offset >= s.unread.next: // A scan may read a record several times.
		s.unread.count++
		s.unread.next = rec.Offset + 1
		s.unread.why = err
	}
	return matches
}

// unreadKeys counts the keys with a schema id that a scan could not compare with the filter's JSON.
type unreadKeys struct {
	count int64
	next  int64 // the offset after the last such record
	why   error // the cause for that record
}

// selects reports whether rec passes the cheap part of the filter: the requested offsets, or else the key and the delay-id.
func (s *finder) selects(ctx context.Context, rec *delay.Record) bool {
	if s.filter.accepts != nil && !s.filter.accepts(rec) {
		return false
	}
	if s.offsets == nil {
		return (s.filter.hasKey(rec.Key) || s.hasDecodedKey(ctx, rec)) && s.filter.hasID(rec)
	}
	for len(s.offsets) > 0 && s.offsets[0] < rec.Offset {
		s.offsets = s.offsets[1:]
	}
	return len(s.offsets) > 0 && s.offsets[0] == rec.Offset
}

// isFinal reports whether reading can stop at the offset next, because no record from there on can change the matches.
func (s *finder) isFinal(w *matchSet, next int64) bool {
	if s.offsets != nil { // Even a cancelled record's confirmation may follow.
		return false
	}
	return s.surveyed && next > w.upTo && (w.live == 0 || next > s.lastByOffset && (w.names.Len() == 0 || next > s.lastByName))
}
