package offset

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"
	"time"
)

const (
	// charactersPerSpan limits the ranges of completed offsets in commit metadata: one range for every 8 characters of the size limit.
	// That many ranges fill about a quarter of the metadata. If there are more, they move to the progress topic.
	charactersPerSpan = 8
	// collectEvery is how many newly completed offsets may accumulate before they are sorted into
	// ranges. It keeps each sort short.
	collectEvery = 1 << 13
	// maxTail limits the ranges of completed offsets that wait in memory while the progress topic cannot be written. Beyond it,
	// the journal drops them and later writes a full listing instead.
	maxTail = 1 << 16
	// snapshotSpans is the most offset ranges in one Write of a full listing of the completed offsets.
	// Later Writes store the rest.
	snapshotSpans = 1 << 15
	// These constants decide when a new full listing of the completed offsets (a snapshot) is written to the progress topic. One is
	// due after maxDeltas incremental records, or once those records take twice the last snapshot's bytes plus minDeltaBytes.
	maxDeltas     = 256
	minDeltaBytes = 16 << 10
)

// Journal writes a tracker's completed offsets to the progress topic and into commits. The linked records in the topic are the
// "chain". Offsets completed since the last of them are the "tail", which goes into the commit metadata.
//
// The chain has a full listing (a snapshot), followed by records with only the newly completed offsets (deltas). A large snapshot
// is written in parts while records keep completing, which is safe because the completed set only grows.
//
// The offsets that an open transaction completes go only into that transaction's commit, or are written with WriteBatch.
type Journal struct {
	enc *encoder

	// whole is true if the journal knows every completed offset below j.position, whether or not it is
	// in the progress topic yet.
	whole    bool
	chain    chain
	suspect  bool // the progress records could not be read, so all completed offsets must be written again
	last     link
	writing  *Write
	tail     []span
	ended    []int64
	position int64

	snapshot   *snapshot // the full listing of completed offsets that is being written, or nil
	checkpoint *Set      // the completed set that the last finished WriteNow stored; Checkpoint encodes it
	branch     *branch   // the progress records that the last WriteBatch wrote for an open transaction, or nil
}

// branch describes the records that WriteBatch wrote to the progress topic for an open transaction. Only that transaction's
// commit links to them. Later progress records do not, because the transaction may abort.
type branch struct {
	chain

	last  link
	batch []span
}

// snapshot is a full listing of the completed offsets that is being written to the progress topic. Once it is finished, commits
// no longer need the older records there.
type snapshot struct {
	chain

	next, to int64 // the offsets in [next, to) are still to be written
}

// Journal returns the tracker's Journal, which stores exact completed offsets, and creates it if necessary. Do not keep the result:
// any call on the tracker may replace it. After a restart from a commit without exact offsets, the result is nil until the
// records that the commit describes have been read again.
func (t *Tracker) Journal() *Journal {
	if t.journal == nil && (t.exact != nil || !t.restored.active() && t.Skippable() == 0) {
		t.journal = &Journal{enc: &t.encoder}
	}
	return t.journal
}

// add notes that the record at offset is no longer pending. It ignores offsets at or above j.position, which the journal has not
// scanned yet: the method collect will find them in the tracker. j may be nil.
func (j *Journal) add(offset int64) {
	if j != nil && offset < j.position {
		j.ended = append(j.ended, offset)
	}
}

func (j *Journal) bytes() int64 {
	if j == nil {
		return 0
	}
	return int64(cap(j.tail))*spanBytes + int64(cap(j.ended))*8
}

// Whole reports whether the journal knows every completed offset, in the progress topic or in memory.
// Encode fails until it does.
func (j *Journal) Whole() bool { return j.whole }

// Unwritten reports whether some completed offsets are not in the progress topic yet. Writing them there
// would shorten the commit.
func (j *Journal) Unwritten() bool { return !j.whole || len(j.tail) > 0 || j.writing != nil }

// restart forgets what was written to the progress topic, so that the next write begins a full listing of the completed offsets.
func (j *Journal) restart() { *j = Journal{enc: j.enc, writing: j.writing.abandon()} }

