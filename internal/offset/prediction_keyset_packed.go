package offset

import (
	"encoding/binary"
	"slices"
)

// Compact saves memory at the cost of time. Under predicted progress, a due backlog then takes about 4 B a record instead of 16.
func (t *Tracker) Compact() {
	for _, l := range t.prediction.open.lanes {
		l.keys.compact()
	}
}

// packedKeys are a block's keys, each as its difference from the one before. Overflows cancel out.
type packedKeys struct {
	first, last Key
	data        []byte
}

func (p *packedKeys) bytes() int64 { return packedKeysBytes + int64(cap(p.data)) }

// decode fills dst with the first keys.
func (p *packedKeys) decode(dst []Key) []Key {
	r := reader{rest: p.data}
	k := p.first
	for i := range dst {
		k.Due += r.varint()
		k.Offset += r.varint()
		dst[i] = k
	}
	return dst
}

// compact packs all blocks but the first and the last, where most changes are.
func (s *keySet) compact() {
	for i := 1; i < len(s.blocks)-1; i++ {
		if b := &s.blocks[i]; b.packed == nil {
			s.pack(b)
		}
	}
}

func (s *keySet) pack(b *block) {
	data := make([]byte, 0, maxBlockKeys*keyBytes)
	previous := b.min()
	for _, k := range b.keys() {
		data = binary.AppendVarint(data, k.Due-previous.Due)
		data = binary.AppendVarint(data, k.Offset-previous.Offset)
		previous = k
	}
	s.recycle(b.buf)
	*b = block{hi: b.len(), packed: &packedKeys{first: b.min(), last: b.max(), data: slices.Clone(data)}}
	s.packed += b.packed.bytes()
}

// unpack returns block i, ready to be changed.
func (s *keySet) unpack(i int) *block {
	b := &s.blocks[i]
	if b.packed != nil {
		b.buf = make([]Key, maxBlockKeys)
		b.packed.decode(b.buf[:b.hi])
		s.keys += maxBlockKeys
		s.packed -= b.packed.bytes()
		b.packed = nil
	}
	return b
}
