package store

import (
	"cmp"
	"context"
	"database/sql"
	"maps"
	"slices"
	"strings"
	"unicode/utf8"
)

// imprint is a Bloom filter for text search. It covers one block of consecutive offsets, and holds every
// four-byte sequence in their incidents' messages and details. A search for a rare text can thus skip most
// blocks. A full-text index is not used, because it would take longer to write than all other data together.
type imprint []byte

const (
	blockSize   = 1024    // the number of consecutive offsets that share one Bloom filter
	imprintBits = 1 << 16 // the size of a Bloom filter; a full block sets about a tenth of the bits
	gramSize    = 4
)

// gram hashes the first four bytes of s to a bit index in a Bloom filter, by multiplicative hashing.
func gram(s string) uint32 {
	return (uint32(s[0]) | uint32(s[1])<<8 | uint32(s[2])<<16 | uint32(s[3])<<24) * 2654435761 >> 16
}

func (p imprint) add(text string) {
	text = strings.ToLower(text)
	for i := range len(text) - gramSize + 1 {
		bit := gram(text[i:])
		p[bit/8] |= 1 << (bit % 8)
	}
}

// merge returns the union of two Bloom filters. If their sizes differ, it returns an empty filter, which matches any text.
func (p imprint) merge(other imprint) imprint {
	if len(other) != len(p) {
		return imprint{}
	}
	for i, bits := range other {
		p[i] |= bits
	}
	return p
}

func (p imprint) has(grams []uint32) bool {
	return len(p) == 0 || !slices.ContainsFunc(grams, func(bit uint32) bool { return p[bit/8]&(1<<(bit%8)) == 0 })
}

// gramsOf returns the Bloom filter bits to test when searching for a substring: one for each four-byte sequence in
// it. It skips sequences that are not ASCII, because databases convert such letters to lower case differently.
func gramsOf(part string) (grams []uint32) {
	part = strings.ToLower(part)
	for i := range len(part) - gramSize + 1 {
		if !strings.ContainsFunc(part[i:i+gramSize], func(r rune) bool { return r >= utf8.RuneSelf }) {
			grams = append(grams, gram(part[i:]))
		}
	}
	slices.Sort(grams)
	return slices.Compact(grams)
}

// block is blockSize consecutive offsets of a partition, with the Bloom filter of their incidents' texts.
type block struct {
	log, number int64
	last        int64 // when the block's newest incident was dead-lettered
	bits        imprint
}

var imprintColumns = []column{{"log", numbers}, {"block", numbers}, {"last", numbers}, {"bits", blobs}}

func updateImprints(ctx context.Context, t *txn, dead []*incoming) error {
	blocks := make(map[int64]map[int64]*block) // by partition row id and block number
	for _, d := range dead {
		number := d.Position.Offset / blockSize
		b := blocks[d.log][number]
		if b == nil {
			if blocks[d.log] == nil {
				blocks[d.log] = make(map[int64]*block)
			}
			b = &block{log: d.log, number: number, last: millis(d.Died), bits: make(imprint, imprintBits/8)}
			blocks[d.log][number] = b
		}
		b.last = max(b.last, millis(d.Died))
		b.bits.add(clean(d.Message))
		b.bits.add(clean(d.Detail))
	}
	var rows [][]any
	for log, some := range blocks {
		if err := mergeStored(ctx, t, log, some); err != nil {
			return err
		}
		for _, b := range some {
			rows = append(rows, []any{b.log, b.number, b.last, []byte(b.bits)})
		}
	}
	return t.engine.insert(ctx, t.Tx, "imprint", imprintColumns, rows,
		"on conflict (log, block) do update set last = excluded.last, bits = excluded.bits")
}

// mergeStored merges each block's stored Bloom filter into the one built from the block's new incidents.
func mergeStored(ctx context.Context, t *txn, log int64, blocks map[int64]*block) error {
	list := slices.Collect(maps.Keys(blocks))
	stored, err := all(ctx, t, sqlf("select log, block, last, bits from imprint where log = ? and block in "+ids(list), log), scanBlock)
	for _, old := range stored {
		b := blocks[old.number]
		b.last = max(b.last, old.last)
		b.bits = b.bits.merge(old.bits)
	}
	return err
}

func scanBlock(row *sql.Rows) (b block, err error) {
	err = row.Scan(&b.log, &b.number, &b.last, (*[]byte)(&b.bits))
	return b, err
}

// A text search reads only the offset blocks whose Bloom filters match, if there are at most fewBlocks of them or at most a
// quarter of all blocks. If more match, the text is so common that a plain scan finds it quickly.
const fewBlocks = 32

// blocksWith returns the blocks of offsets that may contain text and have an incident at or after since, newest
// first. It returns nil if the Bloom filters cannot narrow the search, and an empty slice if no block matches.
func blocksWith(ctx context.Context, t *txn, text string, since int64) ([]block, error) {
	grams := gramsOf(text)
	if len(grams) == 0 {
		return nil, nil
	}
	found := []block{}
	seen := 0
	_, err := all(ctx, t, sqlf("select log, block, last, bits from imprint where last >= ?", since), func(row *sql.Rows) (_ struct{}, err error) {
		b, err := scanBlock(row)
		seen++
		if err == nil && b.bits.has(grams) {
			b.bits = nil
			found = append(found, b)
		}
		return struct{}{}, err
	})
	if len(found) > max(fewBlocks, seen/4) {
		return nil, err
	}
	slices.SortFunc(found, func(a, b block) int {
		return cmp.Or(cmp.Compare(b.last, a.last), cmp.Compare(a.log, b.log), cmp.Compare(a.number, b.number))
	})
	return found, err
}

// deleteImprints deletes a partition's Bloom filters for the offsets below its oldest remaining incident.
func deleteImprints(ctx context.Context, t *txn, log int64) error {
	_, err := do(ctx, t, sqlf("delete from imprint where log = ? and block < coalesce((select min(off) from incident where log = ?), ?) / ?",
		log, log, int64(1)<<62, blockSize))
	return err
}
