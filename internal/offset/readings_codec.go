package offset

import (
	"encoding/binary"
	"slices"
)

// A commit stores its header-parsing settings (Readings) in two places within formats ds1 to ds3. The first is the upper half
// of the nonce, which is readingsTag, plus 1 if names are now per-key. The second is used only if a record above the watermark
// needs more detail. It is an extra first segment, which covers one offset and lists it as pending. Its lane entries are only
// containers (see lanesOf) for these fields:
//
//	readingsVersion 1, flags 1, pinned end uvarint, nulls from uvarint, nulls end uvarint, an unused varint,
//	number of changes uvarint, and each: its distance from the one before uvarint,
//	if flagged: the real hold; strict from uvarint
//
// The segment is also written whenever "strict from" is above 0, because copies and histories need that offset after the watermark
// has passed it. If it is 0, the varint of the commit's own offset has a needless byte instead.
//
// A writer that knows no Readings may have copied that segment into its own commit. The nonce then lacks readingsTag, which shows
// that the segment is outdated.

const (
	readingsTag     = 0x72656164 // must be even, because the lowest bit says whether names are per-key
	readingsVersion = 0x81       // first byte of this part of the metadata; the link to the progress topic starts with another (pointerVersion)
	// nullsLane is a dummy lane id. In stored commits it labels a list of completed offsets for a reader that ignores Readings.
	nullsLane = listLane + 1
)

const (
	readingsHolds = 1 << iota // only read: the commit's Hold is meant for a reader that ignores Readings
	readingsRealHold
	readingsStrict
)

// storedNonce returns the nonce, the number by which a writer recognises its own commits. Once the header-parsing settings are
// known, the nonce's upper half is a tag that says whether a delay-name matches only within one record key.
func (s *Set) storedNonce() uint64 {
	if !s.readings.Known() {
		return s.Nonce
	}
	tag := uint64(readingsTag)
	if s.readings.perKey {
		tag++
	}
	return tag<<32 | uint64(uint32(s.Nonce))
}

// readingsOfNonce decodes the header-parsing settings that storedNonce put into the upper half of a commit's nonce.
func readingsOfNonce(nonce uint64) Readings {
	if nonce>>33 != readingsTag>>1 {
		return Readings{}
	}
	return Readings{writer: currentWriter, perKey: nonce>>32&1 == 1}
}

// withReadings returns the set with an extra first segment that stores its header-parsing settings, if a record above the
// watermark depends on them.
func (s *Set) withReadings() *Set {
	r := s.readings
	if max(r.pinnedEnd, r.nullsFrom, r.nullsEnd) <= s.Offset {
		if r.strict.from == 0 {
			return s
		}
		r = Readings{strict: r.strict}
	}
	b := []byte{readingsVersion, 0}
	for _, offset := range [...]int64{r.pinnedEnd, r.nullsFrom, r.nullsEnd} {
		b = binary.AppendUvarint(b, uint64(offset))
	}
	b = binary.AppendUvarint(binary.AppendVarint(b, 0), uint64(len(r.changes)))
	var last int64
	for _, at := range r.changes {
		b = binary.AppendUvarint(b, uint64(at-last))
		last = at
	}
	if r.strict.from > 0 {
		b[1] |= readingsStrict
		b = binary.AppendUvarint(b, uint64(r.strict.from))
	}
	first := span{s.Offset, s.Offset + 1}
	seg := segment{from: first.from, to: first.to, horizon: noKey, pending: []span{first}, lanes: lanesOf(b, s.Offset)}
	with := *s
	with.segments = slices.Concat([]segment{seg}, s.segments)
	return &with
}

func (s *segment) hasReadings() bool { return s.packs(readingsVersion) }

func (s *segment) listsForNulls() bool { return s.isList(nullsLane) }

// readReadings unpacks the header-parsing settings that withReadings stored in seg. It ignores a segment that a writer without
// Readings has copied from an earlier commit. It returns false if the segment is damaged.
func (s *Set) readReadings(seg *segment) bool {
	if !s.readings.Known() {
		return true
	}
	b := bytesOf(seg.lanes, s.Offset)
	flags := b[1]
	r := reader{rest: b[2:]}
	into := &s.readings
	into.pinnedEnd = r.offset()
	into.nullsFrom = r.offset()
	into.nullsEnd = r.offset()
	r.varint() // unused
	into.changes = nil
	var at int64
	for range r.count(maxScopeChanges + 1) {
		at += r.offset()
		if at > into.pinnedEnd {
			return false
		}
		into.changes = append(into.changes, at)
	}
	if flags&readingsHolds != 0 {
		s.Hold = nil
		if flags&readingsRealHold != 0 {
			s.Hold = r.hold(s.Offset)
		}
	}
	if flags&readingsStrict != 0 {
		into.strict = strictness{known: true, from: r.offset()}
	}
	return !r.bad
}

// appendOffset appends the set's watermark, with a needless byte if ambiguous delays are refused in the whole log.
func (s *Set) appendOffset(dst []byte) []byte {
	dst = binary.AppendUvarint(dst, uint64(s.Offset))
	if s.readings.strict != (strictness{known: true}) {
		return dst
	}
	dst[len(dst)-1] |= continuationBit
	return append(dst, 0)
}

// readOffset reads what appendOffset has written.
func (s *Set) readOffset(r *reader) {
	size := len(r.rest)
	s.Offset = r.offset()
	isPadded := int64(size-len(r.rest)) > varintLen(uint64(s.Offset))
	s.readings.strict.known = isPadded && s.readings.Known()
}
