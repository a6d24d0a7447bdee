package scheduler

import (
	"fmt"
	"math"
	"time"

	"go.uber.org/zap"

	"delay-scheduler/bucket"
	"delay-scheduler/offset"
	"delay-scheduler/scheduler/internal/pending"
)

const (
	// reorderAfter is how long sending may be blocked by full commit metadata before the partition is read again. Reading again
	// restores due order, which needs less metadata. The wait doubles, up to maxReorderAfter, while nothing is sent.
	reorderAfter    = 500 * time.Millisecond
	maxReorderAfter = time.Minute
	// Reading pauses while too many records wait to be sent out of due order. It resumes anyway if none of them is sent for
	// windowTimeout.
	windowTimeout = 2 * time.Second
	// charactersPerException is the commit metadata reserved for each record that is sent out of due order, and so must be listed by
	// offset. It suffices however scattered the offsets are.
	charactersPerException = 8
	// The limit on one target's records in flight adapts between inFlightFloor and inFlightCeiling.
	inFlightFloor, inFlightCeiling = 64, 8192
)

// predicted encodes a partition's commits when the progress topic is not in use. Such a commit says that all records due up to some
// time are done, and lists the offsets of the exceptions to that rule. Under at-least-once, completed records that do not fit are
// left out, and a restart sends them again.
//
// Under exactly-once everything must fit, so exceptions must be few. They arise when a record is read after later-due records were
// sent. So a newly assigned partition reads everything before it sends. If exceptions still fill the metadata, the partition is
// read again, with a limit on pending exceptions (see window). Times are on the boot clock.
type predicted struct {
	*commitParts

	inFlight int  // current limit of a lane's records in flight
	overflow bool // the progress did not fit in the last commit

	// The remaining fields are used only under exactly-once.
	verified bool // the commit found at assignment was checked: it is usable, or overdue records were held
	caughtUp bool // reading has caught up since the last reset
	unsure   bool // the source's settings changed, so it is unknown which records were sent
	rebuilt  bool // the pending store was reset, so it no longer knows which records may have been sent

	// fullSince is when the commit metadata became too full for any further transaction, or the constant never. If it stays
	// full for rebuildDelay, the partition is read again.
	fullSince, rebuildDelay time.Duration
	window                  window
	merge                   merge
}

// window limits how many records may wait to be sent out of due order, after such records have filled the commit metadata.
type window struct {
	active bool
	// size is how many records may wait to be sent out of due order. It halves each time the partition is read again, and grows by
	// one with each transaction. It is at least 1, because a single record needs no commit metadata.
	size       int
	exceptions int           // the last value of offset.Tracker.Exceptions: the offsets that the commit must list
	changedAt  time.Duration // when the field exceptions last changed, or reading was last allowed
}

// merge detects whether an extra read of the partition, made only to shrink the commit, is stuck. It stores the read position, the
// number of pending records, and when either last changed.
type merge struct {
	position  int64
	pending   int
	changedAt time.Duration
}

func newPredicted(parts *commitParts) *predicted {
	return &predicted{
		commitParts: parts, inFlight: inFlightCeiling, fullSince: never, rebuildDelay: reorderAfter,
		window: window{size: parts.committer.limit / charactersPerException},
	}
}

func (r *predicted) reset() { r.caughtUp, r.fullSince, r.rebuilt = false, never, true }

func (r *predicted) observe(offsets *offset.Tracker) {
	if r.transactions == nil {
		return
	}
	in, reader := r.intake, r.intake.reader
	if offsets.Unsure() && !r.unsure {
		r.unsure = true
		r.log.Error(rulesChanged)
	}
	if in.rebuild.done || reader.halted() || reader.err != nil && in.sawRecord && !offsets.Restoring() {
		if !r.verified {
			r.committer.markDirty()
		}
		r.caughtUp, r.verified = true, true
	}
	if r.window.active && in.rebuild.done && !reader.busy && offsets.Next() >= reader.logEnd && offsets.Exceptions() == 0 {
		r.window.active = false
	}
}

func (r *predicted) maySend() bool { return r.transactions == nil || r.caughtUp && !r.unsure }

