package pendingstore

import (
	"cmp"
	"slices"

	"delay-scheduler/bucket"
)

// keyQueue holds the keys (due time and offset) of a lane's due records whose payloads were evicted. It returns the keys in
// the lane's sendOrder, whatever order they were added in.
//
// Keys are stored as delta-coded ascending runs. Usually there is one run; runs of similar
// length are merged, which keeps their number logarithmic.
type keyQueue struct {
	order  sendOrder
	oldest oldestDue // of the keys in log order
	runs   []*keyRun
	n      int
	popped bucket.Key // the key that pop returned last
}

type keyRun struct {
	first, last bucket.Key
	rest        bucket.Queue // the keys after first
	n           int
}

func (r *keyRun) push(k bucket.Key) {
	if r.n == 0 {
		r.first = k
	} else {
		r.rest.Push(k)
	}
	r.last = k
	r.n++
}

func (r *keyRun) pop() bucket.Key {
	k := r.first
	r.n--
	if r.n > 0 {
		var next [1]bucket.Key
		r.first = r.rest.Pop(1, next[:0])[0]
	}
	return k
}

// mergeRuns merges two sorted runs of keys into a new one, and leaves both empty.
func (s *keyQueue) mergeRuns(a, b *keyRun) *keyRun {
	merged := new(keyRun)
	for a.n+b.n > 0 {
		if a.n == 0 || b.n > 0 && s.order.less(b.first, a.first) {
			a, b = b, a
		}
		merged.push(a.pop())
	}
	return merged
}

func (s *keyQueue) Len() int { return s.n }

func (s *keyQueue) Bytes() (n int64) {
	for _, r := range s.runs {
		n += r.rest.Bytes()
	}
	return n + s.oldest.bytes()
}

// reorder sorts the keys by another order.
func (s *keyQueue) reorder(order sendOrder) {
	old := *s
	*s = keyQueue{order: order, popped: old.popped}
	for k := range old.all {
		s.push(k)
	}
}

// oldestDue returns the earliest due time of any key. The queue must not be empty.
func (s *keyQueue) oldestDue() int64 { return min(s.oldest.due(), s.first().Due) }

func (s *keyQueue) removed(k bucket.Key) {
	s.n--
	if s.order.inLogOrder(k.Due) {
		s.oldest.remove(s.order.logOrderBefore - k.Due)
	}
}

func (s *keyQueue) added(k bucket.Key) {
	s.n++
	if s.order.inLogOrder(k.Due) {
		s.oldest.add(k.Due, s.order.logOrderBefore-k.Due)
	}
}

func (s *keyQueue) push(k bucket.Key) {
	s.added(k)
	for _, r := range s.runs {
		if s.order.less(r.last, k) {
			r.push(k)
			return
		}
	}
	s.compact()
	s.runs = append(s.runs, &keyRun{first: k, last: k, n: 1})
}

// all yields the keys in no particular order.
func (s *keyQueue) all(yield func(bucket.Key) bool) {
	for _, r := range s.runs {
		if !yield(r.first) {
			return
		}
		for k := range r.rest.All {
			if !yield(k) {
				return
			}
		}
	}
}

func (s *keyQueue) deleteFunc(del func(bucket.Key) bool) {
	runs := s.runs
	s.runs = nil
	s.n = 0
	s.oldest = nil // Counting anew also forgets the due times of keys that were popped.
	for _, r := range runs {
		kept := new(keyRun)
		for r.n > 0 {
			k := r.pop()
			if !del(k) {
				s.added(k)
				kept.push(k)
			}
		}
		if kept.n > 0 {
			s.runs = append(s.runs, kept)
		}
	}
}

// compact merges sorted runs of keys whose lengths are within a factor of two, to keep the number of runs small.
func (s *keyQueue) compact() {
	slices.SortFunc(s.runs, func(a, b *keyRun) int { return cmp.Compare(b.n, a.n) })
	for i := len(s.runs) - 1; i > 0; i-- {
		a := s.runs[i-1]
		b := s.runs[i]
		if a.n < 2*b.n {
			s.runs = slices.Replace(s.runs, i-1, i+1, s.mergeRuns(a, b))
		}
	}
}

// minRun returns the index of the run with the smallest key. The queue must not be empty.
func (s *keyQueue) minRun() (at int) {
	for i, r := range s.runs {
		if s.order.less(r.first, s.runs[at].first) {
			at = i
		}
	}
	return at
}

// first returns the smallest key. The queue must not be empty.
func (s *keyQueue) first() bucket.Key { return s.runs[s.minRun()].first }

func (s *keyQueue) hasBefore(k bucket.Key) bool { return s.n > 0 && s.order.less(s.first(), k) }

// peek returns the n smallest keys, and leaves them in the queue.
func (s *keyQueue) peek(n int) []bucket.Key {
	popped := s.popped
	keys := s.pop(n, make([]bucket.Key, 0, min(n, s.n)))
	for _, k := range keys {
		s.push(k)
	}
	s.popped = popped
	return keys
}

func (s *keyQueue) pop(n int, dst []bucket.Key) []bucket.Key {
	for range min(n, s.n) {
		at := s.minRun()
		s.popped = s.runs[at].pop()
		dst = append(dst, s.popped)
		s.removed(s.popped)
		if s.runs[at].n == 0 {
			s.runs = slices.Delete(s.runs, at, at+1)
		}
	}
	return dst
}
