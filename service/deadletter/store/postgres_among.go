package store

import (
	"context"
	"fmt"
	"maps"
	"slices"
)

// matchRange is a range of offsets in one partition. Each of them has a byte in a blob, which is 1 if it matches.
type matchRange struct {
	log, first, last int64
	start            int64 // the index of the byte for first
}

// maxMatchGap is the largest distance between two matches in one matchRange. It keeps the SQL for a million offsets below 40 KiB.
const maxMatchGap = 4096

// among implements engine. Each row looks itself up in a blob. A join with the offsets could take quadratic time, because the
// planner's statistics lack a new error group and make it expect one row.
func (p *postgres) among(_ context.Context, _ *txn, offsets map[int64][]int64) (c condition, byKey bool, err error) {
	var ranges []matchRange
	var blob []byte
	for _, log := range slices.Sorted(maps.Keys(offsets)) {
		for n, off := range offsets[log] {
			if n == 0 || off-ranges[len(ranges)-1].last > maxMatchGap {
				ranges = append(ranges, matchRange{log: log, first: off, start: int64(len(blob))})
			}
			r := &ranges[len(ranges)-1]
			r.last = off
			index := r.start + off - r.first
			blob = append(blob, make([]byte, index+1-int64(len(blob)))...)
			blob[index] = 1
		}
	}
	isSet := "get_byte(?, cast(" + string(appendIndex(nil, ranges)) + " as integer)) = 1"
	return func(q *query) { q.add(isSet, blob) }, false, nil
}

// appendIndex appends an SQL expression for the index of incident i's byte, which is null outside the ranges. It is a
// binary search.
func appendIndex(text []byte, ranges []matchRange) []byte {
	half := len(ranges) / 2
	r := ranges[half]
	if half == 0 {
		return fmt.Appendf(text, "case when i.log = %d and i.off between %d and %d then i.off - %[2]d + %[4]d end", r.log, r.first, r.last, r.start)
	}
	text = fmt.Appendf(text, "case when (i.log, i.off) < (%d, %d) then ", r.log, r.first)
	text = appendIndex(text, ranges[:half])
	text = append(text, " else "...)
	text = appendIndex(text, ranges[half:])
	return append(text, " end"...)
}
