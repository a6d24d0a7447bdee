package delay

import (
	"bytes"
	"math"
	"strconv"
)

// excusedMost is how many attempts may be excused, since a header can be forged. If a
// handful of records wait for a target that is out, each is tried every five minutes: then
// it takes three days.
const excusedMost = 1000

// excuses are the attempts that do not count against the budget of a record's retries,
// because their target was out. The record carries them as retry-excused: 3 are three
// earlier ones, and 3/17 are three of which attempt 17, for which it is sent, is the last.
// The header is ours to write; a consumer passes it on as it is.
type excuses struct {
	n, last int32
	told    bool // the header is written
}

// readExcuses reads what a record says that comes for another attempt. What cannot be read
// excuses nothing, and is no reason to refuse the record. Nor does it excuse more than
// there was: who writes a huge number gets no more than who leaves out all headers.
func readExcuses(h *Header, attempt int32) excuses {
	if h == nil {
		return excuses{}
	}
	n, last, _ := bytes.Cut(h.Value, []byte("/"))
	e := excuses{n: min(leniently(n), attempt-1), last: leniently(last)}
	if e.n <= 0 || e.last >= attempt {
		e.last = 0
	}
	if e.last > 0 {
		// A consumer may count more than one failure for what was sent once.
		e.n += min(attempt-1-e.last, attempt-1-e.n)
	}
	e.n = min(e.n, excusedMost)
	return e
}

// excuses are those that a message is to tell of when it is sent.
func (p parts) excuses() excuses {
	var past excuses
	if p.attempt == 0 { // no retry
		return past
	}
	for p.headers > 0 {
		if h := p.header(); string(h.Key) == HeaderRetryExcused {
			past = readExcuses(&h, p.attempt)
		}
	}
	if p.flags&flagExcused != 0 {
		return excuses{n: past.n + 1, last: p.attempt, told: true}
	}
	return excuses{n: past.n, told: past.n > 0 || p.flags&flagWatched != 0}
}

func (e excuses) append(b []byte) []byte {
	b = strconv.AppendInt(b, int64(e.n), 10)
	if e.last == 0 {
		return b
	}
	return strconv.AppendInt(append(b, '/'), int64(e.last), 10)
}

// leniently reads a count that the scheduler wrote, and 0 where there is none.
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
