package offset

// earlySet holds completed records whose due time has not been reached. A commit must list them by offset, because it otherwise
// counts only due records as done. Such a record was moved to another topic early, or a restored commit counts it as done.
type earlySet struct {
	keys  keySet
	lanes map[int64]uint64 // each record's lane, by offset
}

func (s *earlySet) len() int { return s.keys.len() }

func (s *earlySet) add(k Key, lane uint64) {
	if s.lanes == nil {
		s.lanes = make(map[int64]uint64)
	}
	if s.keys.insert(k) {
		s.lanes[k.Offset] = lane
	}
}

func (s *earlySet) take(k Key) uint64 {
	lane := s.lanes[k.Offset]
	s.keys.remove(k)
	delete(s.lanes, k.Offset)
	return lane
}

// offsets appends the set's offsets to dst. Those below low, the watermark, are removed from the set instead.
func (s *earlySet) offsets(dst []int64, low int64) []int64 {
	var passed []Key
	for _, b := range s.keys.blocks {
		for _, k := range b.keys() {
			if k.Offset < low {
				passed = append(passed, k)
				continue
			}
			dst = append(dst, k.Offset)
		}
	}
	for _, k := range passed {
		s.take(k)
	}
	return dst
}

func (s *earlySet) bytes() int64 { return s.keys.bytes() + int64(len(s.lanes))*entryBytes }
