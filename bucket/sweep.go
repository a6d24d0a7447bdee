package bucket

import "slices"

// sweep removes the records for which drop returns true, and returns the sum of their Cost. It skips the records due in any
// second that pop has begun to deliver.
func (t *nearTier) sweep(drop func(Entry) bool) (freed int64) {
	numbers := t.numbers
	t.numbers = nil
	for _, number := range numbers {
		if s := t.seconds[number]; s.low != draining {
			freed += t.sweepSecond(number, s, drop)
		}
		if t.seconds[number] != nil {
			t.numbers.push(number)
		}
	}
	return freed
}

func (t *nearTier) sweepSecond(number int64, s *second, drop func(Entry) bool) (freed int64) {
	var kept *second
	for pos := range s.len() {
		at, m := s.get(pos)
		switch e := (Entry{Due: number*msPerSecond + int64(at.ms), Offset: at.offset, Lane: at.lane, Message: m}); {
		case drop(e):
			freed += Cost(len(m))
			t.n--
		case kept == nil:
			kept = newSecond(at.ms, &e)
		default:
			kept.add(at.ms, &e)
		}
	}
	if kept == nil {
		t.forget(number)
	} else {
		t.size += kept.bytes() - s.bytes()
		t.seconds[number] = kept
		t.last = nil
	}
	return freed
}

// sweep removes the records for which drop returns true, by encoding all other records again.
func (f *farTier) sweep(drop func(Entry) bool) {
	heaps := f.heaps
	s := takeScratch()
	defer s.release()
	f.clear()
	for level, h := range heaps {
		// Sort the chunks by key, because the loop below joins neighbours and the joined chunks should not overlap.
		slices.SortFunc(h, func(a, b *chunk) int {
			return compareKeys(record{due: a.min.Due, offset: a.min.Offset}, record{due: b.min.Due, offset: b.min.Offset})
		})
		for _, c := range h {
			s.records = slices.DeleteFunc(c.records(s.records[:0]), func(r record) bool { return drop(r.entry()) })
			c.data = nil
			f.n += len(s.records)
			switch {
			case len(s.records) == 0:
			case c.bin == nil:
				f.loose(s.records)
			default:
				f.put(f.bin(s.records[0].due, level), s.records...)
			}
		}
	}
	if c, _ := f.first(); c != nil {
		f.min = c.min
	}
}
