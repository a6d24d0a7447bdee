package offset

import (
	"encoding/base64"
	"encoding/binary"
	"hash/crc32"
	"math"
	"slices"
)

// Commit metadata is a prefix, followed by the base64url encoding of
//
//	topic id 16, fingerprint 8, nonce 8, offset uvarint, number of segments (16 more if
//	there is a hold) uvarint, the hold, from ds2 on the controls, in ds3 the
//	verdicts, the segments, CRC-32C 4
//
// and the controls:
//
//	floor uvarint, number of receipts uvarint, and each: the control record's offset
//	uvarint, length uvarint, its outcomes
//
// and the verdicts:
//
//	judged uvarint, known from uvarint, 1 and the list of rejected copies or 0
//
// and a hold:
//
//	from - offset varint, below - offset varint, due varint, decided 1, since varint
//
// and a segment:
//
//	flags 1, from - offset uvarint, to - from uvarint,
//	if it has a horizon: due - the last segment's varint, offset - the set's varint,
//	if it has lanes: their number - 1 uvarint, and each: id 8, the horizon's due - due
//	varint, offset - the set's varint,
//	if it has partitions: their number - 1 uvarint, and each: the lane's id 8, index
//	uvarint, of how many uvarint, the horizon as that of a lane, if flagged the partitioner uvarint,
//	if it has them: the list pending, the list done
//
// All of it is ASCII, so that brokers that count characters and those that count bytes
// agree on the length.
const (
	prefix      = "ds1."
	prefix2     = "ds2." // adds Set.Floor, the results of cancel requests, partitioner ids, and any number of lanes
	prefix3     = "ds3." // like ds2, and also stores which copies of pending records were accepted
	headerBytes = 16 + 8 + 8
	sumBytes    = 4
	minBytes    = headerBytes + 1 + 1 + sumBytes
	holdCount   = 16 // added to the encoded number of segments to signal that a Hold follows; must exceed maxSegments
	holdBytes   = 4*binary.MaxVarintLen64 + 1
)

const (
	flagStale = 1 << iota
	flagWhole
	flagHorizon
	flagLanes
	flagPending
	flagDone
	flagParts
	flagPartitioners // from format ds2 on: each target partition's entry ends with the id of its partitioner
)

var (
	encoding   = base64.RawURLEncoding.Strict()
	castagnoli = crc32.MakeTable(crc32.Castagnoli)
)

// segmentPlan is one offset range of a commit, with the shortest encodings of its lists of pending and done offsets.
type segmentPlan struct {
	segment
	pending listPlan
	done    listPlan
}

// setPlan is a Set that is prepared for encoding. To meet a size limit, it can leave out the highest offsets.
type setPlan struct {
	set      *Set
	segments []segmentPlan // sorted by their first offset
	controls []byte        // the encoded data about cancel requests and copies; nil in metadata format ds1
	most     int           // the size limit in bytes
	cut      int64         // offsets from here on are not written
}

// newSetPlan prepares a set for encoding. most is the size limit in bytes.
func newSetPlan(s *Set, most int) setPlan {
	p := setPlan{set: s, most: most, cut: math.MaxInt64}
	if s.needsDS2() {
		p.controls = s.appendControls(nil, most/receiptsDivisor)
	}
	if s.judgedAll {
		p.controls = s.appendVerdicts(p.controls, most/verdictsDivisor)
	}
	segments := s.segments
	if len(s.skips) > 0 {
		segments = append(slices.Clip(segments), s.skipSegment())
	}
	slices.SortStableFunc(segments, compareSegments)
	if len(segments) > maxSegments {
		p.cut = segments[maxSegments].from
		segments = segments[:maxSegments]
	}
	for _, seg := range segments {
		p.segments = append(p.segments, segmentPlan{
			segment: seg,
			pending: newListPlan(p.capList(seg.pending), seg.from),
			done:    newListPlan(p.capList(seg.done), seg.from),
		})
	}
	return p
}

// capList truncates a list that has more offset ranges than could fit in the commit, where a range takes at least two bits.
// It also lowers p.cut, so that the commit leaves out all offsets from the first dropped range on.
func (p *setPlan) capList(spans []span) []span {
	if most := 4 * p.most; len(spans) > most {
		p.cut = min(p.cut, spans[most].from)
		spans = spans[:most]
	}
	return spans
}

// fit lowers p.cut, the first offset that the commit leaves out, just far enough that the encoded set is sure to fit.
func (p *setPlan) fit() {
	lo := p.set.Offset
	hi := lo
	for i := range p.segments {
		hi = max(hi, min(p.segments[i].to, p.cut))
	}
	for lo < hi {
		mid := lo + (hi-lo+1)/2
		if p.size(mid) <= int64(p.most) {
			lo = mid
		} else {
			hi = mid - 1
		}
	}
	p.cut = lo
}

// size returns an upper bound on the commit's size in bytes if it describes only the offsets below cut. The result
// never shrinks as cut grows.
func (p *setPlan) size(cut int64) int64 {
	n := headerBytes + int64(len(p.set.appendOffset(nil))) + 1 + int64(len(p.controls)) + sumBytes
	if p.set.Hold != nil {
		n += holdBytes
	}
	for i := range p.segments {
		s := &p.segments[i]
		if s.from >= cut {
			break
		}
		n += 1 + varintLen(uint64(s.from-p.set.Offset)) + varintLen(uint64(s.to-s.from))
		n += 2*binary.MaxVarintLen64 + 1 + int64(len(s.lanes))*(8+2*binary.MaxVarintLen64)
		n += 1 + int64(len(s.parts))*(8+3*binary.MaxVarintLen32+2*binary.MaxVarintLen64)
		n += s.pending.size(cut) + s.done.size(cut)
	}
	return n
}

