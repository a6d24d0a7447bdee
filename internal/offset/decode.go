package offset

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"math"
	"strings"
)

// Errors from decoding commit metadata. After any of them, no record above the committed offset is known to be done.
var (
	// ErrNone means that the commit has no metadata.
	ErrNone = errors.New("no commit metadata")
	// ErrForeign means that another program wrote the metadata.
	ErrForeign = errors.New("commit metadata was written by another program")
	// ErrVersion means that the metadata has a format version that this release cannot read.
	ErrVersion = errors.New("commit metadata has an unknown version")
	// ErrDamaged means that the metadata is truncated or corrupt.
	ErrDamaged = errors.New("damaged commit metadata")
	// ErrOtherTopic means that the metadata was copied from another cluster, or the topic was recreated.
	ErrOtherTopic = errors.New("commit metadata belongs to another topic of the same name")
	// ErrOtherOffset means that the committed offset was changed and the old metadata was kept.
	ErrOtherOffset = errors.New("commit metadata belongs to another offset")
)

const (
	// maxOffset is the largest offset allowed in commit metadata, so that sums of offsets cannot overflow.
	maxOffset = int64(1) << 60
	// maxMetadata bounds the length of commit metadata. Brokers allow 4096 characters by default.
	maxMetadata = 1 << 24
)

// Decode reads the metadata that was committed with an offset of a topic.
func Decode(metadata string, id TopicID, committed int64) (*Set, error) {
	s, _, err := parse(metadata)
	if err != nil {
		return nil, err
	}
	if !s.TopicID.Matches(id) {
		return nil, fmt.Errorf("%w: written for topic id %s, the current id is %s", ErrOtherTopic, s.TopicID, id)
	}
	if s.Offset != committed {
		return nil, fmt.Errorf("%w: written with offset %d, the committed offset is %d", ErrOtherOffset, s.Offset, committed)
	}
	return s, nil
}

// Copied reports whether a commit was written for another log and copied here, as by a mirroring tool. It also returns the
// offset from which to read this log; -1 means the log's start.
//
// The metadata repeats the committed offset, and a mirror translates only the committed offset. If the two differ, reading starts
// at the committed offset. The exception is a commit with held records: they may lie lower, so the whole log is read.
// If the two are equal, the whole log is read too, because the commit may be left over from a deleted topic of the same name.
func Copied(metadata string, id TopicID, committed int64) (from int64, copied bool) {
	s, _, err := parse(metadata)
	switch {
	case err != nil, s.TopicID == id && id != TopicID{}:
		return -1, false
	case s.Offset == committed:
		return -1, !s.TopicID.Matches(id)
	case s.Hold != nil:
		return -1, true
	}
	return committed, true
}

// parse decodes commit metadata. It also returns the size and encoding of each offset range in the
// metadata, for Inspect to show.
func parse(metadata string) (*Set, []layout, error) {
	body, err := unwrap(metadata)
	if err != nil {
		return nil, nil, err
	}
	r := reader{rest: body, laneLimit: maxLanes}
	s := &Set{}
	copy(s.TopicID[:], r.bytes(len(s.TopicID)))
	s.Fingerprint = r.uint64()
	s.Nonce = r.uint64()
	s.readings = readingsOfNonce(s.Nonce)
	s.readOffset(&r)
	n := r.count(holdCount + maxSegments)
	if n >= holdCount {
		s.Hold = r.hold(s.Offset)
		n -= holdCount
	}
	if n > maxSegments {
		r.fail()
		n = 0
	}
	if Version(metadata) >= 2 {
		r.ds2 = true
		r.laneLimit = len(body)
		r.controls(s)
	}
	if Version(metadata) == 3 {
		r.verdicts(s)
	}
	var (
		layouts []layout
		due     int64
		from    = s.Offset
	)
	for i := range n {
		size := len(r.rest)
		var lay layout
		seg := r.segment(s.Offset, due, &lay)
		if r.bad || seg.from < from {
			return nil, nil, fmt.Errorf("%w: segment %d", ErrDamaged, i+1)
		}
		lay.bytes = size - len(r.rest)
		due = seg.nextDue(due)
		from = seg.from
		switch {
		case seg.listsSkips():
			s.skips = union(s.skips, seg.done)
			s.skipsDone = seg.greatest()
		case seg.hasReadings():
			if !s.readReadings(&seg) {
				return nil, nil, fmt.Errorf("%w: segment %d", ErrDamaged, i+1)
			}
		case seg.listsForNulls() && s.readings.Known(): // Only a reader that ignores Readings needs this list.
		case seg.isPointer():
			s.readPointer(&seg)
		default:
			s.segments = append(s.segments, seg)
			layouts = append(layouts, lay)
		}
	}
	if r.bad || len(r.rest) > 0 {
		return nil, nil, fmt.Errorf("%w: wrong length", ErrDamaged)
	}
	return s, layouts, nil
}

// unwrap checks the prefix, the base64 encoding and the checksum of commit metadata, and returns the binary body.
func unwrap(metadata string) ([]byte, error) {
	if metadata == "" {
		return nil, ErrNone
	}
	if Version(metadata) == 0 {
		if v, found := otherVersion(metadata); found {
			return nil, fmt.Errorf("%w: %s", ErrVersion, v)
		}
		return nil, ErrForeign
	}
	text := metadata[len(prefix):]
	if len(text) > maxMetadata {
		return nil, fmt.Errorf("%w: %d characters", ErrDamaged, len(metadata))
	}
	b, err := encoding.DecodeString(text)
	if err != nil || strings.ContainsAny(text, "\r\n") {
		return nil, fmt.Errorf("%w: not base64url", ErrDamaged)
	}
	if len(b) < minBytes {
		return nil, fmt.Errorf("%w: truncated", ErrDamaged)
	}
	body := b[:len(b)-sumBytes]
	sum := binary.LittleEndian.Uint32(b[len(body):])
	if crc32.Checksum(body, castagnoli) != sum {
		return nil, fmt.Errorf("%w: wrong checksum", ErrDamaged)
	}
	return body, nil
}

