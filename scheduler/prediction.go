package scheduler

import (
	"fmt"
	"time"

	"delay-scheduler/bucket"
	"delay-scheduler/internal/offset"
	"delay-scheduler/scheduler/internal/pendingstore"
)

// inFlightFloor is the least to which the limit on one target's records in flight adapts.
const inFlightFloor = 64

// predicted encodes a partition's commits when the progress topic is not in use. Such a commit says that all records due up to some
// time are done, and lists the offsets of the exceptions to that rule. Under at-least-once, completed records that do not fit are
// left out, and a restart sends them again.
//
// Under exactly-once everything must fit, so exceptions must be few. They arise when a record is read after later-due records were
// sent. So a newly assigned partition reads everything before it sends. If exceptions still fill the metadata, the partition is
// read again, with a limit on pending exceptions; see prediction_reorder.go. Times are on the boot clock.
type predicted struct {
	*commitParts

	inFlight int  // current limit of a lane's records in flight
	overflow bool // the progress did not fit in the last commit

	// The remaining fields are used only under exactly-once.
	stage        readStage
	rulesChanged bool // the source's settings changed, so it is unknown which records were sent
	wasReset     bool // the pending store was reset, so it no longer knows which records may have been sent

	// fullSince is when the commit metadata became too full for any further transaction, or the constant never. If it stays
	// full for rebuildDelay, the partition is read again.
	fullSince, rebuildDelay time.Duration
	exceptions              exceptionLimit
	merge                   mergeWatch
	sealed                  sealedCommit
}

// sealedCommit is the last commit that was encoded, with the arguments for offset.Tracker.Committed.
type sealedCommit struct {
	metadata    string
	completions int64
}

// readStage is how far the partition has been read. Reading leads to caughtUp, and a reset from there back to catchingUp.
type readStage uint8

const (
	verifyingCommit readStage = iota // the commit found at assignment has not been checked against the records yet
	catchingUp                       // that commit is usable, or overdue records were held
	caughtUp                         // records may be sent
)

func newPredicted(parts *commitParts) *predicted {
	return &predicted{
		commitParts:  parts,
		inFlight:     parts.scale.Of(inFlightCeiling),
		fullSince:    never,
		rebuildDelay: reorderAfter,
		exceptions:   exceptionLimit{size: parts.committer.limit / charactersPerException},
	}
}

func (r *predicted) reset() {
	r.stage = min(r.stage, catchingUp)
	r.fullSince = never
	r.wasReset = true
	r.sealed = sealedCommit{}
}

func (r *predicted) observe(offsets *offset.Tracker) {
	if r.transactions == nil {
		return
	}
	if !r.committer.inFlight && r.committer.previous().metadata == r.sealed.metadata {
		offsets.Committed(r.sealed.metadata, r.sealed.completions)
	}
	if offsets.Unsure() && !r.rulesChanged {
		r.rulesChanged = true
		r.log.Error(rulesChanged)
	}
	if r.hasReadAllItCan(offsets) {
		if r.stage == verifyingCommit {
			r.committer.markDirty()
		}
		r.stage = caughtUp
	}
	restricted := r.exceptions.active || r.exceptions.logOrder
	if restricted && r.isBackInOrder(offsets) {
		r.exceptions = exceptionLimit{size: r.exceptions.size}
	}
}

func (r *predicted) hasReadAllItCan(offsets *offset.Tracker) bool {
	in := r.intake
	if in.rebuild.done || in.reader.halted() {
		return true
	}
	failedMidway := in.reader.err != nil && in.seen == seenRecord
	return failedMidway && !offsets.Restoring()
}

func (r *predicted) maySend() bool {
	if r.transactions == nil {
		return true
	}
	return r.stage == caughtUp && !r.rulesChanged
}

func (r *predicted) mayCarry(offsets *offset.Tracker) bool {
	return !r.keepsCommit() || r.amendsCommit(offsets)
}

