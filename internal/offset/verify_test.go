package offset

import (
	"fmt"
)

// verify checks the invariants that must hold between calls of a tracker's methods.
func (t *Tracker) verify() error {
	if t.low > t.next || t.start > t.low {
		return fmt.Errorf("start %d, low %d, next %d", t.start, t.low, t.next)
	}
	if err := t.pending.verify(); err != nil {
		return fmt.Errorf("pending: %w", err)
	}
	low := t.next
	if t.pending.len() > 0 {
		low = t.pending.min()
	}
	if t.low != low {
		return fmt.Errorf("low is %d, should be %d", t.low, low)
	}
	if err := t.exact.open.verify(); err != nil {
		return fmt.Errorf("open: %w", err)
	}
	for run := range t.exact.open.runs(0, maxOffset) {
		for gap := range t.pending.gaps(run.from, run.to) {
			return fmt.Errorf("offset %d is open and not pending", gap.from)
		}
	}
	for _, s := range t.restored.unread {
		if s.to <= t.next {
			return fmt.Errorf("segment %d-%d is behind %d", s.from, s.to, t.next)
		}
	}
	return nil
}

func (s *offsetSet) verify() error {
	n, holes, size := 0, 0, 0
	for i, p := range s.pages[s.head:] {
		if i > 0 && p.no <= s.pages[s.head+i-1].no {
			return fmt.Errorf("page %d follows %d", p.no, s.pages[s.head+i-1].no)
		}
		if got := p.countFrom(0); p.n > 0 && got != p.n || p.n == 0 && (p.list != nil || p.bitset != nil) {
			return fmt.Errorf("page %d holds %d, counted %d", p.no, got, p.n)
		}
		if p.n == 0 {
			holes++
			if i == 0 {
				return fmt.Errorf("the first page is empty")
			}
		}
		n += p.n
		size += cap(p.list) * listedBytes
		if p.bitset != nil {
			size += wordsBytes
		}
	}
	if int64(size) != s.size {
		return fmt.Errorf("%d bytes, counted %d", size, s.size)
	}
	if n != s.n || holes != s.holes {
		return fmt.Errorf("%d pending and %d holes, counted %d and %d", n, holes, s.n, s.holes)
	}
	return nil
}
