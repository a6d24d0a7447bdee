package scheduler

import (
	"sort"
	"time"

	"delay-scheduler/bucket"
	"delay-scheduler/internal/offset"
	"delay-scheduler/scheduler/internal/pendingstore"
)

// maxWaits is how often a transaction may wait for a write to the progress topic, when its offsets do not fit in the commit
// metadata. After that, half of its records are left for a later transaction.
const maxWaits = 3

// exact encodes a partition's commits when the progress topic is in use. These commits list the completed offsets, so records may
// be read and sent in any order. A list that does not fit in the commit is written to the progress topic first.
type exact struct {
	*commitParts
	unrestricted

	writer   *progressWriter
	overflow bool        // the last commit was too large, and writing to the progress topic cannot shrink it
	waits    int         // how often the next commit has waited for a write to the progress topic
	written  *bucket.Key // the next transaction's last record whose offset went to the progress topic; nil: none
}

func (r *exact) keepsCommit() bool { return false }

func (r *exact) encode(store *pendingstore.Store, final bool, boot time.Duration) draft {
	j := store.Offsets().Journal()
	limit := r.committer.limit
	now := r.clock.Now().UnixMilli()
	d, fits := r.seal(j, limit, now)
	if fits == fitsLater {
		return draft{state: draftWaits}
	}
	if d.state == noDraft {
		d = draftIf(j.Encode(limit, nil, now))
	}

	tooLarge := d.state == noDraft || fits == fitsNone
	r.overflow = tooLarge && !j.Unwritten()
	needsSpace := tooLarge || final && r.shouldShrink(d)
	if needsSpace && j.Unwritten() {
		return r.makeSpace(j, d, now, boot)
	}
	r.waits = 0
	if d.state == draftReady {
		j.Committing()
	}
	return d
}

// shouldShrink reports whether the last commit before a rebalance or stop should wait for one write to the progress topic. It should
// use at most half of the metadata limit, because the next owner needs the other half if it cannot use that topic.
func (r *exact) shouldShrink(d draft) bool {
	overHalf := len(d.Metadata) > r.committer.limit/2
	mayWait := len(d.records) == 0 && r.waits == 0
	return overHalf && mayWait && r.writer.err == nil
}

// makeSpace moves completed offsets to the progress topic. If d did not fit at all, it first commits what that topic has already.
func (r *exact) makeSpace(j *offset.Journal, d draft, now int64, boot time.Duration) draft {
	enc, fits := j.Checkpoint(r.committer.limit, now)
	if fits && d.state == noDraft {
		return draft{state: draftOutdated, Encoded: enc}
	}
	r.waits++
	r.writer.writeNow(j, r.committer.limit, now, boot)
	return draft{state: draftWaits}
}

// seal prepares the next transaction's records and commit. If the records' offsets do not fit in the commit, it first writes those
// offsets to the progress topic.
func (r *exact) seal(j *offset.Journal, limit int, now int64) (draft, fit) {
	if r.transactions == nil {
		return draft{}, noBatch
	}
	encode := func(batch []bucket.Entry) (offset.Encoded, bool) { return j.Encode(limit, batchOffsets(batch), now) }
	shorten := func(batch []bucket.Entry) int { return r.shorten(j, batch, now) }
	d, fits := r.transactions.sealOrWait(encode, shorten)
	if fits != fitsLater {
		r.written = nil
	}
	return d, fits
}

// shorten returns how many records to send of a batch that does not fit in the commit, or waitForWrite.
func (r *exact) shorten(j *offset.Journal, batch []bucket.Entry, now int64) int {
	switch {
	case r.written != nil: // Send only the part of the batch whose offsets are already in the progress topic.
		return sort.Search(len(batch), func(i int) bool { return r.written.Less(batch[i].Key()) })
	case r.writer.err != nil, r.waits >= maxWaits:
		return len(batch) / 2
	case !r.writer.busy():
		r.written = new(batch[len(batch)-1].Key())
		r.writer.start(j, j.WriteBatch(batchOffsets(batch), now))
	}
	r.waits++
	return waitForWrite
}

func batchOffsets(batch []bucket.Entry) []int64 {
	offsets := make([]int64, len(batch))
	for i := range batch {
		offsets[i] = batch[i].Offset
	}
	return offsets
}

func (r *exact) describe(st *PartitionStatus) {
	st.Progress = "exact"
	if r.overflow {
		st.commitFull = commitOverflow
	}
}
