package bucket

import (
	"maps"
	"math"

	"delay-scheduler/delay"
)

// shrinkFrom is the smallest peak size at which the map nearTier.seconds is reallocated when it becomes mostly empty.
const shrinkFrom = 1024

// nearTier holds records with their payloads, grouped by the second in which they are due. A second's
// number is its start in epoch seconds.
type nearTier struct {
	seconds map[int64]*second
	numbers minMaxHeap     // the keys of the field seconds
	runs    map[int64]*run // the delivery order for each second whose records are being popped; rarely more than one
	n       int            // the number of records
	peak    int            // the most entries that the field seconds has had
	size    int64          // the memory that the values in the field seconds take, in bytes

	// last caches the map entry that the previous add used, because consecutive records are often due in the same second.
	last       *second
	lastNumber int64
}

// add inserts a record, and returns its position among the records that are due in the same second.
func (t *nearTier) add(e Entry) (pos int) {
	number, ms := split(e.Due)
	t.n++
	s := t.last
	if s == nil || number != t.lastNumber {
		s = t.seconds[number]
		if s == nil {
			s = newSecond(ms, &e)
			t.seconds[number] = s
			t.peak = max(t.peak, len(t.seconds))
			t.numbers.push(number)
			t.size += secondBytes
			t.last = s
			t.lastNumber = number
			return 0
		}
		t.last = s
		t.lastNumber = number
	}
	t.size += s.add(ms, &e)
	pos = s.len() - 1
	if s.low == draining {
		t.runs[number].join(pos, ms, e.Offset)
	}
	return pos
}

// sortedRun returns the delivery order of the records that are due in one second, which number gives in Unix time. It returns
// nil until the first of them is due. Sorting earlier would not pay, because adding a record costs more after the sort.
func (t *nearTier) sortedRun(number, now int64) *run {
	s := t.seconds[number]
	if s.low == draining {
		return t.runs[number]
	}
	if number*msPerSecond+int64(s.low) > now {
		return nil
	}
	r := newRun(s)
	s.low = draining
	t.runs[number] = r
	return r
}

// pop removes up to limit records whose Key is at most last, and appends them to dst. It also returns the unused part of limit.
func (t *nearTier) pop(last Key, limit int, dst []Entry) ([]Entry, int) {
	for limit > 0 && t.n > 0 {
		number := t.numbers.min()
		r := t.sortedRun(number, last.Due)
		if r == nil {
			break
		}
		before := len(dst)
		dst = r.pop(number*msPerSecond, last, limit, dst)
		t.size -= r.takeFreed()
		popped := len(dst) - before
		if popped == 0 {
			break
		}
		limit -= popped
		t.n -= popped
		if r.left == 0 {
			t.dropFirst(number)
		}
	}
	return dst, limit
}

func (t *nearTier) dropFirst(number int64) {
	t.forget(number)
	delete(t.runs, number)
	t.numbers.popMin()
}

// forget deletes all records that are due in the Unix second given by number. The caller must remove number from t.numbers.
func (t *nearTier) forget(number int64) {
	t.size -= t.seconds[number].bytes()
	delete(t.seconds, number)
	if t.lastNumber == number {
		t.last = nil
	}
	if t.peak >= shrinkFrom && len(t.seconds) <= t.peak/4 {
		t.shrink()
	}
}

// shrink reallocates the map t.seconds, because a Go map never releases its peak capacity.
func (t *nearTier) shrink() {
	seconds := make(map[int64]*second, len(t.seconds))
	maps.Copy(seconds, t.seconds)
	t.seconds = seconds
	t.peak = len(seconds)
}

// start returns the earliest due time in the tier, rounded down to a whole second, in epoch ms. The tier must not be empty.
func (t *nearTier) start() int64 { return t.numbers.min() * msPerSecond }

// minKey returns the tier's smallest Key, or Endless if it is empty. The Offset may be too low, because the records of a second
// are not sorted until the first is due.
func (t *nearTier) minKey() Key {
	if t.n == 0 {
		return Endless
	}
	number := t.numbers.min()
	s := t.seconds[number]
	if s.low != draining {
		return Key{Due: number*msPerSecond + int64(s.low), Offset: minOffset}
	}
	pos, _ := t.runs[number].head()
	e := s.at(pos)
	return Key{Due: number*msPerSecond + int64(e.ms), Offset: e.offset}
}

// maxKey returns the tier's greatest Key, or an upper bound on it if pop has begun to remove the records of the latest second.
func (t *nearTier) maxKey() Key {
	number := t.numbers.max()
	s := t.seconds[number]
	if s.low == draining {
		return Key{Due: number*msPerSecond + msPerSecond}
	}
	last := Key{Due: number * msPerSecond, Offset: minOffset}
	s.each(func(e entry, _ int) {
		if k := (Key{Due: number*msPerSecond + int64(e.ms), Offset: e.offset}); last.Less(k) {
			last = k
		}
	})
	return last
}

// allBefore reports whether all keys are certain to be before k. The tier must not be empty.
func (t *nearTier) allBefore(k Key) bool {
	number, _ := split(k.Due)
	last := t.numbers.max()
	return number > last || number == last && t.maxKey().Less(k)
}

// lastDraining returns the latest second (in Unix time) whose records pop has begun to remove, or math.MinInt64 if there is none.
func (t *nearTier) lastDraining() int64 {
	last := int64(math.MinInt64)
	for number := range t.runs {
		last = max(last, number)
	}
	return last
}

// fill looks for the record at its position and, because removing other records moves it forward, at up to moved earlier ones.
func (t *nearTier) fill(w Wanted, m delay.Message, moved int) bool {
	number, ms := split(w.Due)
	s := t.seconds[number]
	if s == nil {
		return false
	}
	var slot *delay.Message
	for pos := int(w.pos); slot == nil && pos >= max(int(w.pos)-moved, 0); pos-- {
		slot = s.slot(pos, ms, w.Offset)
	}
	if slot == nil || *slot != nil {
		return false
	}
	*slot = m
	return true
}

func (t *nearTier) each(yield func(Entry) bool) {
	for number, s := range t.seconds {
		n := s.len()
		position := func(i int) int { return i }
		if s.low == draining {
			n = t.runs[number].left
			position = t.runs[number].remaining
		}
		for i := range n {
			at, m := s.get(position(i))
			if !yield(Entry{Due: number*msPerSecond + int64(at.ms), Offset: at.offset, Lane: at.lane, Message: m}) {
				return
			}
		}
	}
}

// overhead returns the tier's memory use, except what Cost counts for each record.
func (t *nearTier) overhead() int64 {
	sum := t.size - int64(t.n)*(entryBytes+slotBytes)
	sum += int64(cap(t.numbers))*8 + mapBytes(t.peak, 16)
	for _, r := range t.runs {
		sum += r.bytes()
	}
	return sum
}

// split returns the epoch second of a due time, rounded down even before 1970, and the milliseconds within
// it. Near the limits of int64, number*1000 overflows, but number*1000 + ms still equals due.
func split(due int64) (number int64, ms uint16) {
	number = due / msPerSecond
	if due%msPerSecond < 0 {
		number--
	}
	return number, uint16(due - number*msPerSecond)
}