// collect adds the offsets completed since its last call to j.tail, the ranges that are not in the progress topic yet.
func (j *Journal) collect() {
	enc := j.enc
	added := new(sorter).spans(j.ended)
	j.ended = nil
	if !j.whole && j.snapshot == nil {
		return
	}
	added = slices.AppendSeq(added, enc.completedIn(j.position, enc.position()))
	if j.position = enc.position(); len(added) > 0 || len(j.tail) > 0 && j.tail[0].from < enc.low {
		j.tail = union(clip(j.tail, enc.low, maxOffset), clip(added, enc.low, maxOffset))
	}
	if len(j.tail) > maxTail {
		j.restart()
	}
	if j.chain.end <= enc.low && j.writing == nil && j.snapshot == nil {
		j.chain = chain{}
	}
}

func take(spans iter.Seq[span], n int) (taken []span, all bool) {
	for sp := range spans {
		if len(taken) == n {
			return taken, false
		}
		taken = append(taken, sp)
	}
	return taken, true
}

// beginSnapshot starts writing a full listing of the completed offsets to the progress topic. If there are only a few ranges, it
// keeps them for the commit metadata instead.
func (j *Journal) beginSnapshot(limit int) {
	enc := j.enc
	if spans, all := take(enc.completedIn(0, enc.position()), limit/charactersPerSpan); all {
		*j = Journal{enc: enc, whole: true, tail: spans, position: enc.position()}
		return
	}
	if !j.whole {
		j.position = enc.position()
	}
	j.snapshot, j.suspect = &snapshot{next: enc.low, to: enc.position()}, false
}

func (c *chain) outdated(now int64, maxAge time.Duration) bool {
	return c.records > 0 && (c.deltas >= maxDeltas || c.deltaBytes >= 2*c.snapshotBytes+minDeltaBytes || now-c.began >= maxAge.Milliseconds())
}

// Maintain bounds the journal's memory, by merging newly completed offsets into ranges. Call it after
// reading or completing a batch.
func (j *Journal) Maintain() {
	if (j.whole || j.snapshot != nil) && int64(len(j.ended))+j.enc.position()-j.position >= collectEvery {
		j.collect()
	}
}

// NextWrite returns what should be written to the progress topic now, or nil. limit is the size limit of commit metadata. If a
// commit would depend on a progress record older than maxAge, all completed offsets are written again. Pass each Write to Finish
// before asking for another.
func (j *Journal) NextWrite(limit int, now int64, maxAge time.Duration) *Write {
	if j.writing != nil {
		return nil
	}
	if j.snapshot == nil && (!j.whole || j.suspect || j.chain.outdated(now, maxAge)) {
		j.beginSnapshot(limit)
	}
	if j.snapshot == nil && len(j.tail) <= limit/charactersPerSpan {
		return nil
	}
	return j.write(now)
}

// WriteNow returns a Write that stores all offsets completed so far in the progress topic, or nil. Use it when they do not fit in
// a commit and no commit is in flight. Offsets that complete during the Write may not fit in a commit either. In that case,
// Checkpoint returns a commit without them.
func (j *Journal) WriteNow(limit int, now int64) *Write {
	if j.collect(); j.writing != nil || !j.whole || len(j.tail) == 0 {
		return nil
	}
	s := j.set(limit, nil)
	w := j.write(now)
	w.checkpoint = s
	return w
}

// WriteBatch returns a Write that stores batch in the progress topic. batch has the source offsets that a transaction
// completes, and may be reordered. Use it for a batch too large for the commit metadata. It returns nil if another Write is
// unfinished or Whole is false.
func (j *Journal) WriteBatch(batch []int64, now int64) *Write {
	if j.collect(); j.writing != nil || !j.whole {
		return nil
	}
	w := j.write(now)
	w.batch = new(sorter).spans(batch)
	return w
}

