package offset

import (
	"cmp"
	"iter"
	"math"
	"math/bits"
	"slices"
)

const (
	pageShift = 12
	pageSize  = 1 << pageShift // offsets in a page
	pageWords = pageSize / 64

	// A page of an offsetSet stores up to maxListed offsets as a list, and more as a 512-byte bitset. It returns to a
	// list only when it has shrunk to relistAt offsets, so that it does not keep switching.
	maxListed = 64
	relistAt  = 24
)

// page holds the set's offsets within one aligned range of pageSize offsets.
type page struct {
	no     int64
	n      int
	first  int // the bitset's words before this index are zero
	list   []uint16
	bitset *[pageWords]uint64
}

// offsetSet is a set of offsets, usually the pending ones. It is divided into fixed ranges (pages), and stores
// only those in use. So it costs about one bit for each offset where it is dense, and almost nothing for gaps.
type offsetSet struct {
	pages []page // ascending; the entries before index head are unused, and later ones may be empty
	head  int
	holes int // the number of empty pages in pages[head:]
	hit   int // the index of the page that find returned last
	n     int
	size  int64 // bytes of the pages' lists and bitsets
	spare *[pageWords]uint64
}

func (s *offsetSet) len() int { return s.n }

func (s *offsetSet) bytes() int64 {
	sum := s.size + int64(cap(s.pages))*pageBytes
	if s.spare != nil {
		sum += wordsBytes
	}
	return sum
}

// add appends an offset greater than all that were added before.
func (s *offsetSet) add(offset int64) {
	no := offset >> pageShift
	last := len(s.pages) - 1
	if last < s.head || s.pages[last].no != no {
		s.pages = append(s.pages, page{no: no})
		last++
	} else if s.pages[last].n == 0 {
		s.holes--
	}
	p := &s.pages[last]
	s.put(p, uint16(offset&(pageSize-1)), len(p.list))
}

// put adds an offset to a page. If the page stores its offsets as a list rather than a bitset, i is the index to insert at.
func (s *offsetSet) put(p *page, at uint16, i int) {
	s.n++
	p.n++
	if p.bitset == nil {
		if len(p.list) < maxListed {
			before := cap(p.list)
			p.list = slices.Insert(p.list, i, at)
			s.size += int64(cap(p.list)-before) * listedBytes
			return
		}
		s.size += wordsBytes - int64(cap(p.list))*listedBytes
		p.toBitset(s.takeSpare())
	}
	p.bitset[at>>6] |= 1 << (at & 63)
}

func (s *offsetSet) takeSpare() *[pageWords]uint64 {
	w := s.spare
	if w == nil {
		return new([pageWords]uint64)
	}
	s.spare = nil
	*w = [pageWords]uint64{}
	return w
}

func (p *page) toBitset(words *[pageWords]uint64) {
	p.bitset = words
	p.first = 0
	for _, at := range p.list {
		p.bitset[at>>6] |= 1 << (at & 63)
	}
	p.list = nil
}

func (p *page) toList() {
	p.list = make([]uint16, 0, p.n+8)
	for w, word := range p.bitset {
		for ; word != 0; word &= word - 1 {
			p.list = append(p.list, uint16(w<<6|bits.TrailingZeros64(word)))
		}
	}
	p.bitset = nil
}

func (s *offsetSet) find(no int64) int {
	hitInUse := s.hit >= s.head && s.hit < len(s.pages)
	if hitInUse && s.pages[s.hit].no == no {
		return s.hit
	}
	i := s.search(no)
	if i >= 0 {
		s.hit = i
	}
	return i
}

func (s *offsetSet) search(no int64) int {
	lo := s.head
	hi := len(s.pages)
	if lo == hi {
		return -1
	}
	// Before the binary search, guess the index from the page's number, counting from the first page and then from the
	// last. A guess is right if no page in between is missing, and otherwise narrows the search.
	if d := no - s.pages[lo].no; d >= 0 && d < int64(hi-lo) {
		hi = lo + int(d) + 1
		if s.pages[hi-1].no == no {
			return hi - 1
		}
	}
	if d := s.pages[len(s.pages)-1].no - no; d >= 0 && d < int64(len(s.pages)-lo) {
		lo = len(s.pages) - 1 - int(d)
		if s.pages[lo].no == no {
			return lo
		}
	}
	for lo < hi {
		mid := int(uint(lo+hi) >> 1)
		if s.pages[mid].no < no {
			lo = mid + 1
		} else {
			hi = mid
		}
	}
	if lo < len(s.pages) && s.pages[lo].no == no {
		return lo
	}
	return -1
}