func (r *predicted) mayCarry(offsets *offset.Tracker) bool {
	return !r.keepsCommit() || r.amendsCommit(offsets)
}

// keepsCommit reports whether the group's commit must not be overwritten. That happens only under exactly-once, in two cases:
//   - The source's settings have changed. The operator needs the old commit to revert the change.
//   - The commit found at assignment has not been checked yet. Overwriting it could hide damage.
func (r *predicted) keepsCommit() bool {
	return r.transactions != nil && (r.unsure || !r.verified && r.claim.Committed >= 0)
}

// amendsCommit reports whether the old commit may still be updated, although a change of the source's settings has stopped all
// sending. Such an update records only which copies of pending records (from carry or a reschedule) were accepted.
func (r *predicted) amendsCommit(offsets *offset.Tracker) bool {
	return r.unsure && r.verified && !r.rebuilt && offsets.SureOfVerdicts()
}

// readLimit lets old records be read even if the commit is full. An unread record is not carried, so Kafka would delete it.
func (r *predicted) readLimit(offsets *offset.Tracker, boot time.Duration) int {
	limit, unread := r.windowLimit(offsets, boot), r.intake.reader.unread
	if limit == readChunk {
		return limit
	}
	return max(limit, r.carrier.wanted(unread[:min(len(unread), readChunk)]))
}

// windowLimit returns how many more records may be read without filling the commit.
func (r *predicted) windowLimit(offsets *offset.Tracker, boot time.Duration) int {
	if offsets.Merging() && !offsets.Restoring() {
		return 0
	}
	if !r.window.active {
		return readChunk
	}
	w, n := &r.window, offsets.Exceptions()
	free := int(min(max(int64(w.size-n), offsets.Described()), readChunk))
	if free > 0 || n != w.exceptions {
		w.exceptions, w.changedAt = n, boot
	}
	// Resume reading if the records that wait to be sent out of due order are stuck. Their target is paused or failing, and
	// must not block other targets.
	if boot-w.changedAt >= windowTimeout {
		w.active = false
		return readChunk
	}
	return max(free, 0)
}

func (r *predicted) full() bool { return r.fullSince != never || r.window.active }

func (r *predicted) maxInFlight() int { return r.inFlight }

// maxRefetching returns how many due records may wait for their payload to be refetched. While the commit metadata is nearly full,
// each transaction can send only a few records. Refetching more payloads would take the memory that those few records need.
func (r *predicted) maxRefetching() int {
	if r.window.active {
		return r.window.size
	}
	return math.MaxInt
}

// adaptInFlight adjusts the in-flight limit to the size of the last commit. A commit lists records in flight one by
// one, so a burst with slow acknowledgements would outgrow the metadata.
func (r *predicted) adaptInFlight(enc offset.Encoded, limit int) {
	switch size := len(enc.Metadata); {
	case enc.Dropped > 0 || size > limit*3/4:
		r.inFlight = max(r.inFlight/2, inFlightFloor)
	case size < limit/2:
		r.inFlight = min(r.inFlight*2, inFlightCeiling)
	}
}

func (r *predicted) commitsEarly(crowded bool) bool {
	return r.fullSince == never && (crowded || r.window.active)
}

func (r *predicted) encode(store *pending.Store, final bool, boot time.Duration) (d draft) {
	offsets, c := store.Offsets(), r.committer
	offsets.AllowSkips(r.intake.reader.reached.Epoch.Known())
	offsets.ListAll(final) // The final commit lists every completion, in case the next owner has other settings.
	switch {
	case r.keepsCommit():
		if r.transactions.discard(); r.amendsCommit(offsets) && offsets.Judged() > 0 {
			d.Encoded, d.ok = offsets.EncodeVerdicts(offset.Encoded{Offset: c.previous().offset, Metadata: c.previous().metadata}, c.limit)
		}
	case r.transactions != nil:
		d = r.seal(store, boot)
	default:
		d.Encoded = offsets.Encode(c.limit)
		d.ok = d.Metadata != "" || !offsets.HasCopies()
	}
	if r.overflow = !d.ok && !r.keepsCommit(); d.ok {
		r.adaptInFlight(d.Encoded, c.limit)
	}
	return d
}

