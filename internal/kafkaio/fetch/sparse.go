package fetch

import (
	"slices"
	"sync"
	"time"
)

const (
	// bytesPerMillisecond is the assumed speed of a response, that of a gigabit network. A gap is read through if that takes
	// less time than another request.
	bytesPerMillisecond = 128 << 10
	// initialBatchBytes is the assumed size of a batch before any was seen: the default batch.size of Java producers.
	initialBatchBytes = 16 << 10

	// A large response hides how fast a small one would be. So no gap is read through in the first firstProbes fetches from a
	// broker, nor in laterProbes of every probeEvery fetches after them.
	firstProbes = 6
	laterProbes = 2
	probeEvery  = 32
)

// sparse is the state of a stream that leaves out offsets. Each fetch begins at a wanted offset, and ends before the first gap
// that is not worth reading through.
type sparse struct {
	skipTo func(offset int64) int64
	end    int64 // all offsets from here on are wanted

	offsetBytes int64 // the average size of an offset in the last response, compressed
	batchBytes  int64 // the size of the largest recent batch
}

func newSparse(skipTo func(int64) int64, end int64) *sparse {
	return &sparse{skipTo: skipTo, end: end, offsetBytes: initialRecordBytes, batchBytes: initialBatchBytes}
}

// nextWanted returns the first wanted offset from the given one on.
func (k *sparse) nextWanted(offset int64) int64 {
	if offset >= k.end {
		return offset
	}
	return min(k.skipTo(offset), k.end)
}

// filter returns the decoder's filter. k may be nil.
func (k *sparse) filter() offsetFilter {
	if k == nil {
		return nil
	}
	return func(first, last int64) bool { return k.nextWanted(first) <= last }
}

// measure updates the size estimates from the batches of a response. k may be nil.
func (k *sparse) measure(records []byte) {
	if k == nil {
		return
	}
	bytes, offsets, largest := sizeOfBatches(records)
	if offsets > 0 {
		k.offsetBytes = bytes/offsets + 1
		k.batchBytes = max(largest, k.batchBytes-k.batchBytes/8)
	}
}

// sizeOfBatches adds up the whole batches of a response, and returns the size of the largest.
func sizeOfBatches(records []byte) (bytes, offsets, largest int64) {
	for {
		b, rest, _ := nextBatch(records) // Decoding reports the error.
		if b == nil {
			return bytes, offsets, largest
		}
		bytes += int64(len(b.raw))
		offsets += b.last - b.first + 1
		largest = max(largest, int64(len(b.raw)))
		records = rest
	}
}

// fetchSize returns how many bytes to fetch at an offset, so that only gaps of up to gapBytes are read through.
func (k *sparse) fetchSize(from, gapBytes int64, limit int32) int32 {
	// Only the first partition of a response gets a batch that exceeds its fetch size.
	size := max(k.batchBytes+k.batchBytes/4, minFetchBytes)
	longestGap := max(gapBytes, k.batchBytes) / k.offsetBytes
	for at := from; size < int64(limit); {
		next := k.nextWanted(at + 1)
		if next-at-1 > longestGap {
			return int32(size)
		}
		size += (next - at) * k.offsetBytes
		at = next
	}
	return limit
}

// requestBytes returns the size of the stream's next fetch.
func (s *stream) requestBytes() int32 {
	raised := s.bytes > s.fetcher.opts.PartitionBytes
	if s.sparse == nil || raised {
		return s.bytes
	}
	if s.validation.needed { // Only the first batch is used.
		return min(s.bytes, SingleFetchBytes)
	}
	return s.sparse.fetchSize(s.next, s.node.quick.latency.gapBytes(), s.bytes)
}

// skipUnwanted moves the stream to the next wanted offset, but not beyond the log's end.
func (s *stream) skipUnwanted() {
	if s.sparse == nil {
		return
	}
	s.next = max(s.next, min(s.sparse.nextWanted(s.next), s.end))
	if s.next >= s.sparse.end {
		s.sparse = nil
	}
}

// fetchLatency has the durations of a poller's latest fetches. The shortest one is the cost of a request.
type fetchLatency struct {
	mu      sync.Mutex // guards the fields below
	latest  [2 * probeEvery]time.Duration
	fetches int
}

// observe adds a fetch. resp is nil if it failed.
func (l *fetchLatency) observe(took time.Duration, resp *response) {
	if resp == nil {
		return
	}
	if resp.ThrottleTime > 0 { // Under a quota, bytes cost more time than requests.
		took = 0
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.latest[l.fetches%len(l.latest)] = took
	l.fetches++
}

// gapBytes returns the size of the largest gap that the next fetch should read through.
func (l *fetchLatency) gapBytes() int64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.fetches < firstProbes || l.fetches%probeEvery < laterProbes {
		return 0
	}
	shortest := slices.Min(l.latest[:min(l.fetches, len(l.latest))])
	return int64(shortest * bytesPerMillisecond / time.Millisecond)
}
