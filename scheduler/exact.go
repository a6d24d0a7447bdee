package scheduler

import (
	"math"
	"sort"
	"time"

	"delay-scheduler/bucket"
	"delay-scheduler/offset"
	"delay-scheduler/scheduler/internal/pending"
)

// maxWaits is how often a transaction may wait for a write to the progress topic, when its offsets do not fit in the commit
// metadata. After that, half of its records are left for a later transaction.
const maxWaits = 3

// exact encodes a partition's commits when the progress topic is in use. These commits list the completed offsets, so records may
// be read and sent in any order. A list that does not fit in the commit is written to the progress topic first.
type exact struct {
	*commitParts

	writer   *progressWriter
	overflow bool        // the last commit was too large, and writing to the progress topic cannot shrink it
	waits    int         // how often the next commit has waited for a write to the progress topic
	written  *bucket.Key // the next transaction's last record whose offset went to the progress topic; nil: none
	// leaving is true while the partition is switching to commits that do not use the progress topic.
	leaving bool
}

func (r *exact) reset() {}

func (r *exact) observe(*offset.Tracker) {}

func (r *exact) readLimit(*offset.Tracker, time.Duration) int { return readChunk }

func (r *exact) maxRefetching() int { return math.MaxInt }

func (r *exact) maySend() bool { return true }

func (r *exact) mayCarry(*offset.Tracker) bool { return true }

func (r *exact) keepsCommit() bool { return false }

func (r *exact) full() bool { return false }

func (r *exact) maxInFlight() int { return inFlightCeiling }

func (r *exact) commitsEarly(crowded bool) bool { return crowded }

func (r *exact) encode(store *pending.Store, final bool, boot time.Duration) (d draft) {
	j, limit, now := store.Offsets().Journal(), r.committer.limit, r.clock.Now().UnixMilli()
	fits := noBatch
	if r.transactions != nil {
		if d, fits = r.seal(j, limit, now); fits == fitsLater {
			return draft{waits: true}
		}
	}
	if d.ok = fits >= fitsPart; !d.ok {
		d.Encoded, d.ok = j.Encode(limit, nil, now)
	}
	// The last commit before a rebalance or stop should use at most half of the metadata limit. The partition's next owner needs the
	// other half if it cannot use the progress topic.
	overHalf := final && len(d.Metadata) > limit/2 && len(d.records) == 0 && r.writer.err == nil && r.waits == 0
	needsSpace := !d.ok || fits == fitsNone || overHalf
	if r.overflow = (!d.ok || fits == fitsNone) && !j.Unwritten(); needsSpace && j.Unwritten() {
		if enc, ok := j.Checkpoint(limit, now); ok && !d.ok {
			return draft{Encoded: enc, ok: true, outdated: true}
		}
		r.waits++
		r.writer.writeNow(j, limit, now, boot)
		return draft{waits: true}
	}
	if r.waits = 0; d.ok {
		j.Committing()
	}
	return d
}

// seal prepares the next transaction's records and commit. If the records' offsets do not fit in the commit, it first writes those
// offsets to the progress topic.
func (r *exact) seal(j *offset.Journal, limit int, now int64) (d draft, fits fit) {
	encode := func(batch []bucket.Entry) (offset.Encoded, bool) { return j.Encode(limit, batchOffsets(batch), now) }
	d.Encoded, d.records, fits = r.transactions.sealOrWait(encode, func(batch []bucket.Entry) int {
		switch w := r.writer; {
		case r.written != nil: // Send only the part of the batch whose offsets are already in the progress topic.
			return sort.Search(len(batch), func(i int) bool { return r.written.Less(batch[i].Key()) })
		case w.err != nil, r.waits >= maxWaits:
			return len(batch) / 2
		case !w.running:
			r.written = new(batch[len(batch)-1].Key())
			w.start(j, j.WriteBatch(batchOffsets(batch), now))
		}
		r.waits++
		return -1
	})
	if fits != fitsLater {
		r.written = nil
	}
	return d, fits
}

func batchOffsets(batch []bucket.Entry) []int64 {
	offsets := make([]int64, len(batch))
	for i := range batch {
		offsets[i] = batch[i].Offset
	}
	return offsets
}

// rebuildFrom asks for a rebuild when the partition stops using the progress topic. Commits without that topic describe completed
// records by due time instead of by offset, so the records must be read again to learn their due times.
func (r *exact) rebuildFrom(offsets *offset.Tracker, _ time.Duration) func(*offset.Tracker) *offset.Set {
	if !r.leaving || offsets.Ordered() {
		return nil
	}
	r.log.Info("the progress topic is no longer to be used: reading the partition again")
	return func(t *offset.Tracker) *offset.Set { return t.ForPrediction(r.clock.Now().UnixMilli()) }
}

func (r *exact) describe(st *PartitionStatus) {
	if st.Progress = "exact"; r.overflow {
		st.commitFull = commitOverflow
	}
}
