package bucket

import (
	"math"
	"slices"
)

const (
	// presplitChunks limits the sorting that one PopDue does ahead of time, to this many chunks in each tier without payloads. A
	// chunk is a block of encoded records, and takes about 30 µs to sort.
	presplitChunks = 4
	// Promote sorts one more chunk of the far tier in advance for every presplitEvery records that it moves to the near tier.
	presplitEvery = 256
)

// PopDue removes up to limit records that are due at now, and appends them to dst in the order of (due, offset). A record's
// Message is nil if its payload is not in memory.
func (x *Index) PopDue(now int64, limit int, dst []Entry) []Entry {
	return x.pop(&x.far, &x.paused, now, limit, dst)
}

// PopUnpaused is like PopDue, but returns no paused records.
func (x *Index) PopUnpaused(now int64, limit int, dst []Entry) []Entry {
	return x.pop(&x.far, &farTier{min: Endless}, now, limit, dst)
}

// pop removes up to limit due records, in due order, from the near tier, f and g. f and g hold records without payloads: one is
// the far tier, and the other has the paused records or is empty.
func (x *Index) pop(f, g *farTier, now int64, limit int, dst []Entry) []Entry {
	if f.n == 0 || g.min.Less(f.min) {
		f, g = g, f
	}
	f.presplit(presplitChunks)
	g.presplit(presplitChunks)
	last := Key{Due: now, Offset: math.MaxInt64}
	if f.n > 0 && f.min.Due <= now {
		if dst, limit = x.near.pop(f.min, limit, dst); limit > 0 {
			dst, limit = x.popFar(f, g, now, limit, dst)
		}
	}
	dst, _ = x.near.pop(last, limit, dst)
	return dst
}

// popFar removes up to limit due records from f and g (the far and the paused tier, in either order), and appends them to dst in
// due order. It also pops the near tier's records that sort between them, and returns the unused part of limit. f's first record
// must be earlier than g's.
func (x *Index) popFar(f, g *farTier, now int64, limit int, dst []Entry) ([]Entry, int) {
	s := takeScratch()
	t := takeScratch()
	defer s.release()
	defer t.release()
	s.records = f.take(limit, now, s.records)
	slices.SortFunc(s.records, compareKeys)
	if len(s.records) == limit {
		now = s.records[limit-1].due // f alone has enough records, so take none from g that is due later than the last of them.
	}
	if g.n > 0 && g.min.Due <= now {
		t.records = g.take(limit, now, t.records)
		slices.SortFunc(t.records, compareKeys)
	}
	a := s.records
	b := t.records
	near := x.near.minKey()
	for limit > 0 && len(a)+len(b) > 0 {
		from := &a
		if len(a) == 0 || len(b) > 0 && b[0].key().Less(a[0].key()) {
			from = &b
		}
		if r := (*from)[0]; near.Less(r.key()) {
			dst, limit = x.near.pop(r.key(), limit, dst)
			near = x.near.minKey()
		} else {
			dst = append(dst, r.entry())
			limit--
			*from = (*from)[1:]
		}
	}
	f.untake(a)
	g.untake(b)
	return dst, limit
}
