package bucket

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
