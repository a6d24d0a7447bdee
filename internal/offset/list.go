package offset

import (
	"encoding/binary"
	"math"
	"math/bits"
	"slices"
)

// spansOf sorts distinct offsets and joins adjacent ones into spans.
func spansOf(offsets []int64) []span {
	if len(offsets) == 0 {
		return nil
	}
	slices.Sort(offsets)
	n := 1
	for i := 1; i < len(offsets); i++ {
		if offsets[i] != offsets[i-1]+1 {
			n++
		}
	}
	out := make([]span, 0, n)
	for i, o := range offsets {
		if i > 0 && out[len(out)-1].to == o {
			out[len(out)-1].to++
			continue
		}
		out = append(out, span{o, o + 1})
	}
	return out
}

// union merges two ascending lists of ranges into a new list, joining ranges that overlap or are adjacent.
func union(a, b []span) []span {
	out := make([]span, 0, len(a)+len(b))
	for len(a)+len(b) > 0 {
		bFirst := len(a) == 0 || len(b) > 0 && b[0].from < a[0].from
		if bFirst {
			a, b = b, a
		}
		if n := len(out); n > 0 && a[0].from <= out[n-1].to {
			out[n-1].to = max(out[n-1].to, a[0].to)
		} else {
			out = append(out, a[0])
		}
		a = a[1:]
	}
	return out
}

// clip returns a new list with the parts of spans that lie in [from, to).
func clip(spans []span, from, to int64) (out []span) {
	for _, sp := range spans {
		sp = span{max(sp.from, from), min(sp.to, to)}
		if sp.from < sp.to {
			out = append(out, sp)
		}
	}
	return out
}

func length(spans []span) int64 { return count(spans, maxOffset) }

// subtract returns the parts of a that are not in b. Both lists must be in ascending order.
func subtract(a, b []span) (out []span) {
	if len(b) == 0 {
		return a
	}
	for _, sp := range a {
		for b = skip(b, sp.from); len(b) > 0 && b[0].from < sp.to; b = b[1:] {
			if sp.from < b[0].from {
				out = append(out, span{sp.from, b[0].from})
			}
			sp.from = b[0].to
			if sp.from >= sp.to {
				break
			}
		}
		if sp.from < sp.to {
			out = append(out, sp)
		}
	}
	return out
}

// appendOffset appends an offset to spans. It changes no existing span, because sets may share them.
func appendOffset(spans []span, offset int64) []span {
	if n := len(spans) - 1; n >= 0 && spans[n].to == offset {
		return append(spans[:n:n], span{spans[n].from, offset + 1})
	}
	return append(spans, span{offset, offset + 1})
}

func contains(spans []span, offset int64) bool {
	_, found := slices.BinarySearchFunc(spans, offset, func(s span, offset int64) int {
		switch {
		case s.to <= offset:
			return -1
		case s.from > offset:
			return 1
		}
		return 0
	})
	return found
}

// blockKind is the encoding of one block in a list of offsets. Each block uses the smallest of these:
//
//	runs    n, and n times: offsets skipped, length - 1
//	bitset  n, offsets skipped, n bytes, lowest bit first
//	sparse  n, offsets skipped before the first, and if n > 1 a parameter k and n-1 times
//	        the offsets skipped before the next, in Rice coding: the quotient by 2^k as that
//	        many ones and a zero, then the remainder in k bits. For random gaps this is
//	        within half a bit of the entropy.
type blockKind uint8

const (
	runs blockKind = iota
	bitset
	sparse
	blockKinds
)

const maxParameter = 40

// String returns the kind's name for display.
func (k blockKind) String() string {
	return [...]string{"runs", "bitset", "sparse", "unknown"}[min(k, blockKinds)]
}

// appendBlock encodes ranges of offsets as one block of an offset list. end is the offset at which the previous block ended.
func appendBlock(dst []byte, w coding, spans []span, end int64) []byte {
	switch w.kind() {
	case sparse:
		return appendSparse(dst, w.parameter(), spans, end)
	case bitset:
		return appendBitset(dst, spans, end)
	}
	dst = appendBlockHeader(dst, runs, int64(len(spans)))
	for _, sp := range spans {
		dst = binary.AppendUvarint(dst, uint64(sp.from-end))
		dst = binary.AppendUvarint(dst, uint64(sp.to-sp.from-1))
		end = sp.to
	}
	return dst
}

