package offset

import (
	"fmt"
	"slices"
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
	if t.prediction.lastDue.less(t.prediction.done) {
		return fmt.Errorf("done %v is after lastDue %v", t.prediction.done, t.prediction.lastDue)
	}
	if err := t.verifyOpen(); err != nil {
		return fmt.Errorf("open: %w", err)
	}
	if t.prediction.early.keys.len() != len(t.prediction.early.lanes) {
		return fmt.Errorf("%d early keys, %d lanes", t.prediction.early.keys.len(), len(t.prediction.early.lanes))
	}
	for _, k := range t.prediction.early.keys.all() {
		if !t.prediction.lastDue.less(k) || t.pending.has(k.Offset) {
			return fmt.Errorf("early %v: lastDue is %v, pending %v", k, t.prediction.lastDue, t.pending.has(k.Offset))
		}
	}
	for _, s := range t.restored.unread {
		if s.to <= t.next {
			return fmt.Errorf("segment %d-%d is behind %d", s.from, s.to, t.next)
		}
	}
	return t.prediction.early.keys.verify()
}

func (t *Tracker) verifyOpen() error {
	n, idle := 0, 0
	seen := map[int64]bool{}
	for id, l := range t.prediction.open.lanes {
		if err := l.keys.verify(); err != nil {
			return err
		}
		if l.id != id || l.pinned && len(t.restored.unread) == 0 {
			return fmt.Errorf("lane %d: id %d, %d keys, pinned %v", id, l.id, l.keys.len(), l.pinned)
		}
		if t.prediction.done.less(l.done) {
			return fmt.Errorf("lane %d: done %v is after that of all, %v", id, l.done, t.prediction.done)
		}
		n += l.keys.len()
		if l.keys.len() == 0 && !l.pinned {
			idle++
		}
		for _, k := range l.keys.all() {
			if seen[k.Offset] || !t.pending.has(k.Offset) || t.prediction.lastDue.less(k) {
				return fmt.Errorf("lane %d: key %v is there twice, not pending or after lastDue %v", id, k, t.prediction.lastDue)
			}
			seen[k.Offset] = true
		}
	}
	if n != t.prediction.open.n || idle != t.prediction.open.idle || idle > idleLanes {
		return fmt.Errorf("%d keys and %d idle lanes, counted %d and %d", n, idle, t.prediction.open.n, t.prediction.open.idle)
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

func (s *keySet) all() []Key {
	var keys []Key
	for _, b := range s.blocks {
		keys = append(keys, b.keys()...)
	}
	return keys
}

func (s *keySet) verify() error {
	keys := s.all()
	if len(keys) != s.n {
		return fmt.Errorf("%d keys, counted %d", len(keys), s.n)
	}
	room, packed := len(s.spare), int64(0)
	for _, b := range s.blocks {
		if b.packed != nil {
			packed += b.packed.bytes()
		}
		room += len(b.buf)
		if b.len() == 0 || len(b.buf) > maxBlockKeys {
			return fmt.Errorf("block of %d keys in a buffer of %d", b.len(), len(b.buf))
		}
	}
	if packed != s.packed {
		return fmt.Errorf("%d packed bytes, counted %d", packed, s.packed)
	}
	if room != s.keys {
		return fmt.Errorf("room for %d keys, counted %d", room, s.keys)
	}
	for i := 1; i < len(keys); i++ {
		if !keys[i-1].less(keys[i]) {
			return fmt.Errorf("key %v follows %v", keys[i], keys[i-1])
		}
	}
	if !slices.IsSortedFunc(keys, Key.Compare) {
		return fmt.Errorf("not sorted")
	}
	return nil
}