// maxCommitSize returns how much commit metadata a transaction may use. The rest is a reserve for when the partition is read again:
// commits are then larger, because they describe the part already reread and the remainder separately.
func (r *predicted) maxCommitSize() int {
	if r.window.active {
		return r.committer.limit * 7 / 8
	}
	return r.committer.limit * 3 / 4
}

func listed(metadata string) (n int64) {
	info, _ := offset.Inspect(metadata) // If the metadata is unreadable, the count of listed offsets is 0.
	for _, s := range info.Segments {
		n += s.Pending + s.Done
	}
	return n
}

func (r *predicted) seal(store *pending.Store, boot time.Duration) (d draft) {
	limit, previous := r.committer.limit, r.committer.previous().metadata
	var fits fit
	d.Encoded, d.records, fits = r.transactions.seal(func(batch []bucket.Entry) (offset.Encoded, bool) {
		enc, ok := store.EncodeWith(batch, limit)
		return enc, ok && (len(enc.Metadata) <= max(r.maxCommitSize(), len(previous)) || r.window.active && listed(enc.Metadata) <= listed(previous))
	})
	switch {
	case fits >= fitsPart:
		r.fullSince, r.rebuildDelay, d.ok = never, reorderAfter, true
		r.window.size = min(r.window.size+1, limit/charactersPerException)
		return d
	case fits == fitsNone:
		r.fullSince = min(r.fullSince, boot)
	case store.Offsets().Open() == 0:
		r.fullSince = never
	}
	d.Encoded, d.ok = store.EncodeWith(nil, limit)
	return d
}

// rebuildFrom asks for the partition to be read again once the commit metadata has been full for rebuildDelay. Records are then
// sent in due order again, so the commit has fewer offsets to list.
func (r *predicted) rebuildFrom(offsets *offset.Tracker, boot time.Duration) func(*offset.Tracker) *offset.Set {
	if r.carrier.urgent() { // Nothing is carried during a rebuild.
		return nil
	}
	if offsets.Merging() {
		return r.endMerge(offsets, boot)
	}
	if r.fullSince == never || boot-r.fullSince < r.rebuildDelay {
		return nil
	}
	r.fullSince, r.rebuildDelay = never, min(2*r.rebuildDelay, maxReorderAfter)
	r.window = window{active: true, size: max(r.window.size/2, 1), changedAt: boot}
	r.log.Warn("the commit metadata has no room for more records that are sent out of due order: rebuilding", zap.Int("limit", r.committer.limit))
	// The last attempt to read the partition again never finished, and a new one would get stuck at the same offset. So first do an
	// extra read whose only purpose is to shrink the commit.
	if offsets.Restoring() {
		r.merge = merge{changedAt: boot}
		return (*offset.Tracker).ForMerging
	}
	return (*offset.Tracker).Smallest
}

// endMerge asks for the partition to be read again normally, once the extra read that shrinks the commit has finished or is stuck.
func (r *predicted) endMerge(offsets *offset.Tracker, boot time.Duration) func(*offset.Tracker) *offset.Set {
	if m := &r.merge; m.position != offsets.Next() || m.pending != offsets.Pending() {
		*m = merge{offsets.Next(), offsets.Pending(), boot}
	}
	merged := !offsets.Restoring() && offsets.Exceptions() == 0
	if !merged && boot-r.merge.changedAt < max(windowTimeout, r.rebuildDelay) {
		return nil
	}
	r.window.active, r.window.changedAt = true, boot
	return (*offset.Tracker).Smallest
}

const rulesChanged = "the source's settings have changed, so it is unknown which records above the committed offset were delivered: " +
	"nothing is sent; restore the previous settings, or start once with delivery: at-least-once to accept duplicates"

func (r *predicted) describe(st *PartitionStatus) {
	st.Progress, st.rulesChanged = "predicted", r.unsure
	if r.overflow {
		st.commitFull = commitOverflow
	} else if r.full() {
		st.commitFull = fmt.Sprintf("too many records are sent out of due order for commit metadata of %d characters, so they are sent more slowly: "+
			"if this lasts, use the progress topic, or raise commit.metadata_limit and the broker's offset.metadata.max.bytes", r.committer.limit)
	}
}