func appendBlockHeader(dst []byte, kind blockKind, n int64) []byte {
	return binary.AppendUvarint(dst, uint64(n)<<2|uint64(kind))
}

func appendBitset(dst []byte, spans []span, end int64) []byte {
	first := spans[0].from
	n := (spans[len(spans)-1].to - first + 7) / 8
	dst = appendBlockHeader(dst, bitset, n)
	dst = binary.AppendUvarint(dst, uint64(first-end))
	at := len(dst)
	dst = append(dst, make([]byte, n)...)
	for _, sp := range spans {
		for o := sp.from - first; o < sp.to-first; o++ {
			dst[at+int(o>>3)] |= 1 << (o & 7)
		}
	}
	return dst
}

func appendSparse(dst []byte, k int, spans []span, end int64) []byte {
	n := count(spans, spans[len(spans)-1].to)
	dst = appendBlockHeader(dst, sparse, n)
	dst = binary.AppendUvarint(dst, uint64(spans[0].from-end))
	if n == 1 {
		return dst
	}
	k = bestParameter(k, spans)
	dst = append(dst, byte(k))
	w := bitWriter{dst: dst}
	for i, sp := range spans {
		if i > 0 {
			w.rice(uint64(sp.from-end), k)
		}
		for o := sp.from + 1; o < sp.to; o++ {
			w.rice(0, k)
		}
		end = sp.to
	}
	return w.bytes()
}

// bestParameter returns the Rice coding parameter, from k-2 to k+2, that gives the shortest encoding of spans.
func bestParameter(k int, spans []span) int {
	best := k
	least := int64(-1)
	for try := max(k-2, 0); try <= k+2; try++ {
		var cost int64
		for i, sp := range spans {
			cost += (sp.to - sp.from - 1) * int64(try+1)
			if i > 0 {
				cost += (sp.from-spans[i-1].to)>>try + int64(try+1)
			}
		}
		if least < 0 || cost < least {
			best = try
			least = cost
		}
	}
	return best
}

// bitWriter appends bits, lowest first.
type bitWriter struct {
	dst []byte
	acc uint64
	n   int
}

// put appends the n lowest bits of v. n is at most 56, and the higher bits of v must be zero.
func (w *bitWriter) put(v uint64, n int) {
	w.acc |= v << w.n
	for w.n += n; w.n >= 8; w.n -= 8 {
		w.dst = append(w.dst, byte(w.acc))
		w.acc >>= 8
	}
}

func (w *bitWriter) rice(v uint64, k int) {
	q := v >> k
	for ; q >= 32; q -= 32 {
		w.put(1<<32-1, 32)
	}
	w.put(1<<q-1, int(q)+1)
	w.put(v&(1<<k-1), k)
}

func (w *bitWriter) bytes() []byte {
	if w.n > 0 {
		w.dst = append(w.dst, byte(w.acc))
	}
	return w.dst
}

type bitReader struct {
	rest []byte
	acc  uint64
	n    int
}

// get reads n bits, at most 56.
func (r *bitReader) get(n int) (uint64, bool) {
	for r.n < n {
		if len(r.rest) == 0 {
			return 0, false
		}
		r.acc |= uint64(r.rest[0]) << r.n
		r.rest = r.rest[1:]
		r.n += 8
	}
	v := r.acc & (1<<n - 1)
	r.acc >>= n
	r.n -= n
	return v, true
}

func (r *bitReader) rice(k int) (uint64, bool) {
	var q uint64
	for {
		bit, ok := r.get(1)
		if !ok || q > uint64(maxOffset)>>k {
			return 0, false
		}
		if bit == 0 {
			break
		}
		q++
	}
	low, ok := r.get(k)
	return q<<k | low, ok
}

func count(spans []span, cut int64) int64 {
	var n int64
	for _, sp := range spans {
		if sp.from >= cut {
			break
		}
		n += min(sp.to, cut) - sp.from
	}
	return n
}

