package diskcache

import (
	"slices"
	"sort"

	"delay-scheduler/bucket"
)

const pageEntryBytes = 24

// page is the index entry of one page of the file. Consecutive entries with the same first key form a block.
type page struct {
	first  bucket.Key // of the block's first record
	number int32      // the position in the file, or noPage
	live   int32      // the block's pending records; set in its first page
}

const noPage = -1

// run is the index of a section's records on disk, in due order. The zero value has none.
type run struct {
	id    uint64
	pages []page
	freed int        // entries whose page was freed
	end   bucket.Key // the records from here on were evicted
}

// find returns the pages of the block whose range of keys includes k, or nil.
func (r *run) find(k bucket.Key) []page {
	n := sort.Search(len(r.pages), func(i int) bool { return k.Less(r.pages[i].first) })
	if n == 0 || !k.Less(r.end) {
		return nil
	}
	if r.pages[n-1].number == noPage {
		return nil
	}
	return lastBlock(r.pages[:n])
}

func lastBlock(pages []page) []page {
	i := len(pages) - 1
	for i > 0 && pages[i-1].first == pages[i].first {
		i--
	}
	return pages[i:]
}

// cutLast removes the block that is due last, and returns its pages.
func (r *run) cutLast() []page {
	block := lastBlock(r.pages)
	r.pages = r.pages[:len(r.pages)-len(block)]
	r.end = block[0].first
	if block[0].number == noPage {
		r.freed -= len(block)
	}
	return block
}

// partial reports whether the run was written, and some of its records were evicted.
func (r *run) partial() bool { return r.id != 0 && r.end != bucket.Endless }

// compact frees the memory of unused entries once they are the majority.
func (r *run) compact() {
	if 2*(len(r.pages)-r.freed) >= cap(r.pages) {
		return
	}
	used := slices.DeleteFunc(r.pages, func(p page) bool { return p.number == noPage })
	r.pages = append([]page(nil), used...)
	r.freed = 0
}

// nonce is unique to a segment, because a run spans fewer than 2^32 offsets. So stale or misplaced pages fail authentication.
func nonce(runID uint64, first bucket.Key) []byte {
	b := byteOrder.AppendUint64(make([]byte, 0, 12), runID)
	return byteOrder.AppendUint32(b, uint32(first.Offset))
}
