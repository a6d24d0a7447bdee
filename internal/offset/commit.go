package offset

import (
	"encoding/binary"
	"math"
	"slices"
)

// Encoded is an offset and its metadata, ready to be committed.
type Encoded struct {
	Offset   int64 // the watermark
	Metadata string
}

// header returns a new Set that has everything except the description of which offsets are completed.
func (t *Tracker) header() *Set {
	s := &Set{TopicID: t.id, Offset: t.low, Fingerprint: t.rules.fingerprint, Nonce: t.nonce, Hold: t.Hold()}
	s.Floor = t.cancels.floor
	s.receipts = t.cancels.receipts
	if t.readings.Known() {
		s.readings = t.readings.Readings
	}
	s.skips = clip(t.skips.restored, t.low, maxOffset)
	s.skipsDone = t.skips.done
	s.copies = t.copies.verdictsAt(t.low)
	s.judgedAll = t.copies.judgedAll(&t.window)
	return s
}

// markerLanes returns up to two dummy lane entries that serve as flags in a commit. One, HeldLane, keeps held records pending
// until an operator decides about them. The other says that some record with an offset >= from is a reread record (see Former).
func (t *Tracker) markerLanes(from int64) (lanes []laneHorizon) {
	if h := t.Hold(); h != nil && !h.Decided {
		lanes = []laneHorizon{{id: HeldLane, done: noKey}}
	}
	return t.rules.markRereads(lanes, from)
}

// A commit stores its exact list of completed offsets within formats ds1 to ds3: in an extra "pointer"
// segment, from the watermark to the reading position. The fallback counts nothing as done by it, because it has no due-time
// cutoff and no done list.
//
// The segment's fields are reused. Its pending list holds the completed offsets that are not in the progress topic yet. Each of
// its lane entries holds 19 bytes of this data:
//
//	version 1, flags 1, the writer's nonce 4,
//	in convertingVersion: the unconverted offsets' start - the set's offset uvarint, their number uvarint, the link, and
//	the reading position - the set's offset uvarint, which may be 0 although a segment cannot be empty,
//	lastDue: due varint, offset varint, unless it is noKey,
//	unpredicted end, effects end, reread end: each - the set's offset, uvarint; an unused uvarint,
//	if flagged: the real hold; reopened from uvarint and done until varint; the number of records uvarint and the link to the last;
//	the end of the expired records - the set's offset uvarint and their latest due time varint;
//	changed at uvarint, unless the other fields imply it; the first record above max_delay - the set's offset uvarint and
//	the shortest such delay varint;
//	if there is one, the CancelSearch: Through uvarint, and 2 * Quiet + Whole uvarint
//
// No flag is left for the CancelSearch. It begins with a byte other than 0, and release 1.1.0 takes it for padding.
//
// A writer that knows no pointers may have copied the segment into its own commit. The nonce in the segment then
// differs from the commit's nonce, which shows that the segment is outdated.

const (
	pointerVersion = 1
	// convertingVersion marks a pointer that also links to a predicted commit. Release 1.1.0 uses the fallback instead.
	convertingVersion = 2
	// pointerLane marks the dummy lane entries that carry the data about exact offsets in a commit. The id of the n-th such
	// entry begins with the byte pointerLane + n, because lane ids must ascend.
	pointerLane = 0xc0
	// Commits pack data into dummy lane entries: idBytes bytes in the lane's id, and numberBytes each in its
	// due time and its offset. Six bytes keep the dummy due time before every real one, so the entry marks no record as done.
	idBytes, numberBytes = 7, 6
	laneCapacity         = idBytes + 2*numberBytes
)

const (
	pointerHolds = 1 << iota // the commit's Hold belongs only to the fallback
	pointerRealHold
	pointerLastDue
	pointerReopened
	pointerChain
	pointerExpired
	pointerChanged
	pointerTooLong
)

