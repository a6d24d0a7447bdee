package pending

import (
	"context"
	"slices"

	"delay-scheduler/delay"
	"delay-scheduler/internal/base/clone"
)

const (
	// loadBytes limits the total memory of the records that load returns. A single larger record is still loaded.
	loadBytes = 4 << 20
	// recordOverhead and headerOverhead estimate the memory of a loaded record and of a header, in bytes, without their data.
	recordOverhead, headerOverhead = 200, 48
)

// load fetches as many records from the start of entries as fit in loadBytes, and returns their number.
// The map lacks the records that Kafka has deleted. The entries may be in any order.
func (p *Partition) load(ctx context.Context, log Log, entries []entry) (records map[int64]*delay.Record, n int, err error) {
	records = map[int64]*delay.Record{}
	n = len(entries)
	index := make(map[int64]int, n)
	for i, e := range entries {
		index[e.offset] = i
	}
	size := 0
	err = p.fetch(ctx, log, slices.Sorted(slices.Values(offsetsOf(entries))), func(rec *delay.Record) bool {
		if index[rec.Offset] < n {
			records[rec.Offset] = new(clone.Record(rec))
			size += memoryOf(rec)
		}
		for size > loadBytes && n > 1 {
			n--
			if last, loaded := records[entries[n].offset]; loaded {
				size -= memoryOf(last)
				delete(records, last.Offset)
			}
		}
		return len(records) < n
	})
	return records, n, err
}

func memoryOf(rec *delay.Record) int {
	overhead := recordOverhead + headerOverhead*len(rec.Headers)
	return overhead + len(rec.Key) + len(rec.Value) + delay.HeaderBytes(rec.Headers)
}
