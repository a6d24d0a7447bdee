package targets

import (
	"time"

	"delay-scheduler/config"
)

// window is a rate limit as it is enforced: at most n records in any interval of the given length.
type window struct {
	n      int
	length time.Duration
}

// windowOf converts a configured limit to a shorter window of at least a second, so that 30/m becomes 1 record in 2 s. A
// short window spreads the records evenly, and members need to remember fewer sends. Rounding costs at most 2% of the rate.
func windowOf(l config.TargetLimit) window {
	n := max(l.Rate, 1)
	period := l.Period()
	parts := int(max(min(time.Duration(n), period/time.Second), 1))
	for n%parts > n/50 {
		parts = n / (n/parts + 1)
	}
	return window{n: n / parts, length: (period + time.Duration(parts) - 1) / time.Duration(parts)}
}

// rate converts n records per window to records per second.
func (w window) rate(n int) float64 { return float64(n) / w.length.Seconds() }

// end returns when a record stops counting against the rate limit, if it is acknowledged or fails at now. The result is rounded
// up to a millisecond, so that the records of one millisecond can share a counter.
func (w window) end(now time.Duration) time.Duration {
	return (now + w.length).Truncate(time.Millisecond) + time.Millisecond
}

// sends counts the recently sent records that still count against a rate limit, by the time at which they stop counting.
type sends struct {
	entries []sent // in order of time, from index head
	head    int
	total   int
}

type sent struct {
	until time.Duration
	n     int
}

func (s *sends) add(n int, until time.Duration) {
	s.total += n
	if last := len(s.entries) - 1; last >= s.head && s.entries[last].until >= until {
		s.entries[last].n += n
		return
	}
	if s.head > len(s.entries)/2 {
		s.entries = s.entries[:copy(s.entries, s.entries[s.head:])]
		s.head = 0
	}
	s.entries = append(s.entries, sent{until, n})
}

func (s *sends) expire(now time.Duration) {
	for ; s.head < len(s.entries) && s.entries[s.head].until <= now; s.head++ {
		s.total -= s.entries[s.head].n
	}
}

// leaving returns how many records will have stopped counting against the limit by the given time.
func (s *sends) leaving(by time.Duration) (n int) {
	for _, e := range s.entries[s.head:] {
		if e.until > by {
			break
		}
		n += e.n
	}
	return n
}

// downTo returns the time from which no more than the given number of records count against the rate limit. If that is already so,
// it returns longAgo.
func (s *sends) downTo(keep int) time.Duration {
	at := longAgo
	left := s.total
	for _, e := range s.entries[s.head:] {
		if left <= keep {
			break
		}
		at = e.until
		left -= e.n
	}
	return at
}