// pointerSegment packs the set's exact offsets into a dummy segment (offset range), which counts nothing as done.
// Pass holds as true if the commit's Hold field is used for the fallback. The real Hold is then packed too.
func (s *Set) pointerSegment(holds bool) segment {
	x := s.exact
	b := binary.LittleEndian.AppendUint32([]byte{pointerVersion, 0}, uint32(s.Nonce))
	if u := x.unconverted; u != nil {
		b[0] = convertingVersion
		b = u.at.append(binary.AppendUvarint(binary.AppendUvarint(b, uint64(u.from-s.Offset)), uint64(u.to-u.from)))
		b = binary.AppendUvarint(b, uint64(x.end-s.Offset))
	}
	var flags byte
	if x.lastDue != noKey {
		flags |= pointerLastDue
		b = binary.AppendVarint(binary.AppendVarint(b, x.lastDue.Due), x.lastDue.Offset-s.Offset)
	}
	for _, end := range [...]int64{x.unpredictedEnd, x.effectsEnd, x.rereadEnd, 0} {
		b = binary.AppendUvarint(b, uint64(max(end-s.Offset, 0)))
	}
	if holds {
		flags |= pointerHolds
	}
	if holds && s.Hold != nil {
		flags |= pointerRealHold
		b = s.Hold.append(b, s.Offset)
	}
	if x.reopened {
		flags |= pointerReopened
		b = binary.AppendVarint(binary.AppendUvarint(b, uint64(x.reopenedFrom)), x.doneUntil)
	}
	if x.chain.records > 0 {
		flags |= pointerChain
		b = x.last.append(binary.AppendUvarint(b, uint64(x.chain.records)))
	}
	if x.expiredRange.end > s.Offset {
		flags |= pointerExpired
		b = binary.AppendVarint(binary.AppendUvarint(b, uint64(x.expiredRange.end-s.Offset)), x.expiredRange.until)
	}
	if x.changedAt != x.impliedChange(s.Offset) {
		flags |= pointerChanged
		b = binary.AppendUvarint(b, uint64(x.changedAt))
	}
	if x.tooLong.exists() {
		flags |= pointerTooLong
		b = binary.AppendUvarint(b, uint64(max(x.tooLong.from-s.Offset, 0)))
		b = binary.AppendVarint(b, x.tooLong.delay)
	}
	b = x.search.append(b)
	b[1] = flags
	return segment{from: s.Offset, to: max(x.end, s.Offset+1), horizon: noKey, pending: x.tail, lanes: lanesOf(b, s.Offset)}
}

// lanesOf packs arbitrary bytes into dummy lane entries, so that a commit can carry them in formats ds1 to ds3.
// offset is the set's watermark.
func lanesOf(b []byte, offset int64) (lanes []laneHorizon) {
	for part := range slices.Chunk(b, laneCapacity) {
		var full [laneCapacity]byte
		copy(full[:], part)
		lanes = append(lanes, laneHorizon{
			id: uint64(pointerLane+len(lanes))<<(8*idBytes) | bigEndian(full[:idBytes]),
			done: Key{
				Due:    math.MinInt64 + int64(bigEndian(full[idBytes:idBytes+numberBytes])),
				Offset: offset + int64(bigEndian(full[idBytes+numberBytes:])),
			},
		})
	}
	return lanes
}

// bytesOf unpacks what lanesOf has packed, followed by padding.
func bytesOf(lanes []laneHorizon, offset int64) (b []byte) {
	for _, l := range lanes {
		b = appendBigEndian(b, l.id, idBytes)
		b = appendBigEndian(b, uint64(l.done.Due-math.MinInt64), numberBytes)
		b = appendBigEndian(b, uint64(l.done.Offset-offset), numberBytes)
	}
	return b
}

func bigEndian(b []byte) (v uint64) {
	for _, c := range b {
		v = v<<8 | uint64(c)
	}
	return v
}

func appendBigEndian(dst []byte, v uint64, n int) []byte {
	return append(dst, binary.BigEndian.AppendUint64(nil, v)[8-n:]...)
}

// packs reports whether the segment only carries bytes from lanesOf, and the first of them is version.
func (s *segment) packs(version uint64) bool {
	nothingDone := s.horizon == noKey && !s.whole && len(s.done) == 0
	if !nothingDone || len(s.lanes) == 0 {
		return false
	}
	return s.lanes[0].id>>(8*idBytes-8) == pointerLane<<8|version
}

func (s *segment) isPointer() bool { return s.packs(pointerVersion) || s.packs(convertingVersion) }

