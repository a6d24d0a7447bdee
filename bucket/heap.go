package bucket

import (
	"encoding/binary"
	"math/bits"
)

type ordered[T any] interface{ before(other T) bool }

// heap is a min-heap with four children to a node. It has half the levels of a binary heap, and so half the
// cache misses. container/heap would allocate for every push.
type heap[T ordered[T]] []T

func (h *heap[T]) push(v T) {
	*h = append(*h, v)
	s := *h
	i := len(s) - 1
	for i > 0 {
		parent := (i - 1) / 4
		if !v.before(s[parent]) {
			break
		}
		s[i] = s[parent]
		i = parent
	}
	s[i] = v
}

// pop removes the smallest element, which must exist. It shrinks the slice once three quarters of its capacity
// are unused.
func (h *heap[T]) pop() T {
	s := *h
	top := s[0]
	last := s[len(s)-1]
	s = s[:len(s)-1]
	if len(s) > 0 {
		siftDown(s, last)
	}
	if c := cap(s); c > 256 && len(s) < c/4 {
		s = append(make([]T, 0, c/2), s...)
	}
	*h = s
	return top
}

func siftDown[T ordered[T]](s []T, v T) {
	i := 0
	for {
		least := 4*i + 1
		if least >= len(s) {
			break
		}
		for child := least + 1; child < min(4*i+5, len(s)); child++ {
			if s[child].before(s[least]) {
				least = child
			}
		}
		if !s[least].before(v) {
			break
		}
		s[i] = s[least]
		i = least
	}
	s[i] = v
}

// minMaxHeap is a heap from which both the smallest and the greatest number can be removed. A node on an even
// level is smaller than all its descendants, and a node on an odd level is greater.
type minMaxHeap []int64

func (h minMaxHeap) min() int64 { return h[0] }

func (h minMaxHeap) max() int64 { return h[h.maxIndex()] }

func (h minMaxHeap) maxIndex() int {
	switch {
	case len(h) == 1:
		return 0
	case len(h) == 2 || h[1] > h[2]:
		return 1
	}
	return 2
}

// before reports whether a belongs above b in the heap: a < b on a min level (up is true), and a > b on a max level.
func before(a, b int64, up bool) bool { return up == (a < b) && a != b }

func isMinLevel(i int) bool { return bits.Len(uint(i+1))&1 == 1 }

func (h *minMaxHeap) push(v int64) {
	*h = append(*h, v)
	s := *h
	i := len(s) - 1
	if i == 0 {
		return
	}
	up := isMinLevel(i)
	parent := (i - 1) / 2
	if before(s[parent], v, up) {
		s[i] = s[parent]
		i = parent
		up = !up
	}
	for i > 2 {
		grand := ((i-1)/2 - 1) / 2
		if !before(v, s[grand], up) {
			break
		}
		s[i] = s[grand]
		i = grand
	}
	s[i] = v
}

func (h *minMaxHeap) popMin() { h.remove(0) }

func (h *minMaxHeap) popMax() { h.remove(h.maxIndex()) }

// remove deletes the smallest or the greatest number, at index i. It shrinks the slice once three quarters of
// its capacity are unused.
func (h *minMaxHeap) remove(i int) {
	s := *h
	last := len(s) - 1
	s[i] = s[last]
	s = s[:last]
	if i < last {
		s.siftDown(i)
	}
	if n := cap(s); n > 256 && len(s) < n/4 {
		s = append(make([]int64, 0, n/2), s...)
	}
	*h = s
}

func (h minMaxHeap) siftDown(i int) {
	up := isMinLevel(i)
	for {
		next := h.firstDescendant(i, up)
		if next < 0 || !before(h[next], h[i], up) {
			return
		}
		h[i], h[next] = h[next], h[i]
		if next <= 2*i+2 {
			return // next is a child, not a grandchild, so the heap order now holds
		}
		if parent := (next - 1) / 2; before(h[parent], h[next], up) {
			h[parent], h[next] = h[next], h[parent]
		}
		i = next
	}
}

