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