// coding is one way to encode a range of offsets: a blockKind and, for the kind sparse, a Rice coding parameter. To keep the
// search small, there are codings only for even parameters. appendSparse later tries the neighbouring values too.
type coding uint8

const (
	codingRuns coding = iota
	codingBitset
	codingSparse // the first of seven sparse codings, with Rice parameters 2, 4, ... 14
	codings      = codingSparse + 7
)

func (w coding) kind() blockKind {
	switch w {
	case codingRuns:
		return runs
	case codingBitset:
		return bitset
	}
	return sparse
}

func (w coding) parameter() int { return 2 + 2*int(w-codingSparse) }

// step is a back pointer in appendList's search for the shortest encoding. For one offset range, it holds the
// previous range's encoding and whether both ranges are in the same block.
type step uint8

const sameBlock step = 1 << 7

func (s step) coding() coding { return coding(s &^ sameBlock) }

// costs holds a size in bits for each way of encoding a range of offsets.
type costs [codings]int64

const (
	headerBits   = 32                // the size assumed for a block's header; any block that fits in a commit needs no more
	longSpan     = int64(1) << 40    // a longer offset range is always encoded as a start and a length
	infiniteCost = math.MaxInt64 / 4 // more than the size of any list
)

// appendList appends the shortest encoding of a list of offset ranges, relative to base. The first range may begin below base, and is
// then shortened. An empty list has no encoding.
func appendList(dst []byte, spans []span, base int64) []byte {
	if len(spans) == 0 {
		return dst
	}
	if spans[0].from < base {
		spans = slices.Clone(spans) // the caller's slice is shared
		spans[0].from = base
	}
	blocks := chooseBlocks(spans, base)
	dst = binary.AppendUvarint(dst, uint64(len(blocks)))
	end := base
	for _, b := range blocks {
		dst = appendBlock(dst, b.coding, b.spans, end)
		end = b.spans[len(b.spans)-1].to
	}
	return dst
}

// block is a part of a list with one coding.
type block struct {
	coding coding
	spans  []span
}

// chooseBlocks divides a list into the blocks that encode it shortest. It is a shortest-path search over the codings of each range,
// in which a change of coding costs a block header.
func chooseBlocks(spans []span, end int64) (blocks []block) {
	var cost costs
	for w := range cost {
		cost[w] = infiniteCost
	}
	steps := make([][codings]step, len(spans)) // steps[i][w] says how span i-1 is best encoded if span i has coding w
	best := codingRuns
	var least int64
	for i, sp := range spans {
		begin, stay := spanCosts(sp.from-end, sp.to-sp.from)
		next := codingRuns
		for w := range cost {
			cost[w] += stay[w]
			steps[i][w] = step(w) | sameBlock
			if fresh := least + headerBits + begin[w]; fresh < cost[w] {
				cost[w] = fresh
				steps[i][w] = step(best)
			}
			if cost[w] < cost[next] {
				next = coding(w)
			}
		}
		best = next
		least = cost[best]
		end = sp.to
	}
	for i, s := range slices.Backward(steps) {
		if s[best]&sameBlock == 0 {
			blocks = append(blocks, block{best, spans[i:]})
			spans = spans[:i]
		}
		best = s[best].coding()
	}
	slices.Reverse(blocks)
	return blocks
}

// spanCosts returns the bits that an offset range takes in each encoding, as the first range of a block and as a later one.
func spanCosts(gap, length int64) (begin, stay costs) {
	skipped := 8 * varintLen(uint64(gap))
	stay[codingRuns] = skipped + 8*varintLen(uint64(length-1))
	begin[codingRuns] = stay[codingRuns]
	gap = min(gap, longSpan)
	length = min(length, longSpan)
	stay[codingBitset] = gap + length
	begin[codingBitset] = skipped + length + 7 // rounded up to whole bytes
	for w := codingSparse; w < codings; w++ {
		k := w.parameter()
		inner := (length - 1) * int64(1+k)
		stay[w] = gap>>k + int64(1+k) + inner
		begin[w] = skipped + 8 + inner + 7
	}
	return begin, stay
}

func varintLen(v uint64) int64 { return int64(bits.Len64(v|1)+6) / 7 }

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