// Check returns a Write that stores nothing. It only verifies that the first and last progress record that commits depend on
// still exist. Check returns nil if there are no such records, or another Write is unfinished.
func (j *Journal) Check() *Write {
	if j.writing != nil || j.chain.records == 0 {
		return nil
	}
	j.writing = &Write{verify: slices.Compact([]link{j.chain.first, j.last})}
	return j.writing
}

func (j *Journal) write(now int64) *Write {
	j.collect()
	w := &Write{now: now, delta: j.tail, position: j.position}
	if s := j.snapshot; s != nil {
		var all bool
		w.part, all = take(j.enc.completedIn(s.next, s.to), snapshotSpans)
		if w.partEnd = s.to; !all {
			w.partEnd = w.part[len(w.part)-1].to
		}
	}
	if j.chain.records > 0 || j.snapshot != nil && j.snapshot.records > 0 {
		w.parent, w.verify = j.last, []link{j.last}
	}
	j.tail, j.writing = nil, w
	return w
}

// Finish applies the result of a Write's Run, and reports whether that changes the next commit.
func (j *Journal) Finish(w *Write) (changed bool) {
	if j.writing != w {
		return false
	}
	switch j.writing = nil; {
	case w.abandoned:
		return true
	case errors.Is(w.err, ErrProgressGone):
		j.restart()
		return true
	case w.err != nil:
		j.tail, j.suspect = union(w.delta, j.tail), j.suspect || len(w.records) == 0
		return false
	}
	for i, at := range w.links[:w.happened] {
		if j.last = at; j.whole {
			j.chain.add(at, &w.records[i])
		}
		if j.snapshot != nil {
			j.snapshot.add(at, &w.records[i])
		}
	}
	if s := j.snapshot; s != nil && w.partEnd > 0 {
		if s.next = w.partEnd; s.next >= s.to {
			j.whole, j.chain, j.snapshot = true, s.chain, nil
		}
	}
	if len(w.links) > 0 {
		j.branch = nil
	}
	if len(w.batch) > 0 {
		j.branch = &branch{chain: j.chain, last: w.links[len(w.links)-1], batch: w.batch}
		for i := w.happened; i < len(w.links); i++ {
			j.branch.add(w.links[i], &w.records[i])
		}
	}
	if w.checkpoint != nil {
		j.checkpoint = w.checkpoint
		j.checkpoint.exact.chain, j.checkpoint.exact.last = j.chain, j.last
	}
	return len(w.links) > 0 || w.partEnd > 0
}

// set returns the Set from which a commit of exact offsets is encoded. The caller must add the completed offsets to it.
func (j *Journal) set(limit int, batch []span) *Set {
	enc := j.enc
	s := enc.header()
	s.exact, s.listing = enc.exactSet(), s.listing.completing(batch)
	s.segments, s.exact.predictable = enc.rollbackSegments(batch, 2*limit)
	return enc.format.restrict(s)
}

// Encode returns a commit of at most limit characters, and reports whether the completed set fits. Tracker.IsExact must be true.
// batch has the offsets that an open transaction completes. The commit lists them as completed, but the tracker is not changed.
// Encode may reorder batch.
func (j *Journal) Encode(limit int, batch []int64, now int64) (Encoded, bool) {
	enc := j.enc
	if j.collect(); !j.whole {
		return Encoded{}, false
	}
	assumed := new(sorter).spans(batch)
	written := branch{chain: j.chain, last: j.last}
	if b := j.branch; b != nil && len(subtract(b.batch, assumed)) == 0 {
		written = *b
	}
	tail := union(j.tail, subtract(assumed, written.batch))
	if j.writing != nil {
		tail = union(tail, j.writing.delta)
	}
	if tail = clip(tail, enc.low, maxOffset); len(tail) > 3*limit { // Too many ranges to fit, at two bits or more each.
		return Encoded{}, false
	}
	s := j.set(limit, assumed)
	if s.exact.tail = tail; written.end > enc.low {
		s.exact.chain, s.exact.last = written.chain, written.last
	}
	return s.encodeProgress(limit, now)
}

