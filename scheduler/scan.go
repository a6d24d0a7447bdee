package scheduler

import (
	"slices"

	"delay-scheduler/internal/kafkaio"
	"delay-scheduler/internal/offset"
	"delay-scheduler/scheduler/internal/pendingstore"
)

// scan is a second reader that runs ahead while the main reader is stopped by a full index. It applies cancels and indexes nothing.
// That prevents a deadlock: a due record with a delay-name waits until later cancels are read, while the main reader waits until
// sent records free index space.
//
// The scan also accepts or rejects carried copies. An accepted copy frees its original's index entry, so the reader can move on.
//
// The scan unblocks only the records that were indexed when it began.
type scan struct {
	cursor

	scale pendingstore.Scale

	below   int64 // the reader's position when the scan began; 0: there is no scan
	next    int64 // the next offset to scan; all cancels below it are applied
	cleared int64 // epoch ms; a named record that was indexed before the scan began and is due by then has no unread cancel
	reached offset.Position
	logEnd  int64
	err     error

	judged  int64 // every copy of a pending record below this offset is accepted or rejected; fixed while blocked
	blocked bool  // the scan met a copy or a cancel by offset that only the next scan can apply
	needed  int64 // if blocked: the main reader must pass this offset before the next scan begins
	moved   int64 // the highest offset of an unread record that an accepted copy has replaced

	// Some copies and cancels by offset can be applied only after a search of the unread records for certain names and offsets.
	// answers has what this scan searches for; asked collects what the next scan must. The main reader cannot search, because it
	// may be waiting for the scan to free index space.
	asked, answers questions
}

// maxQuestions limits how many delay-names and offsets a read-ahead scan saves for the next scan to search for. The last record
// added may take the count past this limit.
const maxQuestions = 1 << 14

// questions are the names and offsets that a read-ahead scan must look up among unread records before it can apply a copy
// or a control record. A value is zero until the scan finds a matching record.
type questions struct {
	// used has, by each hash of a name, the offset after the newest unread record that replaces or cancels it. A copy counts at the
	// offset where its record was first written.
	used  map[uint64]int64
	moved map[int64]bool // by offset: true if that record has an accepted copy
	last  int64          // the offset of the last copy or control record that waits for these lookups
}

func (q *questions) full(scale pendingstore.Scale) bool {
	return len(q.used)/2+len(q.moved) >= scale.Of(maxQuestions)
}

// unanswered resets every answer, so that a new scan can look up the same names and offsets.
func (q questions) unanswered() questions {
	for name := range q.used {
		q.used[name] = 0
	}
	for at := range q.moved {
		q.moved[at] = false
	}
	return q
}

func (s *scan) reset(position int64) {
	s.close()
	if s.asked.last > 0 {
		s.answers = s.asked
	}
	*s = scan{scale: s.scale, below: position, next: position, judged: position, cleared: noTime, answers: s.answers.unanswered()}
}

// open starts or continues the read-ahead scan. The scan restarts from the main reader's position if that reader has caught up
// with it, or if uncovered is true. uncovered means that a record indexed after the scan began is waiting for later cancels to
// be read.
func (s *scan) open(r *reader, position int64, uncovered bool) {
	if uncovered || position >= s.next {
		s.reset(position)
		s.reached = r.reached
	}
	s.stream = r.resume(s.next, s.reached)
}

// block stops this scan from accepting or rejecting copies. A new scan may begin once the reader is past the given offset.
func (s *scan) block(needed int64) {
	if !s.blocked {
		s.blocked = true
		s.needed = needed
	}
}

// outdated reports whether the read-ahead scan should restart, because it met a record that only a new scan can apply. The result
// stays false while the scan is still collecting more records of that kind, so that one restart handles them all.
func (s *scan) outdated(position int64) bool {
	collecting := s.asked.last > 0 && !s.asked.full(s.scale) && (s.busy || s.next < s.logEnd)
	return s.blocked && position > s.needed && !collecting
}

