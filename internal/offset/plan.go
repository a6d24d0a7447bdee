package offset

import (
	"encoding/binary"
	"math"
	"math/bits"
	"slices"
)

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

// step is a back pointer in listPlan's search for the shortest encoding. For one offset range, it holds the
// previous range's encoding and whether both ranges are in the same block.
type step uint8

const sameBlock step = 1 << 7

func (s step) coding() coding { return coding(s &^ sameBlock) }

// costs holds a size in bits for each way of encoding a range of offsets.
type costs [codings]int64

const (
	headerBits   = 32                // the size assumed for a block's header; any block that fits in a commit needs no more
	listBytes    = 5                 // the most bytes that a list's count of blocks takes
	longSpan     = int64(1) << 40    // a longer offset range is always encoded as a start and a length
	infiniteCost = math.MaxInt64 / 4 // more than the size of any list
)

// listPlan finds the shortest encoding of a list of offset ranges, and of each prefix of the list. It uses a
// shortest-path search over the possible encodings of each range, in which a change of encoding costs a new block header.
type listPlan struct {
	spans []span
	base  int64
	cost  []int64         // cost[i] is the bits that the first i spans take
	steps [][codings]step // steps[i][w] says how span i-1 is best encoded if span i uses coding w
	last  []coding        // last[i] is the coding of span i if the list ends there
}

// newListPlan finds the shortest encoding of spans, with offsets relative to base. Offsets below base are left out.
func newListPlan(spans []span, base int64) listPlan {
	if len(spans) > 0 && spans[0].from < base {
		spans = slices.Clone(spans) // the caller's slice is shared
		spans[0].from = base
	}
	p := listPlan{
		spans: spans, base: base,
		cost:  make([]int64, len(spans)+1),
		steps: make([][codings]step, len(spans)),
		last:  make([]coding, len(spans)),
	}
	var cost costs
	for w := range cost {
		cost[w] = infiniteCost
	}
	end := base
	best := codingRuns
	for i, sp := range spans {
		begin, stay := spanCosts(sp.from-end, sp.to-sp.from)
		before := p.cost[i] + headerBits
		steps := &p.steps[i]
		next := codingRuns
		for w := range cost {
			c := cost[w] + stay[w]
			steps[w] = step(w) | sameBlock
			if fresh := before + begin[w]; fresh < c {
				c = fresh
				steps[w] = step(best)
			}
			cost[w] = c
			if c < cost[next] {
				next = coding(w)
			}
		}
		best = next
		p.last[i] = best
		p.cost[i+1] = cost[best]
		end = sp.to
	}
	return p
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

func (p *listPlan) below(cut int64) int {
	i, _ := slices.BinarySearchFunc(p.spans, cut, func(s span, cut int64) int {
		if s.from < cut {
			return -1
		}
		return 1
	})
	return i
}

// size returns an upper bound on the list's encoded bytes if only its offsets less than cut are encoded.
func (p *listPlan) size(cut int64) int64 {
	n := p.below(cut)
	if n == 0 {
		return 0
	}
	return listBytes + (p.cost[n]+7)/8
}

// append appends the encoding of the list's offsets that are less than cut to dst. It appends nothing if there are none.
func (p *listPlan) append(dst []byte, cut int64) []byte {
	n := p.below(cut)
	if n == 0 {
		return dst
	}
	spans := p.spans[:n]
	if last := spans[n-1]; last.to > cut {
		spans = slices.Clone(spans)
		spans[n-1].to = cut
	}
	var begins []int // the index of each block's first span, last block first
	var how []coding
	w := p.last[n-1]
	for i := n - 1; i >= 0; i-- {
		s := p.steps[i][w]
		if s&sameBlock == 0 {
			begins = append(begins, i)
			how = append(how, w)
		}
		w = s.coding()
	}
	dst = binary.AppendUvarint(dst, uint64(len(begins)))
	end := p.base
	for b, from := range slices.Backward(begins) {
		to := n
		if b > 0 {
			to = begins[b-1]
		}
		dst = appendBlock(dst, how[b], spans[from:to], end)
		end = spans[to-1].to
	}
	return dst
}
