package bucket

import "encoding/binary"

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
