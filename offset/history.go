package offset

const (
	samplesKept  = 256
	samplesEvery = 512
)

// dueSample records a moment in due order: the latest record that had fallen due, and how many had fallen due in total.
type dueSample struct {
	lastDue Key
	total   int64
}

// dueHistory keeps samples of how far sending had got in due order, for about the last hundred thousand due records. If a commit
// is too large, it counts records as done only up to one of these samples. The sample's record count then gives an upper bound on
// the completed records that the commit leaves out.
type dueHistory struct {
	every int64 // records between two samples
	since int64 // records since the last sample
	total int64
	ring  []dueSample
	next  int // the index of the oldest sample, once the ring is full
}

func (h *dueHistory) add(lastDue Key) {
	h.total++
	if h.since++; h.since < h.every {
		return
	}
	h.since = 0
	at := dueSample{lastDue, h.total}
	if len(h.ring) < samplesKept {
		h.ring = append(h.ring, at)
		return
	}
	h.ring[h.next] = at
	h.next = (h.next + 1) % samplesKept
}

func (h *dueHistory) len() int { return len(h.ring) }

func (h *dueHistory) at(i int) dueSample { return h.ring[(h.next+i)%len(h.ring)] }