func (s *offsetSet) has(offset int64) bool {
	i := s.find(offset >> pageShift)
	if i < 0 {
		return false
	}
	p := &s.pages[i]
	at := uint16(offset & (pageSize - 1))
	if p.bitset != nil {
		return p.bitset[at>>6]>>(at&63)&1 == 1
	}
	_, ok := p.searchList(at)
	return ok
}

func (p *page) searchList(at uint16) (int, bool) {
	lo := 0
	hi := len(p.list)
	for lo < hi {
		mid := int(uint(lo+hi) >> 1)
		if p.list[mid] < at {
			lo = mid + 1
		} else {
			hi = mid
		}
	}
	return lo, lo < len(p.list) && p.list[lo] == at
}

func (s *offsetSet) remove(offset int64) bool {
	i := s.find(offset >> pageShift)
	if i < 0 || !s.pages[i].remove(uint16(offset&(pageSize-1))) {
		return false
	}
	s.n--
	p := &s.pages[i]
	switch {
	case p.n == 0:
		s.size -= int64(cap(p.list)) * listedBytes
		if p.bitset != nil {
			s.size -= wordsBytes
			s.spare = p.bitset
		}
		p.list = nil
		p.bitset = nil
		s.dropPage()
	case p.bitset != nil && p.n <= relistAt:
		s.spare = p.bitset
		p.toList()
		s.size += int64(cap(p.list))*listedBytes - wordsBytes
	}
	return true
}

func (p *page) remove(at uint16) bool {
	if p.bitset != nil {
		bit := uint64(1) << (at & 63)
		if p.bitset[at>>6]&bit == 0 {
			return false
		}
		p.bitset[at>>6] &^= bit
		p.n--
		return true
	}
	i, ok := p.searchList(at)
	if ok {
		p.list = slices.Delete(p.list, i, i+1)
		p.n--
	}
	return ok
}

// dropPage notes that one more page has become empty, and removes the empty pages from s.pages if there are many.
func (s *offsetSet) dropPage() {
	s.holes++
	for s.head < len(s.pages) && s.pages[s.head].n == 0 {
		s.head++
		s.holes--
	}
	switch live := len(s.pages) - s.head; {
	case live == 0:
		s.pages = s.pages[:0]
		s.head = 0
	case s.head >= 16 && s.head > live, s.holes >= 16 && s.holes > live/2:
		s.compact()
	}
}

func (s *offsetSet) compact() {
	kept := s.pages[:0]
	for _, p := range s.pages[s.head:] {
		if p.n > 0 {
			kept = append(kept, p)
		}
	}
	clear(s.pages[len(kept):])
	if cap(kept) > 64 && cap(kept) > 4*len(kept) {
		kept = slices.Clone(kept)
	}
	s.pages = kept
	s.head = 0
	s.holes = 0
}

// min returns the smallest offset. The set must not be empty.
func (s *offsetSet) min() int64 {
	p := &s.pages[s.head]
	base := p.no << pageShift
	if p.bitset == nil {
		return base + int64(p.list[0])
	}
	// Resume the search at p.first: all earlier words of the bitset are known to be zero.
	for p.bitset[p.first] == 0 {
		p.first++
	}
	return base + int64(p.first<<6|bits.TrailingZeros64(p.bitset[p.first]))
}

func (s *offsetSet) countFrom(from int64) int64 {
	var n int64
	for i := len(s.pages) - 1; i >= s.head; i-- {
		p := &s.pages[i]
		if p.no < from>>pageShift {
			break
		}
		if p.no > from>>pageShift {
			n += int64(p.n)
			continue
		}
		n += int64(p.countFrom(uint16(from & (pageSize - 1))))
	}
	return n
}

func (p *page) countFrom(at uint16) int {
	if p.bitset == nil {
		i, _ := p.searchList(at)
		return len(p.list) - i
	}
	n := bits.OnesCount64(p.bitset[at>>6] >> (at & 63))
	for _, w := range p.bitset[at>>6+1:] {
		n += bits.OnesCount64(w)
	}
	return n
}

// insert adds an offset. Unlike add, it accepts offsets in any order.
func (s *offsetSet) insert(offset int64) {
	i := s.find(offset >> pageShift)
	if i < 0 {
		i = s.pageFrom(offset)
		s.pages = slices.Insert(s.pages, i, page{no: offset >> pageShift})
		s.hit = i
	} else if s.pages[i].n == 0 {
		s.holes--
	}
	p := &s.pages[i]
	at := uint16(offset & (pageSize - 1))
	place, listed := p.searchList(at)
	inBitset := p.bitset != nil && p.bitset[at>>6]>>(at&63)&1 == 1
	if listed || inBitset {
		return
	}
	p.first = min(p.first, int(at>>6))
	s.put(p, at, place)
}

