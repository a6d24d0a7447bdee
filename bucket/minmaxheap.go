package bucket

import "math/bits"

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
