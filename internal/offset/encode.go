package offset

import (
	"encoding/base64"
	"encoding/binary"
	"hash/crc32"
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

// encode returns the set as commit metadata, unless that would have more than limit characters.
func (s *Set) encode(limit int) (metadata string, fits bool) {
	return s.withReadings().encodePlain(limit)
}

// encodePlain is like encode, but does not add the segment with the Readings.
func (s *Set) encodePlain(limit int) (metadata string, fits bool) {
	most := encoding.DecodedLen(min(max(limit, len(prefix)), maxMetadata) - len(prefix))
	segments := slices.Clone(s.segments)
	if len(s.skips) > 0 {
		segments = append(segments, s.skipSegment())
	}
	slices.SortStableFunc(segments, compareSegments)
	tooLong := func(seg segment) bool { return len(seg.pending)+len(seg.done) > 4*most } // A range takes at least two bits.
	if len(segments) > maxSegments || slices.ContainsFunc(segments, tooLong) {
		return "", false
	}

	b := s.appendHeader(nil, len(segments))
	version := prefix
	if s.needsDS2() {
		version = prefix2
		b = s.appendControls(b, most/receiptsDivisor)
	}
	if s.judgedAll {
		version = prefix3
		b = s.appendVerdicts(b, most/verdictsDivisor)
	}
	var due int64
	for i := range segments {
		b = segments[i].append(b, s.Offset, due)
		due = segments[i].nextDue(due)
	}
	b = binary.LittleEndian.AppendUint32(b, crc32.Checksum(b, castagnoli))
	if len(b) > most {
		return "", false
	}
	return version + encoding.EncodeToString(b), true
}

func (s *Set) appendHeader(dst []byte, segments int) []byte {
	dst = append(dst, s.TopicID[:]...)
	dst = binary.LittleEndian.AppendUint64(dst, s.Fingerprint)
	dst = binary.LittleEndian.AppendUint64(dst, s.storedNonce())
	dst = s.appendOffset(dst)
	if s.Hold == nil {
		return binary.AppendUvarint(dst, uint64(segments))
	}
	return s.Hold.append(binary.AppendUvarint(dst, uint64(segments+holdCount)), s.Offset)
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

func (s *segment) append(dst []byte, offset, due int64) []byte {
	at := len(dst)
	flags := byte(0)
	dst = append(dst, flags)
	dst = binary.AppendUvarint(dst, uint64(s.from-offset))
	dst = binary.AppendUvarint(dst, uint64(s.to-s.from))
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
	if len(s.pending) > 0 {
		flags |= flagPending
		dst = appendList(dst, s.pending, s.from)
	}
	if len(s.done) > 0 {
		flags |= flagDone
		dst = appendList(dst, s.done, s.from)
	}
	dst[at] = flags
	return dst
}

func (s *segment) appendHorizon(dst []byte, done Key, offset int64) []byte {
	return binary.AppendVarint(binary.AppendVarint(dst, s.horizon.Due-done.Due), done.Offset-offset)
}
