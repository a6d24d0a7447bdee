package forward

import (
	"sync"

	"delay-scheduler/delay"
)

// spaceStep is the unit, in records, to which the size of a reusable space is rounded up.
const spaceStep = 64

// spareSpaces[i] holds spaces for i*spaceStep records.
var spareSpaces [chunk/spaceStep + 1]sync.Pool

// headerSpace holds the headers of one call to the producer. It is reused only if all of its records were written and
// released (kafkaio.Ack.Released). After any other outcome, the garbage collector decides.
type headerSpace struct {
	empty delay.Space
	pool  *sync.Pool // nil: the space is too small to be worth reusing
	users int        // records that are not released yet; protected by Port.mu
}

// takeSpace returns a space for n records, each with this many headers and bytes of added header values.
func takeSpace(n, headers, values int) *headerSpace {
	s := &headerSpace{users: n}
	if n >= 2*spaceStep {
		steps := (n + spaceStep - 1) / spaceStep
		n = steps * spaceStep
		s.pool = &spareSpaces[steps]
		// A larger space would exceed what the records count towards the limit of bytes in flight.
		spare, ok := s.pool.Get().(*headerSpace)
		if ok && cap(spare.empty.Headers) == n*headers && cap(spare.empty.Values) >= n*values {
			s.empty = spare.empty
			return s
		}
	}
	s.empty = delay.Space{Headers: make([]delay.Header, 0, n*headers), Values: make([]byte, 0, n*values)}
	return s
}

// release says that nothing reads the headers of one of the space's records any more. s may be nil.
func (s *headerSpace) release() {
	if s == nil || s.pool == nil {
		return
	}
	s.users--
	if s.users == 0 {
		clear(s.empty.Headers[:cap(s.empty.Headers)]) // They point into payloads.
		s.pool.Put(s)
	}
}