// otherVersion returns the format version N of commit metadata that begins with "dsN.".
func otherVersion(metadata string) (string, bool) {
	head, _, hasDot := strings.Cut(metadata, ".")
	digits, ours := strings.CutPrefix(head, "ds")
	if !hasDot || !ours {
		return "", false
	}
	return digits, isVersionNumber(digits)
}

func isVersionNumber(text string) bool {
	return text != "" && len(text) <= 4 && strings.Trim(text, "0123456789") == ""
}

// reader decodes binary fields. After the first error it sets bad, and every later read returns zero.
type reader struct {
	rest      []byte
	bad       bool
	ds2       bool
	laneLimit int // decoding fails if one offset range of the commit has entries for more lanes than this
}

func (r *reader) fail() {
	r.bad = true
	r.rest = nil
}

func (r *reader) bytes(n int) []byte {
	if n > len(r.rest) {
		r.fail()
		return nil
	}
	b := r.rest[:n]
	r.rest = r.rest[n:]
	return b
}

func (r *reader) byte() byte {
	if b := r.bytes(1); b != nil {
		return b[0]
	}
	return 0
}

func (r *reader) uint64() uint64 {
	if b := r.bytes(8); b != nil {
		return binary.LittleEndian.Uint64(b)
	}
	return 0
}

func (r *reader) uvarint() uint64 {
	v, n := binary.Uvarint(r.rest)
	if n <= 0 {
		r.fail()
		return 0
	}
	r.rest = r.rest[n:]
	return v
}

func (r *reader) varint() int64 {
	v, n := binary.Varint(r.rest)
	if n <= 0 {
		r.fail()
		return 0
	}
	r.rest = r.rest[n:]
	return v
}

// offset reads an offset or a distance between offsets, and fails if it is above maxOffset.
func (r *reader) offset() int64 {
	v := r.uvarint()
	if v > uint64(maxOffset) {
		r.fail()
		return 0
	}
	return int64(v)
}

func (r *reader) count(most int) int {
	v := r.uvarint()
	if v > uint64(most) {
		r.fail()
		return 0
	}
	return int(v)
}

func (r *reader) hold(offset int64) *Hold {
	h := &Hold{From: r.varint() + offset, Below: r.varint() + offset, Due: r.varint()}
	decided := r.byte()
	h.Since = r.varint()
	h.Decided = decided == 1
	validRange := 0 <= h.From && h.From <= h.Below && h.Below <= maxOffset
	if decided > 1 || !validRange {
		r.fail()
	}
	return h
}

func (r *reader) segment(offset, due int64, lay *layout) segment {
	flags := r.byte()
	mayNamePartitioners := r.ds2 && flags&flagParts != 0
	if flags&flagPartitioners != 0 && !mayNamePartitioners {
		r.fail()
	}
	s := segment{horizon: noKey, stale: flags&flagStale != 0, whole: flags&flagWhole != 0}
	s.from = offset + r.offset()
	s.to = s.from + r.offset()
	if s.to <= s.from || s.to > maxOffset {
		r.fail()
	}
	if flags&flagHorizon != 0 {
		s.horizon = Key{Due: r.varint() + due, Offset: r.varint() + offset}
	}
	if flags&flagLanes != 0 {
		s.lanes = r.lanes(s.horizon.Due, offset)
	}
	if flags&flagParts != 0 {
		s.parts = r.parts(s.horizon.Due, offset, flags&flagPartitioners != 0)
	}
	if flags&flagPending != 0 {
		s.pending = r.list(s.from, s.to, &lay.pending)
	}
	if flags&flagDone != 0 {
		s.done = r.list(s.from, s.to, &lay.done)
	}
	return s
}

func (r *reader) lanes(due, offset int64) []laneHorizon {
	n := r.count(r.laneLimit-1) + 1
	var lanes []laneHorizon
	for range n {
		id := r.uint64()
		l := laneHorizon{id: id, done: Key{Due: due - r.varint(), Offset: r.varint() + offset}}
		if len(lanes) > 0 && id <= lanes[len(lanes)-1].id {
			r.fail()
		}
		if r.bad {
			return nil
		}
		lanes = append(lanes, l)
	}
	return lanes
}

func (r *reader) parts(due, offset int64, partitioners bool) []partHorizon {
	var parts []partHorizon
	for range r.count(maxParts-1) + 1 {
		p := partHorizon{partOf: partOf{lane: r.uint64(), part: Part{Index: int32(r.count(math.MaxInt32)), Of: int32(r.count(math.MaxInt32))}}}
		p.done = Key{Due: due - r.varint(), Offset: r.varint() + offset}
		if partitioners {
			p.partitioner = uint32(r.count(math.MaxInt32))
		}
		if p.part.Index >= p.part.Of {
			r.fail()
		}
		if r.bad {
			return nil
		}
		parts = append(parts, p)
	}
	return parts
}

// list decodes ascending offset ranges within [from, to). It allocates at most eight ranges for each byte of input.
func (r *reader) list(from, to int64, kinds *[blockKinds]int) []span {
	l := listReader{reader: r, end: from, limit: to}
	blocks := r.count(math.MaxInt32)
	if blocks == 0 {
		r.fail()
	}
	for i := 0; i < blocks && !r.bad; i++ {
		kinds[l.block()%blockKinds]++
	}
	if r.bad {
		return nil
	}
	return l.spans
}
