package fetch

import (
	"slices"
	"sort"

	"delay-scheduler/internal/kafkaio"
)

const (
	// minGapBytes is the largest gap between wanted batches that is always read through. Skipping less costs the broker and
	// the scheduler more CPU time than it saves.
	minGapBytes = 16 << 10
	// maxRoundReads is how many reads of one partition are queued at once.
	maxRoundReads = 8 * refetchConnections
)

// wantedFrom returns the first consecutive wanted offsets [from, below) at or after an offset.
func wantedFrom(ranges []kafkaio.Range, offset int64) (from, below int64, ok bool) {
	first := sort.Search(len(ranges), func(i int) bool { return ranges[i].Below > offset })
	for _, r := range ranges[first:] {
		if r.Only == nil {
			return max(r.From, offset), r.Below, true
		}
		if i, _ := slices.BinarySearch(r.Only, offset); i < len(r.Only) {
			return r.Only[i], r.Only[i] + 1, true
		}
	}
	return 0, 0, false
}

// plannedRead is a fetch that should return the offsets in [from, below).
type plannedRead struct {
	from, below int64
	bytes       int32
}

// planRead returns the read that begins at the first wanted offset from the given one on. It ends before the first gap of
// over gapBytes, or at the size limit.
func (r *refetch) planRead(offset, gapBytes int64, limit int32) (_ plannedRead, ok bool) {
	from, below, ok := wantedFrom(r.ranges, offset)
	if !ok {
		return plannedRead{}, false
	}
	// Batch boundaries are unknown. Offsets that may be in one batch share a read, or that batch would be sent twice.
	furthest := (r.batchBytes + gapBytes) / r.recordBytes
	for r.spanBytes(below-from) < int64(limit) {
		next, end, more := wantedFrom(r.ranges, below)
		if !more || next-below >= furthest {
			break
		}
		below = end
	}
	bytes := r.spanBytes(below - from)
	if bytes > int64(limit) {
		whole := int64(limit) - int64(limit)%max(r.batchBytes, 1) // A partial batch is of no use.
		bytes = min(max(whole, r.batchBytes), int64(limit))
	}
	return plannedRead{from: from, below: below, bytes: int32(bytes)}, true
}

// spanBytes returns the size of the batches that hold n consecutive offsets, if the first offset is the last of its batch.
func (r *refetch) spanBytes(n int64) int64 {
	batch := max(r.batchBytes, minFetchBytes)
	further := ((n-1)*r.recordBytes + batch - 1) / batch
	return (1 + further) * batch
}

// planRound returns the next reads. Together they stay within the limit, and so take no more memory than one full read.
func (r *refetch) planRound(offset, gapBytes int64, limit int32) (reads []plannedRead) {
	if r.batchBytes == 0 { // One read has to find out the sizes first.
		return nil
	}
	for room := limit; len(reads) < maxRoundReads; {
		read, ok := r.planRead(offset, gapBytes, limit)
		if !ok || read.bytes > room {
			break
		}
		reads = append(reads, read)
		room -= read.bytes
		offset = read.below
	}
	return reads
}
