package offset

import "math/bits"

// listReader decodes the blocks of one list of offsets.
type listReader struct {
	*reader
	end   int64 // the offset after the last one that was decoded
	limit int64
	spans []span
}

// block reads one block and returns its encoding.
func (l *listReader) block() blockKind {
	header := l.uvarint()
	kind := blockKind(header & 3)
	n := header >> 2
	// Reject a count of items that the remaining input cannot hold. An item takes at least a byte, or a bit in Rice coding.
	most := uint64(len(l.rest))
	if kind == sparse {
		most *= 8
	}
	if n == 0 || n > most {
		l.fail()
		return kind
	}
	switch kind {
	case runs:
		for ; n > 0 && !l.bad; n-- {
			gap := l.offset()
			l.put(gap, l.offset()+1)
		}
	case bitset:
		l.bitset(int(n))
	case sparse:
		l.sparse(int(n))
	default:
		l.fail()
	}
	return kind
}

func (l *listReader) bitset(n int) {
	gap := l.offset()
	words := l.bytes(n)
	// In a valid bitset the first bit is set and the last byte is not zero.
	valid := !l.bad && words[0]&1 != 0 && words[n-1] != 0
	if !valid {
		l.fail()
		return
	}
	base := l.end + gap
	for i, w := range words {
		for ; w != 0 && !l.bad; w &= w - 1 {
			at := base + int64(i)*8 + int64(bits.TrailingZeros8(w))
			l.put(at-l.end, 1)
		}
	}
}

func (l *listReader) sparse(n int) {
	l.put(l.offset(), 1)
	if n == 1 {
		return
	}
	k := int(l.byte())
	if k > maxParameter {
		l.fail()
		return
	}
	b := bitReader{rest: l.rest}
	for ; n > 1 && !l.bad; n-- {
		gap, ok := b.rice(k)
		if !ok || gap > uint64(maxOffset) {
			l.fail()
			return
		}
		l.put(int64(gap), 1)
	}
	if b.acc != 0 {
		l.fail()
		return
	}
	if !l.bad {
		l.rest = b.rest
	}
}

// put adds a span that begins gap offsets after the previous span, and joins the two if gap is 0.
func (l *listReader) put(gap, length int64) {
	room := l.limit - l.end
	fits := gap <= room && length <= room-gap
	if l.bad || !fits {
		l.fail()
		return
	}
	from := l.end + gap
	l.end = from + length
	if n := len(l.spans); n > 0 && l.spans[n-1].to == from {
		l.spans[n-1].to = l.end
		return
	}
	l.spans = append(l.spans, span{from, l.end})
}
