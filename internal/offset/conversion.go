package offset

import (
	"context"
	"fmt"
	"slices"
)

// A predicted commit judges a record by its due time, so a tracker can list its completed offsets only as it reads them. That is the
// conversion, and a full index can make it last for days. Release 1.1.0 ignores the segments of a commit with exact progress, so
// a commit during the conversion has one of three forms:
//
//   - The predicted commit, and a list of what was completed since.
//   - The fallback for what was read, and the predicted commit for the rest.
//   - If neither fits: exact progress, with a link to the rest of the predicted commit in the progress topic. Release 1.1.0 does not
//     know that pointer, and finds a hold.

// conversion is a tracker's state while its commits depend on a predicted one.
type conversion struct {
	old *Set // only the predicted commit's fingerprint, segments and skip ranges; nil: there is no conversion
	// since has the records that were completed after the predicted commit. It is nil if some are unknown.
	since *offsetSet
	// incomplete is true if old lacks a restored set. since then also has every record that is found done.
	incomplete bool
	// unsure has the records that may have been completed under other rules. Only exactly-once keeps them. They stay unconverted, so
	// that an owner with the earlier rules can judge them.
	unsure      offsetSet
	keepsUnsure bool
}

// unconverted is the part of an exact set that a predicted commit still describes.
type unconverted struct {
	span

	old *Set // nil after Decode, until Load has read it
	at  link // where the progress topic has it
}

// beginConversion makes commits depend on the first of the restored sets, unless it describes nothing. They also repeat the other
// sets that have its rules.
func (t *Tracker) beginConversion(sets []*Set) {
	first := sets[0]
	if first.described() <= t.start {
		return
	}
	old := &Set{Offset: t.start, Fingerprint: first.Fingerprint, skips: t.skips.restored, skipsDone: t.skips.done}
	for _, s := range sets {
		hasRoom := s == first || len(old.segments)+len(s.segments) < maxSegments-1 // Skip ranges need a segment too.
		if s.Fingerprint != old.Fingerprint || !hasRoom {
			t.conversion.incomplete = true
			continue
		}
		old.segments = append(old.segments, s.segments...)
		if len(s.skips) > 0 && s.Offset > t.start { // See restoreSkips.
			old.segments = append(old.segments, doneSegment(s.skips))
		}
	}
	t.conversion.old = old
	t.conversion.since = &offsetSet{}
}

// FallBack lets commits consist of their fallback alone, until an exact one fits. That is the end of a conversion.
func (t *Tracker) FallBack() {
	if t.conversion.old == nil {
		t.conversion.old = &Set{Offset: t.low, Fingerprint: t.rules.fingerprint}
	}
}

// resumeConversion restores the part of an exact set that is not converted yet.
func (t *Tracker) resumeConversion(s *Set) {
	rest := s.exact.unconverted
	t.conversion.old = rest.old.from(rest.from)
	whole := *t.conversion.old
	whole.Offset = s.Offset
	t.restoreSegments(&whole)
	t.exact.changedAt = min(t.exact.changedAt, rest.from) // A horizon cannot judge a deferred record.
	if t.journal != nil {
		t.journal.old = storedOld{wanted: true, at: rest.at}
	}
}

// from returns what a predicted set says about the offsets from the given one on.
func (s *Set) from(offset int64) *Set {
	offset = max(offset, s.Offset)
	r := restoredSets{unread: slices.Clone(s.segments)}
	r.begin(offset)
	return &Set{Offset: offset, Fingerprint: s.Fingerprint, segments: r.unread, skips: clip(s.skips, offset, maxOffset), skipsDone: s.skipsDone}
}

// Predicts reports whether the tracker's commits still depend on a predicted one. That ends with the first exact commit.
func (t *Tracker) Predicts() bool { return t.conversion.old != nil }

// Converting reports whether a predicted commit describes records that the tracker has not judged yet.
func (t *Tracker) Converting() bool {
	return t.conversion.old != nil && t.convertedTo() < t.conversion.old.described()
}

func (t *Tracker) convertedTo() int64 {
	to := t.next
	if unsure := &t.conversion.unsure; unsure.len() > 0 {
		to = unsure.min()
	}
	return max(to, t.low, t.conversion.old.Offset)
}

// ConvertsUnderOtherRules is like Converting, if the settings have changed since that commit.
func (t *Tracker) ConvertsUnderOtherRules() bool {
	return t.Converting() && slices.ContainsFunc(t.restored.unread, func(s segment) bool { return s.stale || s.lenient })
}

// IsUnsure reports whether a record that counts as pending may have been delivered under other rules, and so must not be copied. It
// needs Options.ExactlyOnce.
func (t *Tracker) IsUnsure(offset int64) bool {
	return t.conversion.unsure.len() > 0 && t.conversion.unsure.has(offset)
}

func (c *conversion) markUnsure(offset int64) {
	if c.keepsUnsure && c.old != nil {
		c.unsure.insert(offset)
	}
}