// readPointer unpacks the exact offsets that pointerSegment stored in seg, into s. If seg is outdated or invalid, s keeps only
// the commit's fallback.
func (s *Set) readPointer(seg *segment) {
	b := bytesOf(seg.lanes, s.Offset)
	flags := b[1]
	nonce := binary.LittleEndian.Uint32(b[2:])
	r := reader{rest: b[6:]}
	x := &exactSet{exactState: exactState{lastDue: noKey}, end: seg.to, tail: seg.pending, decoded: true, predictable: flags&pointerHolds == 0}
	if b[0] == convertingVersion {
		from := s.Offset + r.offset()
		x.unconverted = &unconverted{span: span{from, from + r.offset()}, at: r.link()}
		x.end = min(x.end, s.Offset+r.offset())
	}
	if flags&pointerLastDue != 0 {
		x.lastDue = Key{Due: r.varint(), Offset: r.varint() + s.Offset}
	}
	for _, end := range [...]*int64{&x.unpredictedEnd, &x.effectsEnd, &x.rereadEnd, new(int64)} {
		*end = s.Offset + r.offset()
	}
	hold := s.Hold
	if !x.predictable {
		x.rollbackHold = hold
		hold = nil
	}
	if flags&pointerRealHold != 0 {
		hold = r.hold(s.Offset)
	}
	if flags&pointerReopened != 0 {
		x.reopened = true
		x.reopenedFrom = r.offset()
		x.doneUntil = r.varint()
	}
	if flags&pointerChain != 0 {
		x.chain.records = r.count(maxChainRecords)
		x.last = r.link()
	}
	if flags&pointerExpired != 0 {
		x.expiredRange = expiredRange{end: s.Offset + r.offset(), until: r.varint()}
	}
	x.changedAt = x.impliedChange(s.Offset)
	if flags&pointerChanged != 0 {
		x.changedAt = r.offset()
	}
	if flags&pointerTooLong != 0 {
		x.tooLong = tooLong{from: s.Offset + r.offset(), delay: r.varint()}
	}
	x.search = readCancelSearch(r.rest)
	tooLarge := x.chain.records == 0 && seg.to-seg.from-length(x.tail) > maxPending
	lacksHold := !x.predictable && x.rollbackHold == nil
	invalid := r.bad || tooLarge || lacksHold
	outdated := nonce != uint32(s.Nonce) || seg.from != s.Offset
	if invalid || outdated {
		return
	}
	if s.exact == nil { // Only the first valid pointer counts.
		s.exact = x
		s.Hold = hold
	}
}

// CancelSearch says how far a partition's owners have searched the topic for the cancels of its named records. The zero value says
// nothing.
type CancelSearch struct {
	// Through is a broker's timestamp, in epoch ms. The search has dealt with the records that were written before it.
	Through int64
	// Quiet is how long after Through the search took place, in ms by its own clock; 0 if it left work undone. Timestamps alone
	// would not tell an idle topic from an interrupted search.
	Quiet int64
	// Whole is true if it has read every record since the oldest named one, and not only samples.
	Whole bool
}

func (c CancelSearch) append(b []byte) []byte {
	if c.Through <= 0 {
		return b
	}
	rest := uint64(max(c.Quiet, 0)) << 1
	if c.Whole {
		rest |= 1
	}
	return binary.AppendUvarint(binary.AppendUvarint(b, uint64(c.Through)), rest)
}

// readCancelSearch reads what follows a pointer's flagged fields. Nothing else depends on it, so it ignores what is malformed.
func readCancelSearch(b []byte) CancelSearch {
	r := reader{rest: b}
	through := r.offset()
	rest := r.offset()
	if r.bad || through == 0 {
		return CancelSearch{}
	}
	return CancelSearch{Through: through, Quiet: rest >> 1, Whole: rest&1 != 0}
}

// CancelSearch returns what the restored commit has said, or SetCancelSearch since.
func (t *Tracker) CancelSearch() CancelSearch { return t.exact.search }

// SetCancelSearch sets what the next commits say.
func (t *Tracker) SetCancelSearch(c CancelSearch) { t.exact.search = c }

// Rereads reports whether an unread offset is below the reading position of a restored exact commit.
func (t *Tracker) Rereads(offset int64) bool { return t.exact.restoring() && offset < t.exact.end }

// encodeExact encodes a set that lists completed records by offset, and reports whether it fits in limit. As its fallback, the
// commit also describes the records by due time. If that is impossible or too long, the fallback instead holds the overdue
// records for an operator.
func (s *Set) encodeExact(limit int, now int64) (Encoded, bool) {
	if s.exact.predictable && !s.converting() {
		if e, fits := s.encodeWithPointerOf(s, false, limit); fits {
			return e, true
		}
	}
	x := *s.exact
	if len(s.skips) > 0 { // The commit drops the skip ranges, so no due-time cutoff covers their records.
		x.unpredictedEnd = max(x.unpredictedEnd, min(s.skips[len(s.skips)-1].to, x.end))
	}
	held := *s
	held.exact = &x
	pointer := held
	held.segments = nil
	held.skips = nil
	held.Hold = s.holdDueBy(now)
	return held.encodeWithPointerOf(&pointer, true, limit)
}

// encodeWithPointerOf encodes s with another set's pointer. It leaves the CancelSearch out if only that makes the commit fit.
func (s *Set) encodeWithPointerOf(other *Set, holds bool, limit int) (Encoded, bool) {
	e, fits := s.encodeWith(other.pointerSegment(holds), limit)
	if fits || other.exact.search.Through == 0 {
		return e, fits
	}
	x := *other.exact
	x.search = CancelSearch{}
	without := *other
	without.exact = &x
	return s.encodeWith(without.pointerSegment(holds), limit)
}

func (s *Set) encodeWith(pointer segment, limit int) (Encoded, bool) {
	with := *s
	with.segments = append(slices.Clip(s.segments), pointer)
	metadata, fits := with.encode(limit)
	return Encoded{Offset: s.Offset, Metadata: metadata}, fits
}

