package bucket

import (
	"cmp"
	"slices"
)

func (t *nearTier) evict(need, beyond int64, far *farTier) (freed int64, n int) {
	bound, ms := split(beyond)
	for freed < need && len(t.numbers) > 0 {
		number := t.numbers.max()
		s := t.seconds[number]
		if s.low == draining || number < bound {
			break
		}
		from := place{offset: minOffset}
		if number == bound {
			from.ms = ms + 1
		}
		if number == bound || s.len() >= cutFrom {
			var ok bool
			if from, ok = s.cut(need-freed, from); !ok {
				break
			}
		}
		bytes, count := t.evictSecond(number, s, from, far)
		freed += bytes
		n += count
	}
	return freed, n
}

const (
	minOffset = -1 << 63
	// If fewer than cutFrom records are due in the same second, eviction drops all of their payloads together. With more records,
	// it may drop only some.
	cutFrom = 64
	// minCutDivisor sets the smallest eviction: 1/32 of the bytes due in one second. Evicting scans all records of that second,
	// which is not worth the time for less.
	minCutDivisor = 32
)

// cut chooses which records of the second s lose their payloads in order to free need bytes: the returned record and all later
// ones. Records before the position least keep their payloads. ok is false if no record is left to choose.
func (s *second) cut(need int64, least place) (from place, ok bool) {
	var costs [msPerSecond]int64
	var total int64
	s.each(func(e entry, size int) {
		if e.ms >= least.ms {
			cost := Cost(size)
			costs[e.ms] += cost
			total += cost
		}
	})
	if total == 0 {
		return least, false
	}
	if s.len() < cutFrom || need >= total {
		return least, true
	}
	need = max(need, total/minCutDivisor)
	ms := msPerSecond - 1
	for ; ms > int(least.ms) && costs[ms] < need; ms-- {
		need -= costs[ms]
	}
	if costs[ms] <= 2*need {
		return place{offset: minOffset, ms: uint16(ms)}, true
	}
	return s.cutInstant(need, uint16(ms)), true
}

// cutInstant chooses which of the records due in millisecond ms lose their payloads in order to free need bytes:
// those from the returned offset on.
func (s *second) cutInstant(need int64, ms uint16) place {
	type sized struct{ offset, cost int64 }
	var all []sized
	s.each(func(e entry, size int) {
		if e.ms == ms {
			all = append(all, sized{e.offset, Cost(size)})
		}
	})
	byOffset := func(a, b sized) int { return cmp.Compare(a.offset, b.offset) }
	if !slices.IsSortedFunc(all, byOffset) {
		slices.SortFunc(all, byOffset)
	}
	i := len(all) - 1
	for ; i > 0 && all[i].cost < need; i-- {
		need -= all[i].cost
	}
	return place{offset: all[i].offset, ms: ms}
}

// each calls visit with every record in s and the size of its message. No record may have been removed from s yet.
func (s *second) each(visit func(e entry, size int)) {
	visit(s.firstEntry(), len(s.first))
	for i := range s.blocks {
		b := &s.blocks[i]
		for j, e := range b.entries {
			visit(e, len(b.slots[j]))
		}
	}
}

// evictSecond drops the payloads of the records in s that sort at or after from, and moves those records to the far tier. s must
// be the latest second of the near tier. The remaining records may be moved within s.
func (t *nearTier) evictSecond(number int64, s *second, from place, far *farTier) (freed int64, n int) {
	start := number * msPerSecond
	after := t.start()
	var kept *second
	all := s.len()
	for pos := range all {
		e, m := s.get(pos)
		if (place{offset: e.offset, ms: e.ms}).before(from) {
			rest := Entry{Offset: e.offset, Lane: e.lane, Message: m}
			if kept == nil {
				kept = newSecond(e.ms, &rest)
			} else {
				kept.add(e.ms, &rest)
			}
		} else {
			freed += Cost(len(m))
			n++
			far.add(record{due: start + int64(e.ms), offset: e.offset, lane: e.lane}, after)
		}
		if pos > 0 && pos%blockSize == 0 {
			t.size -= s.blocks[pos/blockSize-1].bytes()
			s.blocks[pos/blockSize-1] = block{}
		}
	}
	t.n -= n
	if kept == nil {
		t.forget(number)
		t.numbers.popMax()
		return freed, n
	}
	t.size += kept.bytes() - s.bytes()
	t.seconds[number] = kept
	t.last = nil
	return freed, n
}
