package spec

import (
	"errors"
	"fmt"
	"slices"
	"sort"
)

// maxRefusedRanges is how many ranges Refusals keeps, so that they fit in the commit metadata.
const maxRefusedRanges = 64

var errRefusedBefore = errors.New("the partition was at schedules.max_count or schedules.max_bytes: raise it, or delete some schedules and write this one again")

// Refusals lists the records of a partition that were over a limit. Compaction can leave such a record ahead of all records
// of a running schedule. Without this list, it would take that schedule's place when the log is read again.
type Refusals struct {
	// MaxCount and MaxBytes are the limits under which the records were refused.
	MaxCount int   `json:"max_count"`
	MaxBytes int64 `json:"max_bytes"`
	// Ranges has the first and last offset of the latest sequences of refused records, in ascending order.
	Ranges [][2]int64 `json:"ranges"`
}

// IsZero reports whether no record is listed. The commit then omits r.
func (r Refusals) IsZero() bool { return len(r.Ranges) == 0 }

// Contains reports whether the record at offset is listed.
func (r Refusals) Contains(offset int64) bool {
	i := r.search(offset)
	return i < len(r.Ranges) && r.Ranges[i][0] <= offset
}

// search returns the index of the first range that ends at or after offset.
func (r Refusals) search(offset int64) int {
	return sort.Search(len(r.Ranges), func(i int) bool { return r.Ranges[i][1] >= offset })
}

// Quota applies schedules.max_count and schedules.max_bytes to the schedules of one partition. Process the records
// in log order. For each, first call Release if the schedule's previous record was admitted, and then Admit if the
// new one is valid.
type Quota struct {
	refusals     Refusals
	count, bytes int64
	admitted     int64 // the offset of the last admitted record
}

// NewQuota returns a Quota that refuses the records in earlier again, unless the limits have changed.
func NewQuota(maxCount int, maxBytes int64, earlier Refusals) Quota {
	q := Quota{refusals: Refusals{MaxCount: maxCount, MaxBytes: maxBytes}, admitted: -1}
	if earlier.MaxCount == maxCount && earlier.MaxBytes == maxBytes {
		q.refusals.Ranges = earlier.Ranges
	}
	return q
}

// Refusals returns the refused records. Later calls of q's methods do not change the result.
func (q *Quota) Refusals() Refusals { return q.refusals }

// Admit counts the schedule at offset, of the given Definition.Size, against the limits. If it would exceed one, Admit returns
// an error instead.
func (q *Quota) Admit(offset int64, size int) (err error) {
	switch r := q.refusals; {
	case q.count >= int64(r.MaxCount):
		err = fmt.Errorf("the partition already has schedules.max_count (%d) schedules: raise it, or delete some and write this one again", r.MaxCount)
	case q.bytes+int64(size) > r.MaxBytes:
		err = fmt.Errorf("the partition's schedules would exceed schedules.max_bytes (%d): raise it, or delete some and write this one again", r.MaxBytes)
	case r.Contains(offset):
		err = errRefusedBefore
	default:
		q.count++
		q.bytes += int64(size)
		q.admitted = offset
		return nil
	}
	q.refuse(offset)
	return err
}

func (q *Quota) refuse(offset int64) {
	if q.refusals.Contains(offset) {
		return
	}
	ranges := slices.Clone(q.refusals.Ranges)
	if i := q.refusals.search(offset); i > 0 && ranges[i-1][1] > q.admitted {
		ranges[i-1][1] = offset
	} else {
		ranges = slices.Insert(ranges, i, [2]int64{offset, offset})
	}
	q.refusals.Ranges = ranges[max(len(ranges)-maxRefusedRanges, 0):]
}

// PercentUsed returns how much of schedules.max_count and schedules.max_bytes is used.
func (q *Quota) PercentUsed() (count, bytes int) {
	return int(100 * q.count / int64(q.refusals.MaxCount)), int(100 * q.bytes / q.refusals.MaxBytes)
}

// Release undoes Admit.
func (q *Quota) Release(size int) {
	q.count--
	q.bytes -= int64(size)
}

// keep undoes Release, for a schedule whose change was refused.
func (q *Quota) keep(size int) {
	q.count++
	q.bytes += int64(size)
}

// Truncate forgets the refusals from the offset end on, because new records reuse the offsets of a truncated log.
func (q *Quota) Truncate(end int64) {
	ranges := q.refusals.Ranges
	i := q.refusals.search(end)
	q.refusals.Ranges = ranges[:i:i]
	if i < len(ranges) && ranges[i][0] < end {
		q.refusals.Ranges = append(q.refusals.Ranges, [2]int64{ranges[i][0], end - 1})
	}
}