func (c *conversion) markCompleted(offset int64) {
	if c.since != nil {
		c.since.insert(offset)
	}
}

// keepHeldPending is called when a hold begins or grows. The predicted commit knows nothing of its records.
func (c *conversion) keepHeldPending() {
	c.old = c.old.from(0)
	keepHeldPending(c.old.segments)
	c.since = nil
}

func (c *conversion) end() { *c = conversion{keepsUnsure: c.keepsUnsure} }

func (c *conversion) bytes() int64 {
	if c.since == nil {
		return c.unsure.bytes()
	}
	return c.unsure.bytes() + c.since.bytes()
}

// unconverted returns the part of the predicted commit that an exact set still needs, or nil.
func (t *Tracker) unconverted() *unconverted {
	if !t.Converting() {
		return nil
	}
	old := t.conversion.old.from(t.convertedTo())
	return &unconverted{span: span{old.Offset, old.described()}, old: old}
}

// edited returns u with its predicted commit changed, or nil if that leaves nothing. u may be nil.
func (u *unconverted) edited(edit func(*Set) *Set) *unconverted {
	if u == nil {
		return nil
	}
	old := edit(u.old).from(u.from)
	if old.described() <= u.from {
		return nil
	}
	return &unconverted{span: span{u.from, old.described()}, old: old}
}

// encodePredicted returns the shorter of the two commits that need no progress topic. batch is as for Journal.Encode.
func (t *Tracker) encodePredicted(limit int, batch []span) (e Encoded, fits bool) {
	if t.conversion.old == nil {
		return Encoded{}, false
	}
	for _, s := range [...]*Set{t.oldAndCompleted(limit, batch), t.fallbackAndRest(limit, batch)} {
		if s == nil {
			continue
		}
		if !s.judgedAll {
			s.dropVerdicts()
		}
		metadata, whole := s.encode(limit)
		if whole && (!fits || len(metadata) < len(e.Metadata)) {
			e = Encoded{Offset: s.Offset, Metadata: metadata}
			fits = true
		}
	}
	return e, fits
}

// oldAndCompleted is valid under the predicted commit's rules and under the current ones. It returns nil if the list is unknown or
// too long.
func (t *Tracker) oldAndCompleted(limit int, batch []span) *Set {
	c := &t.conversion
	if c.since == nil {
		return nil
	}
	c.since.removeSpan(span{0, t.low})
	runs, all := take(c.since.runs(t.low, maxOffset), 3*limit)
	if !all {
		return nil
	}
	done := union(runs, batch)
	s := t.header()
	s.Fingerprint = c.old.Fingerprint
	for _, seg := range c.old.from(t.low).segments {
		if seg.horizon == noKey && !seg.whole && len(seg.lanes) == 0 { // Join the lists, or each restart would add one.
			done = union(done, seg.done)
		} else {
			s.segments = append(s.segments, seg)
		}
	}
	done = clip(done, t.low, maxOffset)
	if len(done) > 0 {
		s.segments = append(s.segments, doneSegment(done))
	}
	return s
}

// fallbackAndRest returns nil if the rules have changed, or a horizon cannot describe what was read.
func (t *Tracker) fallbackAndRest(limit int, batch []span) *Set {
	rest := t.conversion.old.from(t.convertedTo())
	if !rest.sameRules(t.rules.fingerprint) {
		return nil
	}
	read, ok := t.rollbackSegments(batch, 2*limit)
	if !ok {
		return nil
	}
	s := t.header()
	s.segments = slices.Concat(read, rest.segments)
	s.skips = union(s.skips, rest.skips)
	s.skipsDone = later(s.skipsDone, rest.skipsDone)
	return s
}

// storedOld is a journal's copy of the predicted commit in the progress topic.
type storedOld struct {
	wanted    bool // a commit did not fit without it
	at        link // zero: there is none
	written   bool // this journal wrote it, and it needs no renewal
	writtenAt int64
}

func (j *Journal) lacksOld() bool { return j.old.wanted && !j.old.written && j.tracker.Converting() }

func (j *Journal) writeOld(now int64) *Write {
	j.writing = j.tracker.unconverted().write(now)
	return j.writing
}

// write returns a Write that stores the predicted commit in the progress topic.
func (u *unconverted) write(now int64) *Write {
	metadata, _ := u.old.encodePlain(maxMetadata)
	return &Write{records: []record{{kind: predictedRecord, time: now, to: u.to, list: []byte(metadata)}}, storesOld: true, now: now}
}

// load returns u with its predicted commit. u may be nil.
func (u *unconverted) load(ctx context.Context, from ProgressReader) (*unconverted, error) {
	if u == nil {
		return u, nil
	}
	r, err := readRecord(ctx, from, u.at)
	if err != nil {
		return nil, err
	}
	old, _, err := parse(string(r.list))
	if err != nil {
		return nil, fmt.Errorf("%w: %v: %w", ErrProgressGone, u.at.Address, err)
	}
	return &unconverted{span: u.span, old: old, at: u.at}, nil
}
