package diskcache

import (
	"slices"
	"sync"

	"delay-scheduler/bucket"
	"delay-scheduler/delay"
)

// A decoded record takes a few hundred bytes beside its payload, so small ones are limited by their number.
const batchRecords = 128

// batch has the records of one read. Its memory is reused, because the garbage collector has little room during a backlog.
type batch struct {
	stored  []byte
	n       int // records in stored
	records []delay.Record
	headers []delay.Header
}

var batches = sync.Pool{New: func() any { return new(batch) }}

// full reports whether to read no further block, which bounds what a lookup holds in memory.
func (b *batch) full(pageBytes int) bool { return len(b.stored) >= pageBytes/2 || b.n >= batchRecords }

// addWanted copies the wanted records of a segment.
func (b *batch) addWanted(segment []byte, wanted []bucket.Wanted) {
	for len(segment) > 0 {
		stored := firstRecord(segment)
		segment = segment[len(stored):]
		if _, found := search(wanted, offsetOf(stored)); found {
			b.stored = append(b.stored, stored...)
			b.n++
		}
	}
}

// decode returns the records, which are valid until release.
func (b *batch) decode() []delay.Record {
	b.records = slices.Grow(b.records, b.n)
	for rest := b.stored; len(rest) > 0; {
		stored := firstRecord(rest)
		rest = rest[len(stored):]
		var rec delay.Record
		rec, b.headers = decodeRecord(stored, b.headers)
		b.records = append(b.records, rec)
	}
	return b.records
}

func (b *batch) release() {
	clear(b.records)
	clear(b.headers)
	*b = batch{stored: b.stored[:0], records: b.records[:0], headers: b.headers[:0]}
	batches.Put(b)
}
