package offset

import "math"

// Options identify the partition that a Tracker follows, and the writer of its commits.
type Options struct {
	TopicID TopicID
	// Start is the committed offset, or the first offset of the log.
	Start int64
	// Fingerprint is a hash of the caller's settings for reading headers. Its lower 32 bits hash the settings for due times and
	// lanes, and its upper 32 bits hash the settings for refusing records.
	Fingerprint uint64
	// Nonce is written into each commit, so that the writer can recognise its own commits. Once Tracker.ScopeNames has been
	// called, commits have only the nonce's lower 32 bits, and use the upper 32 for other data.
	Nonce uint64
	// MaxDelay is max_delay in ms. Commits stop calling the records within it too long; see MarkTooLong.
	MaxDelay int64
}

// Tracker follows which records of one partition are read, due and completed. It belongs to one goroutine.
//
// Every call about a record must give the same offset, due time and lane.
type Tracker struct {
	state

	encoder encoder
	journal *Journal // writes completed offsets to the progress topic; nil until Tracker.Journal is called

	// The prediction is no part of state, so that the encoder and the Journal cannot reach it.
	prediction        prediction // the due records of each lane, for describing progress by due time
	predictionEncoder predictionEncoder
}

// state holds the parts of a Tracker. Each part is declared in its own file, beside the Tracker methods
// that forward to it. The Tracker calls the parts, and no part refers to the Tracker.
type state struct {
	window                  // the watermark, the reading position and the pending offsets
	order    dueOrder       // the latest record that has fallen due, and the latest completed one
	exact    *exact         // the state for committing exact offsets; nil if commits describe progress by due time
	restored restoredSets   // the completed sets that earlier owners of the partition committed
	holds    holds          // records that wait for an operator
	tooLong  tooLongRecords // the records above max_delay that wait for the DLQ
	cancels  cancels        // the results of cancel requests, and how far a new owner must read to see them all
	copies   copies         // which copies of pending records were accepted or rejected
	skips    skips          // offset ranges that need not be read after a restart
	rules    rules          // the settings' hash, and the reread records
	readings readings       // how delay-name and null headers are interpreted, by offset
}

// New returns a Tracker that has read nothing.
func New(o Options) *Tracker {
	start := max(o.Start, 0)
	t := &Tracker{state: state{
		window:   window{start: start, low: start, next: start},
		order:    dueOrder{lastDue: noKey, done: noKey},
		restored: restoredSets{latest: noKey},
		copies:   copies{doubtBelow: start, doubtUntil: math.MaxInt64},
		skips:    skips{done: noKey},
		tooLong:  tooLongRecords{maxDelay: o.MaxDelay},
		rules:    rules{fingerprint: o.Fingerprint},
	}}
	t.encoder = encoder{state: &t.state, id: o.TopicID, nonce: o.Nonce}
	t.prediction = newPrediction(&t.order)
	t.predictionEncoder = predictionEncoder{encoder: &t.encoder, prediction: &t.prediction, laneLimit: maxLanes}
	return t
}

// Read adds a record that was fetched. Offsets must ascend. It reports whether the record needs no more work, because it was
// completed before the restart or its offset was already read. For a record with invalid headers, pass Refused as due. Set
// fromRules if the record's due time or lane depends on the configuration.
func (t *Tracker) Read(offset, due int64, lane uint64, fromRules bool) (done bool) {
	_, done = t.ReadKeyed(offset, due, lane, NoKey, fromRules)
	return done
}

// ReadKeyed is like Read, but also takes the hash of the record's key. It returns the lane to pass in all later calls about the
// record. That is the given lane, unless the restored commit has a separate lane for the record's target partition.
func (t *Tracker) ReadKeyed(offset, due int64, lane uint64, key int32, fromRules bool) (in uint64, done bool) {
	mayTake := func(partitioner uint32, p Part) bool { return partitioner != 0 || p.takes(key) }
	return t.ReadPlaced(offset, due, lane, Placement{MayTake: mayTake}, fromRules)
}