// append appends the set's encoding to dst. It leaves out the offsets at or above p.cut.
func (p *setPlan) append(dst []byte) []byte {
	s := p.set
	dst = append(dst, s.TopicID[:]...)
	dst = binary.LittleEndian.AppendUint64(dst, s.Fingerprint)
	dst = binary.LittleEndian.AppendUint64(dst, s.storedNonce())
	dst = s.appendOffset(dst)
	n := 0
	for n < len(p.segments) && p.segments[n].from < p.cut {
		n++
	}
	if s.Hold != nil {
		dst = binary.AppendUvarint(dst, uint64(n+holdCount))
		dst = s.Hold.append(dst, s.Offset)
	} else {
		dst = binary.AppendUvarint(dst, uint64(n))
	}
	dst = append(dst, p.controls...)
	var due int64
	for i := range p.segments[:n] {
		dst = p.segments[i].append(dst, s.Offset, due, p.cut)
		due = p.segments[i].nextDue(due)
	}
	return binary.LittleEndian.AppendUint32(dst, crc32.Checksum(dst, castagnoli))
}

// append encodes the hold, with its offsets relative to the set's watermark.
func (h *Hold) append(dst []byte, offset int64) []byte {
	dst = binary.AppendVarint(dst, h.From-offset)
	dst = binary.AppendVarint(dst, h.Below-offset)
	dst = binary.AppendVarint(dst, h.Due)
	decided := byte(0)
	if h.Decided {
		decided = 1
	}
	dst = append(dst, decided)
	return binary.AppendVarint(dst, h.Since)
}

// worthStoring reports whether the segment covers some offsets, and has a due-time cutoff or a list of done offsets for them.
func (s *segment) worthStoring() bool {
	return s.from < s.to && (s.horizon != noKey || len(s.done) > 0)
}

// nextDue returns the base for the next segment's due time, which is encoded as a difference from that base. The base is this
// segment's horizon. If the horizon is missing or is not a real time, the base stays at the parameter due.
func (s *segment) nextDue(due int64) int64 {
	if s.horizon == noKey || s.horizon.Due == Refused {
		return due
	}
	return s.horizon.Due
}

func (s *segmentPlan) append(dst []byte, offset, due, cut int64) []byte {
	at := len(dst)
	flags := byte(0)
	dst = append(dst, flags)
	dst = binary.AppendUvarint(dst, uint64(s.from-offset))
	dst = binary.AppendUvarint(dst, uint64(min(s.to, cut)-s.from))
	if s.stale || s.lenient { // The segment was taken over from an earlier commit, written under other parsing settings.
		flags |= flagStale
	}
	if s.whole {
		flags |= flagWhole
	}
	// The differences below may overflow. That is harmless, because decoding adds them back with the same wrap-around.
	if s.horizon != noKey {
		flags |= flagHorizon
		dst = binary.AppendVarint(dst, s.horizon.Due-due)
		dst = binary.AppendVarint(dst, s.horizon.Offset-offset)
	}
	if len(s.lanes) > 0 {
		flags |= flagLanes
		dst = binary.AppendUvarint(dst, uint64(len(s.lanes)-1))
		for _, l := range s.lanes {
			dst = binary.LittleEndian.AppendUint64(dst, l.id)
			dst = s.appendHorizon(dst, l.done, offset)
		}
	}
	if len(s.parts) > 0 {
		flags |= flagParts
		if s.namesPartitioners() {
			flags |= flagPartitioners
		}
		dst = binary.AppendUvarint(dst, uint64(len(s.parts)-1))
		for _, p := range s.parts {
			dst = binary.LittleEndian.AppendUint64(dst, p.lane)
			dst = binary.AppendUvarint(dst, uint64(p.part.Index))
			dst = binary.AppendUvarint(dst, uint64(p.part.Of))
			dst = s.appendHorizon(dst, p.done, offset)
			if flags&flagPartitioners != 0 {
				dst = binary.AppendUvarint(dst, uint64(p.partitioner))
			}
		}
	}
	if s.pending.below(cut) > 0 {
		flags |= flagPending
		dst = s.pending.append(dst, cut)
	}
	if s.done.below(cut) > 0 {
		flags |= flagDone
		dst = s.done.append(dst, cut)
	}
	dst[at] = flags
	return dst
}

func (s *segmentPlan) appendHorizon(dst []byte, done Key, offset int64) []byte {
	return binary.AppendVarint(binary.AppendVarint(dst, s.horizon.Due-done.Due), done.Offset-offset)
}

// encode returns the set as commit metadata of at most limit characters. It also returns the offset from which completed records
// had to be left out to fit.
func (s *Set) encode(limit int) (string, int64) { return s.withReadings().encodePlain(limit) }

// encodePlain returns the set as commit metadata of at most limit characters, and the first offset that it left out to fit.
// Unlike encode, it does not add the extra segment that says how record headers were parsed (Readings).
func (s *Set) encodePlain(limit int) (string, int64) {
	limit = min(max(limit, len(prefix)), maxMetadata)
	most := encoding.DecodedLen(limit - len(prefix))
	if most < minBytes {
		return "", s.Offset
	}
	p := newSetPlan(s, most)
	b := p.append(nil)
	if len(b) > most {
		p.fit()
		b = p.append(b[:0])
		if len(b) > most {
			return "", s.Offset // the header itself is too long
		}
	}
	switch {
	case s.judgedAll:
		return prefix3 + encoding.EncodeToString(b), p.cut
	case p.controls != nil:
		return prefix2 + encoding.EncodeToString(b), p.cut
	}
	return prefix + encoding.EncodeToString(b), p.cut
}
