package scheduler

import (
	"slices"
	"sort"
)

const (
	// spansPerRetention sets how closely an ageSpan knows its records' timestamps, as a part of the retention.
	spansPerRetention = 128
	maxAgeSpans       = 4 * spansPerRetention
	latestTimestamp   = 1 << 60 // a producer can choose any timestamp, and sums must not overflow
)

// recordAges knows roughly when each record was written, which the index does not. It does not depend on the retention, so a
// changed one applies without reading the log again. It takes at most 32 KiB. Times are in ms.
type recordAges struct {
	spans []ageSpan // in offset order
	width int64     // how far the timestamps in a new span may lie after its oldest
}

// ageSpan summarizes the records from an offset up to the next span. Those that have ended are not subtracted.
type ageSpan struct {
	from           int64
	oldest, newest int64 // timestamps
	longest        int64 // no record is due later than this after its timestamp
	longestAt      int64 // the offset of a record with that delay; -1: unknown
	inFlight       int64 // the offset of a record that was in flight when autoCarry last looked; -1: none
}

// add notes a record that is pending or held. Offsets must ascend.
func (a *recordAges) add(offset, timestamp, delay int64) {
	timestamp = min(max(timestamp, 0), latestTimestamp)
	if n := len(a.spans); n == 0 || timestamp-a.spans[n-1].oldest > a.width {
		a.begin(offset, timestamp)
	}
	s := &a.spans[len(a.spans)-1]
	s.oldest = min(s.oldest, timestamp)
	s.newest = max(s.newest, timestamp)
	if delay > s.longest {
		s.longest = delay
		s.longestAt = offset
	}
}

func (a *recordAges) begin(offset, timestamp int64) {
	if len(a.spans) == maxAgeSpans {
		for len(a.spans) > maxAgeSpans/2 {
			a.widen()
		}
	}
	a.spans = append(a.spans, ageSpan{from: offset, oldest: timestamp, newest: timestamp, longestAt: -1, inFlight: -1})
}

// widen doubles the width, and merges the neighbours that then fit in one span.
func (a *recordAges) widen() {
	a.width = max(2*a.width, 1)
	merged := a.spans[:1]
	for _, next := range a.spans[1:] {
		s := &merged[len(merged)-1]
		if max(s.newest, next.newest)-min(s.oldest, next.oldest) > a.width {
			merged = append(merged, next)
			continue
		}
		s.oldest = min(s.oldest, next.oldest)
		s.newest = max(s.newest, next.newest)
		if next.longest > s.longest {
			s.longest = next.longest
			s.longestAt = next.longestAt
		}
	}
	a.spans = merged
}

// find returns the index of the span that has an offset, or -1.
func (a *recordAges) find(offset int64) int {
	return sort.Search(len(a.spans), func(i int) bool { return a.spans[i].from > offset }) - 1
}

// end returns the offset after span i. The last span ends at the reading position, next.
func (a *recordAges) end(i int, next int64) int64 {
	if i+1 < len(a.spans) {
		return a.spans[i+1].from
	}
	return next
}

// dropBelow forgets the spans that end at or before an offset.
func (a *recordAges) dropBelow(offset int64) {
	a.spans = slices.Delete(a.spans, 0, max(a.find(offset), 0))
}
