package offset

import (
	"math"
	"math/bits"
	"slices"
)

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
