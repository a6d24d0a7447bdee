package offset

const (
	samplesKept  = 256
	samplesEvery = 512
)

// dueSample is one sample of sending progress: the key of the latest record that had fallen due, and how many had in total.
type dueSample struct {
	lastDue Key
	total   int64
}

// dueHistory keeps samples of sending progress, in due order, for about the last hundred thousand due records. A commit that
// would be too large falls back to an earlier sample, and counts only the records up to that sample as done. The number of
// records that fell due after the sample is an upper bound on the completed records that such a commit leaves out.
type dueHistory struct {
	every int64 // how many records fall due between two samples
	since int64 // how many records have fallen due since the last sample
	total int64
	ring  []dueSample
	next  int // the index of the oldest sample, once the ring is full
}

func (h *dueHistory) add(lastDue Key) {
	h.total++
	h.since++
	if h.since < h.every {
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
