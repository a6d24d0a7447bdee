package fetch

import "runtime"

const (
	maxDecoders = 8
	// smallPart is the size up to which a partition's fetched data is decoded at once, without waiting for a free decoder.
	// New records therefore do not wait while other partitions decode their backlogs.
	smallPart = 16 << 10
)

// decoders is a semaphore that limits how many partitions are decoded at the same time. The limit leaves CPU for the goroutines
// that process the records, so that decoded records do not pile up. Do not block while holding the semaphore.
type decoders chan struct{}

func newDecoders() decoders { return make(decoders, min(runtime.GOMAXPROCS(0), maxDecoders)) }

// run calls decode, after waiting for a free slot if the data is large. decode must not block.
func (d decoders) run(part *partitionData, decode func()) {
	if len(part.records) > smallPart {
		d <- struct{}{}
		defer func() { <-d }()
	}
	decode()
}