// encodeProgress encodes a set that lists exact offsets. If nothing above the watermark is
// completed, it encodes only the header.
func (s *Set) encodeProgress(limit int, now int64) (Encoded, bool) {
	if x := s.exact; len(x.tail) > 0 || x.chain.records > 0 {
		return s.encodeExact(limit, now)
	}
	plain := *s
	plain.segments, plain.skips, plain.exact = nil, nil, nil
	metadata, _ := plain.encode(limit)
	return Encoded{Offset: s.Offset, Metadata: metadata}, metadata != ""
}

// Checkpoint returns a commit of the state at the last call of WriteNow, once that Write has finished. It returns each such
// commit only once, and otherwise false.
func (j *Journal) Checkpoint(limit int, now int64) (Encoded, bool) {
	s := j.checkpoint
	if j.checkpoint = nil; s == nil {
		return Encoded{}, false
	}
	return s.encodeProgress(limit, now)
}

// Committing tells the journal that a commit from Encode is being sent. The journal drops the older state that it saved for
// Checkpoint, so that the older state cannot overwrite this commit.
func (j *Journal) Committing() {
	if j.checkpoint, j.branch = nil, nil; j.writing != nil {
		j.writing.checkpoint = nil
	}
}

// Write is a job that appends records to the progress topic for a Journal. Its method Run may be called from any goroutine.
type Write struct {
	now                int64
	delta, part, batch []span
	position, partEnd  int64 // the source offsets at which delta and part end; partEnd is 0 unless part belongs to a full listing
	parent             link
	verify             []link

	// Only the goroutine that owns the Journal uses the next two fields.
	checkpoint *Set
	abandoned  bool

	// While the method Run is running, only Run may use the fields below.
	records  []record
	links    []link
	happened int // records[happened:] list an open transaction's offsets; the earlier records list completed ones
	err      error
}

func (w *Write) abandon() *Write {
	if w != nil {
		w.abandoned = true
	}
	return w
}

// Run writes a source partition's completed offsets to the progress topic. It then reads back the record written before them, to
// detect that the progress topic was truncated or recreated. In that case the error wraps ErrProgressGone.
func (w *Write) Run(ctx context.Context, log ProgressLog, source string, partition int32) error {
	w.err = w.run(ctx, log, source, partition)
	return w.err
}

func (w *Write) run(ctx context.Context, log ProgressLog, source string, partition int32) error {
	if len(w.delta) > 0 {
		w.records = appendRecords(w.records, deltaRecord, w.delta, w.position, w.now)
	}
	if len(w.part) > 0 {
		w.records = appendRecords(w.records, snapshotRecord, w.part, w.partEnd, w.now)
	}
	if w.happened = len(w.records); len(w.batch) > 0 {
		w.records = appendRecords(w.records, deltaRecord, w.batch, w.position, w.now)
	}
	parent := w.parent
	for i := range w.records {
		w.records[i].parent = parent
		value := w.records[i].value()
		parent.sum = sumOf(value)
		var err error
		if parent.Address, err = log.AppendProgress(ctx, source, partition, fmt.Appendf(nil, "%s/%d/%x", source, partition, parent.sum), value); err != nil {
			return err
		}
		w.links = append(w.links, parent)
	}
	for _, l := range w.verify {
		if _, err := readRecord(ctx, log, l); err != nil {
			return w.explain(ctx, log, err)
		}
	}
	return nil
}

// explain classifies err, a failure to read an older record of the progress topic. It tests whether the record just written is
// readable. If so, only the older record is unavailable, for example because its partition has no leader. explain then wraps
// ErrProgressGone around err, so that the journal writes all completed offsets again.
func (w *Write) explain(ctx context.Context, log ProgressLog, err error) error {
	if len(w.links) == 0 || errors.Is(err, ErrProgressGone) {
		return err
	}
	if _, again := readRecord(ctx, log, w.links[len(w.links)-1]); again != nil {
		return err
	}
	return fmt.Errorf("%w, or unavailable: %w", ErrProgressGone, err)
}
