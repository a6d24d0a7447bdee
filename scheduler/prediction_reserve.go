package scheduler

import (
	"slices"

	"delay-scheduler/bucket"
	"delay-scheduler/internal/offset"
	"delay-scheduler/scheduler/internal/pendingstore"
)

// Under exactly-once, sending a record first makes a predicted commit longer. If the commit ever filled the metadata, nothing could
// be sent to shorten it. So transactions leave a reserve.

// lastReserve is the commit metadata, in characters, that only a transaction with all pending records may use. The watermark then
// passes all that was read, which frees the space again. Log order comes to such a transaction once the oldest record can be sent.
const lastReserve = 32

// leavesReserve reports whether a transaction's commit is small enough, or no worse than the previous one.
func (r *predicted) leavesReserve(store *pendingstore.Store, batch []bucket.Entry, metadata string) bool {
	switch previous := r.committer.previous().metadata; {
	case hasAllPending(batch, store.Offsets()):
		return true
	case r.usesLastReserve(store, metadata):
		return false
	case len(metadata) <= max(r.maxCommitSize(), len(previous)):
		return true
	default:
		return r.exceptions.active && listed(metadata) <= listed(previous)
	}
}

func hasAllPending(batch []bucket.Entry, offsets *offset.Tracker) bool {
	cancelled := func(e bucket.Entry) bool { return !offsets.IsPending(e.Offset) }
	return len(batch) == offsets.Pending() && !slices.ContainsFunc(batch, cancelled)
}

func (r *predicted) usesLastReserve(store *pendingstore.Store, metadata string) bool {
	if len(metadata) <= r.committer.limit-lastReserve {
		return false
	}
	without, fits := store.EncodeWith(nil, r.committer.limit)
	return fits && len(metadata) > len(without.Metadata)
}

// maxCommitSize returns how much commit metadata a transaction may use. The rest is a reserve for when the partition is read again:
// commits are then larger, because they describe the part already reread and the remainder separately.
func (r *predicted) maxCommitSize() int {
	if r.exceptions.active {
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
