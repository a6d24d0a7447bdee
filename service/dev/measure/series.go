package measure

// Second is the lateness of the records that were due in one time slot. A slot is one second, or several in a long benchmark.
type Second struct {
	At      int   `json:"at_s"` // the slot's start, in seconds after the first due time
	Records int   `json:"records"`
	P50     int64 `json:"p50_late_ms"`
	P99     int64 `json:"p99_late_ms"`
	Max     int64 `json:"max_late_ms"`
}

// maxSlots bounds the number of time slots in a series. Beyond it, neighbouring slots are merged in pairs.
const maxSlots = 1200

// series has a lateness histogram for each slot of due time. Slots are one second wide at first, and widen in a long run.
type series struct {
	base  int64 // the start of the first slot, in epoch seconds
	width int64 // the length of a slot, in seconds
	slots []*Histogram
}

func newSeries(base int64) *series { return &series{base: base, width: 1} }

func (s *series) add(dueSecond, late int64) {
	i := max(dueSecond-s.base, 0) / s.width
	for ; i >= maxSlots; i /= 2 {
		s.halve()
	}
	for int64(len(s.slots)) <= i {
		s.slots = append(s.slots, nil)
	}
	if s.slots[i] == nil {
		s.slots[i] = &Histogram{}
	}
	s.slots[i].Add(late)
}

func (s *series) halve() {
	s.width *= 2
	half := make([]*Histogram, (len(s.slots)+1)/2)
	for i, h := range s.slots {
		switch {
		case h == nil:
		case half[i/2] == nil:
			half[i/2] = h
		default:
			half[i/2].merge(h)
		}
	}
	s.slots = half
}

// seconds returns the lateness percentiles of each non-empty time slot. Times are counted from the first such slot.
func (s *series) seconds() (out []Second) {
	first := -1
	for i, h := range s.slots {
		if h == nil {
			continue
		}
		if first < 0 {
			first = i
		}
		out = append(out, Second{
			At: (i - first) * int(s.width), Records: h.Count(),
			P50: h.Percentile(50), P99: h.Percentile(99), Max: h.Max(),
		})
	}
	return out
}