// A commit also has a fallback, for a reader that cannot load its progress records; see Set.WithoutProgress. The fallback is a
// due time up to which records are done, and a list of exceptions. If that would be wrong or too long, it is a Hold on all overdue
// records instead (the "rollback hold"), because any of them may have been delivered.

const (
	// maxSnapshotExceptions limits the ranges of overdue pending offsets that Tracker.Snapshot lists in the fallback. More
	// would not fit in any commit.
	maxSnapshotExceptions = 1 << 16
	// anyDelay is ten years in ms, long enough for a Hold to cover records of any due time. The constant Everything cannot serve
	// here, because as Hold.Due it also means that the held records lie below the watermark.
	anyDelay = 10 * 365 * 24 * 60 * 60 * 1000
)

// horizonSegment describes the completed records as "all that have fallen due", plus a list of exceptions by offset. The offsets
// in batch count as completed. ok is false if the list would be too long: the argument most limits its offset ranges.
func (t *Tracker) horizonSegment(batch []span, most int) (_ segment, ok bool) {
	var open []span
	for run := range t.exact.open.runs(t.low, t.next) {
		switch n := len(open); {
		case n > 0 && open[n-1].to == run.from:
			open[n-1].to = run.to
		case n-len(batch) >= most:
			return segment{}, false
		default:
			open = append(open, run)
		}
	}
	open = union(open, t.holds.pendingRefusals(&t.pending))
	expired, ok := t.exact.expiredSpans(t.low, t.next, most)
	lanes := t.markerLanes(t.low)
	pending := subtract(open, batch)
	return segment{from: t.low, to: t.next, horizon: t.lastDue, lanes: lanes, pending: pending, done: subtract(expired, pending)}, ok
}

// rollbackSegments describes the completed records by due time, for the fallback. It fails if that is impossible, as when a
// record was completed before it was due.
func (t *Tracker) rollbackSegments(batch []span, most int) (segments []segment, ok bool) {
	x := &t.exact
	if !x.fitsHorizon(t.low) {
		return nil, false
	}
	current, ok := t.horizonSegment(batch, most)
	if !ok {
		return nil, false
	}
	if current.worthStoring() {
		segments = append(segments, current)
	}
	for _, seg := range x.segments {
		seg.trim(t.next)
		if seg.from < seg.to {
			segments = append(segments, seg)
		}
	}
	return segments, true
}

// fitsHorizon reports whether a due-time cutoff and its exceptions can describe the completed records above low, the watermark.
func (x *exact) fitsHorizon(low int64) bool {
	if x.restoring() && !x.predictable {
		return false
	}
	return !x.postponed && x.unpredictedEnd <= low
}

// holdDueBy returns a Hold that makes records wait for an operator if they are due by the given time. The Hold is widened to cover
// s.Hold, and the records that expired and were dead-lettered before their due time.
func (s *Set) holdDueBy(due int64) *Hold {
	h := &Hold{From: s.Offset, Below: s.exact.described(), Due: max(due, s.exact.lastDue.Due)}
	if expired := s.exact.expiredRange; expired.end > s.Offset {
		h.Due = max(h.Due, expired.until)
	}
	return h.including(s.Hold)
}

// including widens the hold h so that it also covers the records of other, which may be nil. h must have no operator's decision
// yet.
func (h *Hold) including(other *Hold) *Hold {
	if other != nil {
		h.From = min(h.From, other.From)
		h.Below = max(h.Below, other.Below)
		h.Due = max(h.Due, other.Due)
	}
	return h
}

// WithoutProgress returns the set to use if the records in the progress topic are lost. It uses the commit's fallback, which
// says what is done by due time. If the settings for due times have changed, that data is useless, so all of the set's records
// wait for an operator (see Hold).
func (s *Set) WithoutProgress(fingerprint uint64, now int64) *Set {
	if s.exact == nil {
		return s
	}
	r := *s
	r.exact = nil
	refusals := s.Fingerprint>>32 ^ fingerprint>>32
	sameRefusals := refusals == 0 || refusals == extendedMark>>32
	sameSettings := s.SameDues(fingerprint) && sameRefusals
	switch {
	case !sameSettings || s.exact.unpredictedEnd > s.Offset:
		r.segments = nil
		r.Hold = s.holdDueBy(now + anyDelay)
	case s.exact.rollbackHold != nil:
		r.Hold = s.exact.rollbackHold
	}
	// Add a segment that marks no record as done. It only lets Set.Reached tell how far the log was read, which is needed to detect
	// a truncation.
	r.segments = append(slices.Clip(r.segments), segment{from: s.Offset, to: s.exact.described(), horizon: noKey})
	return &r
}