// addSpan appends offsets that are greater than all that were added before.
func (s *offsetSet) addSpan(sp span) {
	for at := sp.from; at < sp.to; {
		s.add(at)
		at++
		p := &s.pages[len(s.pages)-1]
		for ; p.beginsWord(at) && sp.to-at >= 64; at += 64 {
			p.bitset[at&(pageSize-1)>>6] = math.MaxUint64
			p.n += 64
			s.n += 64
		}
	}
}

// beginsWord reports whether an offset is the first of a word in the page's bitset.
func (p *page) beginsWord(offset int64) bool {
	return p.bitset != nil && offset&63 == 0 && offset>>pageShift == p.no
}

func (s *offsetSet) removeSpan(sp span) {
	for at := s.nextFrom(sp.from); at < sp.to; at = s.nextFrom(at + 1) {
		s.remove(at)
		if at+1 == sp.to {
			return
		}
	}
}

// nextFrom returns the set's first offset at or above the given one, or math.MaxInt64.
func (s *offsetSet) nextFrom(offset int64) int64 {
	i := s.find(offset >> pageShift)
	if i < 0 {
		i = s.pageFrom(offset)
	}
	for ; i < len(s.pages); i++ {
		p := &s.pages[i]
		base := p.no << pageShift
		if at, ok := p.nextFrom(uint16(max(offset-base, 0))); ok {
			return base + int64(at)
		}
	}
	return math.MaxInt64
}

func (p *page) nextFrom(at uint16) (int, bool) {
	if p.bitset == nil {
		if i, _ := p.searchList(at); i < len(p.list) {
			return int(p.list[i]), true
		}
		return 0, false
	}
	mask := uint64(math.MaxUint64) << (at & 63)
	for w := int(at >> 6); w < pageWords; w++ {
		if word := p.bitset[w] & mask; word != 0 {
			return w<<6 | bits.TrailingZeros64(word), true
		}
		mask = math.MaxUint64
	}
	return 0, false
}

// clone returns a deep copy. It does not change s, so several goroutines may clone one set.
func (s *offsetSet) clone() offsetSet {
	c := offsetSet{pages: make([]page, 0, len(s.pages)-s.head-s.holes), n: s.n}
	for _, p := range s.pages[s.head:] {
		if p.n == 0 {
			continue
		}
		p.list = slices.Clone(p.list)
		c.size += int64(cap(p.list)) * listedBytes
		if p.bitset != nil {
			p.bitset = new(*p.bitset)
			c.size += wordsBytes
		}
		c.pages = append(c.pages, p)
	}
	return c
}

// pageFrom returns the index of the first page that can contain the offset or a higher one.
func (s *offsetSet) pageFrom(offset int64) int {
	i, _ := slices.BinarySearchFunc(s.pages[s.head:], offset>>pageShift, func(p page, no int64) int { return cmp.Compare(p.no, no) })
	return s.head + i
}

// runs yields the set's offsets in [from, to) as ascending ranges. Adjacent ranges are not always joined.
func (s *offsetSet) runs(from, to int64) iter.Seq[span] {
	return func(yield func(span) bool) {
		for i := s.pageFrom(from); i < len(s.pages); i++ {
			for run := range s.pages[i].runs {
				if run.from >= to {
					return
				}
				if run.to > from && !yield(span{max(run.from, from), min(run.to, to)}) {
					return
				}
			}
		}
	}
}

// gaps yields the ranges of offsets in [from, to) that are not in the set.
func (s *offsetSet) gaps(from, to int64) iter.Seq[span] {
	return func(yield func(span) bool) {
		for run := range s.runs(from, to) {
			if from < run.from && !yield(span{from, run.from}) {
				return
			}
			from = run.to
		}
		if from < to {
			yield(span{from, to})
		}
	}
}

// runs yields the page's offsets as ascending ranges. Adjacent ranges are not always joined.
func (p *page) runs(yield func(span) bool) {
	base := p.no << pageShift
	for _, at := range p.list {
		if !yield(span{base + int64(at), base + int64(at) + 1}) {
			return
		}
	}
	for w := p.first; p.bitset != nil && w < pageWords; w++ {
		at := base + int64(w<<6)
		for word := p.bitset[w]; word != 0; {
			zeros := bits.TrailingZeros64(word)
			ones := bits.TrailingZeros64(^(word >> zeros))
			at += int64(zeros + ones)
			if !yield(span{at - int64(ones), at}) {
				return
			}
			word >>= zeros + ones
		}
	}
}