// ReadPlaced is like Read, but is also told which target partitions the record may go to, under any partitioner. It returns the
// lane to pass in all later calls about the record, as ReadKeyed does.
func (t *Tracker) ReadPlaced(offset, due int64, lane uint64, at Placement, fromRules bool) (in uint64, done bool) {
	if !t.isNew(offset) {
		return lane, true
	}
	t.started = true
	if t.SkipTo(offset) > offset {
		t.Advance(offset + 1)
		return lane, true
	}
	k, lane := keyAndLane(offset, due, lane)
	if due == Refused {
		t.order.advance(k)
	}
	in = lane
	if t.exact.readsAll() && t.doneInExact(k, lane) {
		t.markDone(k, lane)
		t.prediction.raiseUnplaced(k, lane)
		t.Advance(offset + 1)
		return in, true
	}
	if t.restored.active() {
		if t.order.isDue(k) {
			if part, isolated := t.restored.partitionOf(lane, at); isolated {
				in = t.prediction.open.addPartition(part)
			}
		}
		if t.doneInSegments(k, lane, at, fromRules) {
			t.markDone(k, lane)
			t.prediction.raisePlaced(k, lane, at)
			t.recordEnd(offset)
			t.Advance(offset + 1)
			return in, true
		}
	}
	t.add(offset)
	if t.order.isDue(k) {
		t.exact.markOpen(offset)
		t.prediction.markOpen(k, in)
	}
	t.Advance(offset + 1)
	return in, false
}

// Advance moves the reading position to next. Lower offsets that were never given to Read count as done, like gaps in the log.
func (t *Tracker) Advance(next int64) {
	if !t.advance(next) {
		return
	}
	if t.restored.active() {
		t.restored.trim(next)
		t.unpinIfRestored()
	}
	if t.exact.restoring() && next >= t.exact.end {
		if t.exact.readsAll() { // Drop the journal: the progress topic may list records as completed that turned out to be pending.
			t.journal = nil
		}
		t.exact.endRestore()
		t.unpinIfRestored()
	}
}

// Due marks a record as due. Call it for every record that the caller takes from its index of pending records, in due order, and
// before the next Read. Otherwise a commit may count a pending record as done. Due ignores a record that is not pending or is
// already marked.
func (t *Tracker) Due(offset, due int64, lane uint64) {
	if !t.pending.has(offset) {
		return
	}
	k, lane := keyAndLane(offset, due, lane)
	if t.order.advance(k) {
		t.prediction.catchUp()
	}
	t.exact.markOpen(offset)
	t.prediction.markOpen(k, lane)
}

// Complete marks a pending record as done, even if it is not due yet. It ignores any other record.
func (t *Tracker) Complete(offset, due int64, lane uint64) {
	p := &t.prediction
	k, lane := keyAndLane(offset, due, lane)
	switch {
	case !t.order.isDue(k):
		if !t.pending.remove(offset) {
			return
		}
		t.exact.markUnpredicted(offset)
		p.addEarly(k, lane)
	case !p.enabled:
		if !t.pending.remove(offset) {
			return
		}
	case p.complete(k, lane):
		t.pending.remove(offset)
	default:
		// The record is unknown, is already complete, or was read with another due time.
		// Leaving it pending is safe in each case.
		return
	}
	p.noteCompletion(k)
	t.recordEnd(offset)
	t.raiseLow(offset)
}

// markDone records that an earlier owner completed a record that is being read.
func (t *Tracker) markDone(k Key, lane uint64) {
	if t.order.isDue(k) {
		t.order.raiseDone(k)
	} else if !t.exact.isExpired(k) {
		t.exact.markUnpredicted(k.Offset)
	}
	t.prediction.markDone(k, lane)
}

func (t *Tracker) recordEnd(offset int64) {
	if t.tooLong.offsets.len() > 0 {
		t.tooLong.offsets.remove(offset)
	}
	t.exact.remove(offset)
	t.journal.add(offset)
}

// UnreadFrom returns how many offsets in [from, to) are not read yet and may be pending.
func (t *Tracker) UnreadFrom(from, to int64) int64 {
	from = max(from, t.next)
	if x := t.exact; x.restoring() && from < x.end {
		return x.restored.countFrom(from) + max(to-x.end, 0)
	}
	return max(to-from, 0)
}

// Open counts the records that have fallen due and are not completed.
func (t *Tracker) Open() int {
	if !t.prediction.enabled {
		return t.exact.open.len()
	}
	return t.prediction.open.len()
}

// Bytes returns the tracker's memory use, within a few percent. It is cheap: it uses running totals and visits no record.
func (t *Tracker) Bytes() int64 {
	return t.pending.bytes() + t.prediction.bytes() + t.exact.bytes() + t.restored.bytes() + t.holds.bytes() +
		t.copies.unsure.bytes() + t.skips.bytes() + t.encoder.sorter.bytes() + t.journal.bytes() + t.tooLong.offsets.bytes()
}