// keepsCommit reports whether the group's commit must not be overwritten. That happens only under exactly-once, in two cases:
//   - The source's settings have changed. The operator needs the old commit to revert the change.
//   - The commit found at assignment has not been checked yet. Overwriting it could hide damage.
func (r *predicted) keepsCommit() bool {
	if r.transactions == nil {
		return false
	}
	unchecked := r.stage == verifyingCommit && r.claim.Committed >= 0
	return r.rulesChanged || unchecked
}

// amendsCommit reports whether the old commit may still be updated, although a change of the source's settings has stopped all
// sending. Such an update records only which copies of pending records (from carry or a reschedule) were accepted.
func (r *predicted) amendsCommit(offsets *offset.Tracker) bool {
	if !r.rulesChanged || r.stage == verifyingCommit {
		return false
	}
	return !r.wasReset && offsets.SureOfVerdicts()
}

func (r *predicted) maxInFlight() int { return r.inFlight }

// adaptInFlight adjusts the in-flight limit to the size of the last commit. A commit lists records in flight one by
// one, so a burst with slow acknowledgements would outgrow the metadata.
func (r *predicted) adaptInFlight(enc offset.Encoded, limit int) {
	switch size := len(enc.Metadata); {
	case enc.Dropped > 0 || size > limit*3/4:
		r.inFlight = max(r.inFlight/2, r.scale.Of(inFlightFloor))
	case size < limit/2:
		r.inFlight = min(r.inFlight*2, r.scale.Of(inFlightCeiling))
	}
}

func (r *predicted) encode(store *pendingstore.Store, final bool, boot time.Duration) (d draft) {
	offsets := store.Offsets()
	offsets.AllowSkips(r.intake.reader.reached.Epoch.Known())
	offsets.ListAll(final) // The final commit lists every completion, in case the next owner has other settings.
	switch {
	case r.keepsCommit():
		r.transactions.discard()
		d = r.amend(offsets)
	case r.transactions != nil:
		d = r.seal(store, boot)
		r.sealed = sealedCommit{d.Metadata, offsets.OwnCompletions() + int64(len(d.records))}
	default:
		enc := offsets.Encode(r.committer.limit)
		d = draftIf(enc, enc.Metadata != "" || !offsets.HasCopies())
	}
	r.overflow = d.state == noDraft && !r.keepsCommit()
	if d.state == draftReady {
		r.adaptInFlight(d.Encoded, r.committer.limit)
	}
	return d
}

func (r *predicted) amend(offsets *offset.Tracker) draft {
	if !r.amendsCommit(offsets) || offsets.Judged() == 0 {
		return draft{}
	}
	previous := r.committer.previous()
	return draftIf(offsets.EncodeVerdicts(offset.Encoded{Offset: previous.offset, Metadata: previous.metadata}, r.committer.limit))
}

func (r *predicted) seal(store *pendingstore.Store, boot time.Duration) draft {
	limit := r.committer.limit
	d, fits := r.transactions.seal(func(batch []bucket.Entry) (offset.Encoded, bool) {
		enc, ok := store.EncodeWith(batch, limit)
		return enc, ok && r.leavesReserve(store, batch, enc.Metadata)
	})
	switch {
	case d.state == draftReady:
		r.fullSince = never
		r.rebuildDelay = reorderAfter
		r.exceptions.size = min(r.exceptions.size+1, limit/charactersPerException)
		return d
	case fits == fitsNone:
		r.fullSince = min(r.fullSince, boot)
	case store.Offsets().Open() == 0:
		r.fullSince = never
	}
	return draftIf(store.EncodeWith(nil, limit))
}

const rulesChanged = "the source's settings have changed, so it is unknown which records above the committed offset were delivered: " +
	"nothing is sent; restore the previous settings, or start once with delivery: at-least-once to accept duplicates"

func (r *predicted) describe(st *PartitionStatus) {
	st.Progress = "predicted"
	st.rulesChanged = r.rulesChanged
	if r.overflow {
		st.commitFull = commitOverflow
	} else if r.full() {
		st.commitFull = fmt.Sprintf("too many records are sent out of due order for commit metadata of %d characters, so they are sent more slowly: "+
			"if this lasts, use the progress topic, or raise commit.metadata_limit and the broker's offset.metadata.max.bytes", r.committer.limit)
	}
}
