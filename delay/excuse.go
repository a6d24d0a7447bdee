package delay

import (
	"bytes"
	"math"
	"strconv"
)

// maxExcused limits how many attempts of one record are exempt from the retry limit, because the retry-excused header
// can be forged. In a real outage, a record that is tried every five minutes reaches this limit after three days.
const maxExcused = 1000

// snoozeMark ends the retry-excused header of a delivered snooze. The circuit breaker does not count that delivery, so it must
// not count the record's return either.
const snoozeMark = "/snooze"

// excuses is the parsed retry-excused header, which the scheduler writes and consumers pass on. The header
// counts attempts that are exempt from the retry limit because the target's circuit breaker was open. "3"
// means three earlier attempts. "3/17" means three attempts, of which the last is the current one, attempt 17.
type excuses struct {
	n, last int32
	snooze  bool // the header has snoozeMark
	write   bool // whether to write the retry-excused header
}

// splitExcuses returns the parts of a retry-excused header, unchecked.
func splitExcuses(h *Header) excuses {
	numbers, snooze := bytes.CutSuffix(h.Value, []byte(snoozeMark))
	n, last, _ := bytes.Cut(numbers, []byte("/"))
	return excuses{n: leniently(n), last: leniently(last), snooze: snooze}
}

// readExcuses parses the retry-excused header, which counts the attempts that are exempt from the retry limit. An unreadable value
// gives 0. The count is capped at the number of earlier attempts, so a forged header gains no more retries than a new record would
// have.
func readExcuses(h *Header, attempt int32) excuses {
	if h == nil {
		return excuses{}
	}
	e := splitExcuses(h)
	e.n = min(e.n, attempt-1)
	if e.n <= 0 || e.last >= attempt {
		e.last = 0
	}
	if e.last > 0 {
		// The previous delivery was exempt from the retry limit. The consumer may have counted several failures for
		// that one delivery, so exempt them all.
		e.n += min(attempt-1-e.last, attempt-1-e.n)
	}
	e.n = min(e.n, maxExcused)
	return e
}

// excusesBefore is readExcuses for a snooze. The snooze repeats its attempt, so an excuse for that attempt is taken back:
// the next delivery gets its own, and snoozes during an outage do not add up to extra retries.
func excusesBefore(h *Header, attempt int32) excuses {
	e := splitExcuses(h)
	if e.last != attempt {
		return readExcuses(h, attempt)
	}
	return excuses{n: max(min(e.n-1, attempt-1, maxExcused), 0)}
}

// excuses returns the retry-excused header for the forwarded record: how many of its attempts are exempt from the retry limit.
func (p parts) excuses() excuses {
	var past excuses
	if p.attempt == 0 {
		return past // A snooze that has never failed has no attempt to excuse.
	}
	for p.headers > 0 {
		if h := p.header(); string(h.Key) == HeaderRetryExcused && h.Value != nil {
			past = readExcuses(&h, p.attempt)
			if p.snoozed {
				past = excusesBefore(&h, p.attempt)
			}
		}
	}
	if p.flags&flagExcused != 0 {
		return excuses{n: past.n + 1, last: p.attempt, snooze: p.snoozed, write: true}
	}
	return excuses{n: past.n, snooze: p.snoozed, write: past.n > 0 || p.flags&flagExcuseSet != 0}
}

func (e excuses) append(b []byte) []byte {
	b = strconv.AppendInt(b, int64(e.n), 10)
	if e.last != 0 {
		b = strconv.AppendInt(append(b, '/'), int64(e.last), 10)
	}
	if e.snooze {
		b = append(b, snoozeMark...)
	}
	return b
}

// leniently parses a count from a header such as retry-excused. It returns 0 if the value is unreadable.
func leniently(v []byte) int32 {
	n, kind := (&numbers{released: true}).integer(v)
	switch {
	case kind == overflow:
		return math.MaxInt32
	case kind != whole || n < 0:
		return 0
	}
	return int32(min(n, math.MaxInt32))
}
