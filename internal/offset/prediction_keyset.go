package offset

import (
	"slices"
	"sort"
)

const (
	maxBlockKeys = 256 // keys in a block, 4 KiB
	minBlockKeys = 8   // a block's first capacity, so that a thousand lanes of one record stay small
)

// block is a sorted run of keys within a buffer. It has free space at both ends, because keys are usually
// added at the back and removed at the front.
type block struct {
	buf    []Key
	lo, hi int
	packed *packedKeys // if not nil, it replaces buf
}

func (b *block) len() int { return b.hi - b.lo }

func (b *block) keys() []Key {
	if b.packed != nil {
		return b.packed.decode(make([]Key, b.hi))[b.lo:]
	}
	return b.buf[b.lo:b.hi]
}

func (b *block) min() Key {
	if b.packed != nil && b.lo == 0 {
		return b.packed.first
	}
	return b.keys()[0]
}

func (b *block) max() Key {
	if b.packed != nil {
		return b.packed.last
	}
	return b.buf[b.hi-1]
}

// mostlyFull reports whether the block cannot grow at the back, and has less than half of its buffer free at the front.
func (b *block) mostlyFull() bool { return b.hi == maxBlockKeys && b.lo < maxBlockKeys/2 }

func (b *block) search(k Key) (int, bool) {
	keys := b.keys()
	if b.max().less(k) {
		return len(keys), false
	}
	lo := 0
	hi := len(keys)
	for lo < hi {
		mid := int(uint(lo+hi) >> 1)
		if keys[mid].less(k) {
			lo = mid + 1
		} else {
			hi = mid
		}
	}
	return lo, keys[lo] == k
}

// insert puts k at index at. The block must not be full.
func (b *block) insert(at int, k Key) {
	needsBack := b.lo == 0 || at == b.len()
	if needsBack && b.hi == len(b.buf) {
		b.makeRoom()
	}
	front := b.lo > 0 && (b.hi == len(b.buf) || at < b.len()/2)
	if front {
		copy(b.buf[b.lo-1:], b.buf[b.lo:b.lo+at])
		b.lo--
	} else {
		copy(b.buf[b.lo+at+1:b.hi+1], b.buf[b.lo+at:b.hi])
		b.hi++
	}
	b.buf[b.lo+at] = k
}

// makeRoom frees space at the back. It moves the keys to the front if half the buffer is free there, and
// otherwise doubles the buffer, up to maxBlockKeys.
func (b *block) makeRoom() {
	switch {
	case b.lo >= len(b.buf)/2:
		b.hi = copy(b.buf, b.keys())
		b.lo = 0
	case len(b.buf) < maxBlockKeys:
		buf := make([]Key, 2*len(b.buf))
		b.hi = copy(buf, b.keys())
		b.buf = buf
		b.lo = 0
	}
}

func (b *block) remove(at int) {
	if at < b.len()/2 {
		copy(b.buf[b.lo+1:], b.buf[b.lo:b.lo+at])
		b.lo++
		return
	}
	copy(b.buf[b.lo+at:], b.buf[b.lo+at+1:b.hi])
	b.hi--
}

// keySet is an ordered set of keys, stored as a list of blocks. A change costs a search and a move within one
// block, even with hundreds of thousands of keys.
type keySet struct {
	blocks []block
	n      int
	spare  []Key // the buffer of the last block that was emptied
	keys   int   // how many keys all buffers together can hold, including the spare buffer
	packed int64 // the bytes of the packed blocks
}

func (s *keySet) len() int { return s.n }

func (s *keySet) bytes() int64 {
	return int64(s.keys)*keyBytes + int64(cap(s.blocks))*blockBytes + s.packed
}

// min returns the smallest key. The set must not be empty.
func (s *keySet) min() Key { return s.blocks[0].min() }

// locate returns the index of the block where k is or would be inserted, or -1 if the set is empty.
func (s *keySet) locate(k Key) int {
	last := len(s.blocks) - 1
	if last <= 0 || !k.less(s.blocks[last].min()) {
		return last
	}
	if k.less(s.blocks[1].min()) {
		return 0
	}
	return sort.Search(last, func(i int) bool { return k.less(s.blocks[i].min()) }) - 1
}

