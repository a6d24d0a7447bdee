package pendingstore

// Due times count as scattered if over one record in scatteredDivisor is out of place.
const scatteredDivisor = 16

// scatter tells whether the due times of the records read so far are scattered, or roughly ascend. A record is out of place if it is
// due before one in the first quarter to half of them. The zero value is ready for use.
type scatter struct {
	read, outOfPlace int
	// These are the latest due time of all records, of those up to the last power of two, and of those up to the one before.
	latest, recent, early int64
}

func (s *scatter) add(due int64) {
	if due < s.early {
		s.outOfPlace++
	}
	s.latest = max(s.latest, due)
	s.read++
	if isPowerOfTwo := s.read&(s.read-1) == 0; isPowerOfTwo {
		s.early = s.recent
		s.recent = s.latest
	}
}

func (s *scatter) scattered() bool { return s.outOfPlace*scatteredDivisor > s.read }