// firstDescendant returns the index of the smallest (if up) or greatest child or grandchild of i, or -1 if it has none.
func (h minMaxHeap) firstDescendant(i int, up bool) int {
	best := -1
	consider := func(from, to int) {
		for j := from; j < min(to, len(h)); j++ {
			if best < 0 || before(h[j], h[best], up) {
				best = j
			}
		}
	}
	consider(2*i+1, 2*i+3)
	consider(4*i+3, 4*i+7)
	return best
}

// Queue is a compact FIFO queue of keys, for overdue records that wait without payload until their target
// recovers. Ascending keys take two to four bytes each, and others up to twenty. The zero Queue is ready to
// use. It is not for concurrent use.
type Queue struct {
	chunks [][]byte // Pop reads the first chunk and Push writes the last
	read   int      // bytes of the first chunk that have been popped
	head   Key      // the last key popped
	tail   Key      // the last key pushed
	n      int
	bytes  int64 // the total capacity of the chunks
}

// maxKeyBytes is the longest encoding of a key: two varints.
const maxKeyBytes = 2 * binary.MaxVarintLen64

// Push appends a key.
func (q *Queue) Push(k Key) {
	var b [maxKeyBytes]byte
	// The subtractions may overflow; the additions in Pop undo that.
	n := binary.PutVarint(b[:], k.Due-q.tail.Due)
	n += binary.PutVarint(b[n:], k.Offset-q.tail.Offset)
	last := len(q.chunks) - 1
	switch {
	case last < 0 || len(q.chunks[last])+n > maxChunkBytes:
		q.open()
		last = len(q.chunks) - 1
	case len(q.chunks[last])+n > cap(q.chunks[last]):
		q.bytes += int64(cap(q.chunks[last]))
		q.chunks[last] = append(make([]byte, 0, 2*cap(q.chunks[last])), q.chunks[last]...)
	}
	q.chunks[last] = append(q.chunks[last], b[:n]...)
	q.tail = k
	q.n++
}

// open allocates another buffer for encoded keys. The first buffer is small, and later ones have the full size.
func (q *Queue) open() {
	size := maxChunkBytes
	if len(q.chunks) == 0 {
		size = minChunkBytes
	}
	q.chunks = append(q.chunks, make([]byte, 0, size))
	q.bytes += int64(size)
}

// Pop removes at most n keys and appends them to dst in the order in which they were pushed.
func (q *Queue) Pop(n int, dst []Key) []Key {
	for n = min(n, q.n); n > 0; n-- {
		var size int
		q.head, size = nextKey(q.head, q.chunks[0][q.read:])
		dst = append(dst, q.head)
		q.n--
		q.read += size
		if q.read == len(q.chunks[0]) {
			q.drop()
		}
	}
	return dst
}

// All yields the keys in the order in which they were pushed, and removes none.
func (q *Queue) All(yield func(Key) bool) {
	k := q.head
	read := q.read
	for _, chunk := range q.chunks {
		for rest := chunk[read:]; len(rest) > 0; {
			var n int
			k, n = nextKey(k, rest)
			rest = rest[n:]
			if !yield(k) {
				return
			}
		}
		read = 0
	}
}

func nextKey(k Key, data []byte) (Key, int) {
	due, a := binary.Varint(data)
	offset, b := binary.Varint(data[a:])
	return Key{Due: k.Due + due, Offset: k.Offset + offset}, a + b
}

func (q *Queue) drop() {
	q.bytes -= int64(cap(q.chunks[0]))
	q.read = 0
	q.chunks[0] = nil
	q.chunks = q.chunks[1:]
	if q.n == 0 {
		*q = Queue{}
	}
}

// Len counts the keys.
func (q *Queue) Len() int { return q.n }

// Bytes returns the queue's memory use, without its own struct.
func (q *Queue) Bytes() int64 { return q.bytes + int64(cap(q.chunks))*sliceBytes }