// insert adds k and reports whether it was new.
func (s *keySet) insert(k Key) bool {
	i := s.locate(k)
	if i < 0 {
		s.blocks = append(s.blocks, s.newBlock(k, minBlockKeys))
		s.n++
		return true
	}
	b := s.unpack(i)
	at, found := b.search(k)
	if found {
		return false
	}
	s.n++
	atEnd := i == len(s.blocks)-1 && at == b.len()
	switch {
	case atEnd && b.mostlyFull():
		// Start a new block, because a large set usually keeps growing at its end. That is cheaper than shifting the keys
		// of the last block to make space.
		s.blocks = append(s.blocks, s.newBlock(k, maxBlockKeys))
		return true
	case b.len() == maxBlockKeys:
		i, at = s.split(i, at)
		b = &s.blocks[i]
	}
	before := len(b.buf)
	b.insert(at, k)
	s.keys += len(b.buf) - before
	return true
}

func (s *keySet) newBlock(k Key, size int) block {
	buf := s.spare
	if buf == nil {
		buf = make([]Key, size)
		s.keys += size
	}
	s.spare = nil
	buf[0] = k
	return block{buf: buf, hi: 1}
}

func (s *keySet) recycle(buf []Key) {
	s.keys -= len(s.spare)
	s.spare = buf
}

// split divides block i in two. It returns the new location (block and index) of the key that was at index at.
func (s *keySet) split(i, at int) (int, int) {
	const half = maxBlockKeys / 2
	upper := block{buf: make([]Key, maxBlockKeys), hi: half}
	s.keys += maxBlockKeys
	copy(upper.buf, s.blocks[i].keys()[half:])
	s.blocks[i].hi -= half
	s.blocks = slices.Insert(s.blocks, i+1, upper)
	if at > half {
		return i + 1, at - half
	}
	return i, at
}

func (s *keySet) remove(k Key) bool {
	i := s.locate(k)
	if i < 0 {
		return false
	}
	b := s.unpack(i)
	at, found := b.search(k)
	if !found {
		return false
	}
	b.remove(at)
	s.n--
	if b.len() == 0 {
		s.recycle(b.buf)
		s.blocks = slices.Delete(s.blocks, i, i+1)
		return true
	}
	if b.len() < maxBlockKeys/4 && len(s.blocks) > 1 {
		s.merge(i)
	}
	return true
}

// hideFirst removes the n smallest keys temporarily; the returned function restores them. The set must not change meanwhile.
func (s *keySet) hideFirst(n int) (show func()) {
	all := *s
	s.n -= n
	for n > 0 && n >= s.blocks[0].len() {
		n -= s.blocks[0].len()
		s.blocks = s.blocks[1:]
	}
	if n > 0 {
		s.blocks[0].lo += n
	}
	return func() {
		if n > 0 {
			s.blocks[0].lo -= n
		}
		*s = all
	}
}

// merge joins block i with a neighbour when both are nearly empty, so that random removals do not leave one
// block for each key.
func (s *keySet) merge(i int) {
	if i > 0 && s.blocks[i-1].len()+s.blocks[i].len() <= maxBlockKeys/2 {
		i--
	} else if i+1 >= len(s.blocks) || s.blocks[i].len()+s.blocks[i+1].len() > maxBlockKeys/2 {
		return
	}
	buf := make([]Key, maxBlockKeys)
	n := copy(buf, s.unpack(i).keys())
	n += copy(buf[n:], s.unpack(i+1).keys())
	s.keys += maxBlockKeys - len(s.blocks[i].buf) - len(s.blocks[i+1].buf)
	s.blocks[i] = block{buf: buf, hi: n}
	s.blocks = slices.Delete(s.blocks, i+1, i+2)
}

// countTo counts the keys up to and including k. It starts at the front, so it is cheap when the count is small.
func (s *keySet) countTo(k Key) int {
	n := 0
	for i := range s.blocks {
		b := &s.blocks[i]
		if k.less(b.min()) {
			break
		}
		if !k.less(b.max()) {
			n += b.len()
			continue
		}
		return n + b.countTo(k)
	}
	return n
}

// countAfter counts the keys after k, starting at the back.
func (s *keySet) countAfter(k Key) int {
	n := 0
	for i := len(s.blocks) - 1; i >= 0; i-- {
		b := &s.blocks[i]
		if !k.less(b.max()) {
			break
		}
		if k.less(b.min()) {
			n += b.len()
			continue
		}
		return n + b.len() - b.countTo(k)
	}
	return n
}

func (b *block) countTo(k Key) int {
	at, found := b.search(k)
	if found {
		at++
	}
	return at
}

func (s *keySet) appendOffsets(dst []int64, k Key) []int64 {
	for i := range s.blocks {
		b := &s.blocks[i]
		if k.less(b.min()) {
			break
		}
		for _, key := range b.keys()[:b.countTo(k)] {
			dst = append(dst, key.Offset)
		}
	}
	return dst
}
