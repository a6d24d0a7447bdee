package forward

import (
	"math/bits"
	"sync"

	"delay-scheduler/delay"
)

// spareRecords[i] holds empty slices with room for at least 1<<i records. The sizes are kept apart, so that a small
// transaction does not keep a large slice alive.
var spareRecords [bits.UintSize]sync.Pool

// Recycle lets a later transaction reuse a slice that Port.Seal returned. Calling it is optional. The caller must not
// use the slice afterwards.
func Recycle(records []delay.Outgoing) {
	if cap(records) == 0 {
		return
	}
	clear(records)
	records = records[:0]
	spareRecords[bits.Len(uint(cap(records)))-1].Put(&records)
}

// growRecords moves records to a slice with room for n records in all, and recycles the old slice. n must be positive.
func growRecords(records []delay.Outgoing, n int) []delay.Outgoing {
	defer Recycle(records)
	size := bits.Len(uint(n - 1))
	if spare, ok := spareRecords[size].Get().(*[]delay.Outgoing); ok {
		return append(*spare, records...)
	}
	return append(make([]delay.Outgoing, 0, 1<<size), records...)
}