// appliedTo returns the offset below which the reader, at position, and the scans have applied all that they can. A copy that only
// needs another scan stops it. One that needs the reader does not, because the reader may wait for records to be sent.
func (s *scan) appliedTo(position int64) int64 {
	if s.blocked && position > s.needed {
		return max(position, s.judged)
	}
	return max(position, s.next)
}

// ask notes that this read-ahead scan cannot apply the record at offset at. It saves the delay-name and offsets that the next
// scan must search for in order to apply that record.
func (s *scan) ask(at int64, name pendingstore.Name, offsets []int64) {
	q := &s.asked
	s.block(0)
	if q.full(s.scale) {
		return
	}
	if q.last == 0 {
		q.used = map[uint64]int64{}
		q.moved = map[int64]bool{}
	}
	q.last = at
	if name.Name != nil {
		for _, hash := range name.Hashes() {
			q.used[hash] = 0
		}
	}
	for _, o := range offsets {
		q.moved[o] = false
	}
}

func (s *scan) noteName(name pendingstore.Name, first int64) {
	if name.Name == nil || len(s.answers.used) == 0 {
		return
	}
	for _, hash := range name.Hashes() {
		if end, asked := s.answers.used[hash]; asked {
			s.answers.used[hash] = max(end, first+1)
		}
	}
}

// nameUsed reports whether the scan has found a cancel or replacement for this name, at the offset from or later. answered is false
// if the scan does not search for the name.
func (s *scan) nameUsed(name pendingstore.Name, from int64) (used, answered bool) {
	hashes := name.Hashes()
	byKey, knowsKey := s.answers.used[hashes[0]]
	inScope, knowsScope := s.answers.used[hashes[1]]
	return max(byKey, inScope) > from, knowsKey && knowsScope
}

// noteMove records that the scan has found an accepted copy of a record that the reader has not reached yet.
func (s *scan) noteMove(original int64) {
	s.moved = max(s.moved, original)
	if _, asked := s.answers.moved[original]; asked {
		s.answers.moved[original] = true
	}
}

// knowsMoves reports whether the scan can tell which of the records at offsets have accepted copies.
func (s *scan) knowsMoves(offsets []int64) bool {
	return !slices.ContainsFunc(offsets, func(at int64) bool {
		_, answered := s.answers.moved[at]
		return !answered && s.below <= at && at <= s.moved
	})
}

// accept stores a fetched batch for apply to process. If the batch says that the log was truncated, the scan is reset.
// accept then returns true if the reader had also read past the truncation point, and so must be reset too.
func (s *scan) accept(store *pendingstore.Store, b kafkaio.Batch, r *reader) (truncated bool) {
	s.err = b.Err
	switch {
	case b.Truncated:
		truncated = b.Next < max(s.below, r.reached.Next)
		s.reset(0)
	case b.Err == nil:
		s.logEnd = b.LogEnd
		s.reached = b.Reached
		store.SetLogStart(max(store.LogStart(), b.LogStart))
		s.beginBatch(b)
	}
	return truncated
}

func (s *scan) apply(store *pendingstore.Store, in *intake) {
	if !s.busy {
		return
	}
	offsets := store.Offsets()
	records := s.take(s.scale.Of(readChunk))
	before := offsets.Judged()
	for i := range records {
		in.checkUnordered(offsets, &records[i])
		in.canceller.applyAhead(store, &records[i], s)
		s.next = records[i].Offset + 1
	}
	if len(s.unread) == 0 {
		s.next = max(s.next, s.batch.Next)
		s.endBatch()
	}
	if !s.blocked {
		s.judged = s.next
		offsets.JudgedAhead(s.judged)
		if s.judged > s.answers.last {
			s.answers = questions{}
		}
	}
	if offsets.Judged() > before { // The scan accepted or rejected copies, so the main reader must detect a log truncation that removes them.
		in.reader.extend(s.reached, offsets.Next())
	}
}
