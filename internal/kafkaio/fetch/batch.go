package fetch

import (
	"encoding/binary"
	"fmt"
	"hash/crc32"

	"delay-scheduler/delay"
)

// Layout of a record batch (KIP-98).
const (
	batchMagic  = 2
	lengthAt    = 8 // position of the length field, which counts the bytes after it
	epochAt     = 12
	magicAt     = 16 // position of the format version, also in older formats
	checksumAt  = 17
	coveredFrom = 21 // position of the attributes, where the checksummed part begins
	batchHeader = 61
	// minRecordBytes is the size of the smallest record: one byte each for length, attributes, two deltas,
	// key, value and header count.
	minRecordBytes = 7
)

// Bits of the attributes field of a record batch.
const (
	codecMask     = 0x07
	appendTime    = 0x08
	transactional = 0x10
	control       = 0x20
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

type batch struct {
	raw         []byte // including the header
	first, last int64  // first and last offset; compaction may have removed records in this range
	epoch       int32  // leader epoch in which the batch was written
	attributes  uint16
	firstTime   int64 // ms
	maxTime     int64 // ms
	producer    int64
	count       int // number of records
}

// nextBatch returns the first record batch in raw, and the bytes after it.
// The batch is nil if raw is empty, ends in the middle of the batch, or has the format from before Kafka 0.11.
func nextBatch(raw []byte) (b *batch, rest []byte, err error) {
	return parseBatch(new(batch), raw) // This function is inlined, so the batch can stay on the caller's stack.
}

func parseBatch(b *batch, raw []byte) (_ *batch, rest []byte, err error) {
	if len(raw) <= magicAt || raw[magicAt] < batchMagic {
		return nil, nil, nil
	}
	size := int64(int32(binary.BigEndian.Uint32(raw[lengthAt:]))) + lengthAt + 4
	switch {
	case raw[magicAt] > batchMagic:
		return nil, nil, fmt.Errorf("%w: unknown record batch version %d", errUndecodable, raw[magicAt])
	case size < batchHeader:
		return nil, nil, fmt.Errorf("%w: a batch of %d bytes", errUndecodable, size)
	case size > int64(len(raw)):
		return nil, nil, nil
	}
	be := binary.BigEndian
	*b = batch{
		raw: raw[:size], first: int64(be.Uint64(raw)), epoch: int32(be.Uint32(raw[epochAt:])),
		attributes: be.Uint16(raw[coveredFrom:]),
		firstTime:  int64(be.Uint64(raw[27:])), maxTime: int64(be.Uint64(raw[35:])),
		producer: int64(be.Uint64(raw[43:])), count: int(int32(be.Uint32(raw[57:]))),
	}
	b.last = b.first + int64(int32(be.Uint32(raw[23:])))
	return b, raw[size:], nil
}

func (b *batch) is(attribute uint16) bool { return b.attributes&attribute != 0 }

// records verifies the batch's checksum and returns its decompressed records. It fails if they exceed limit
// bytes.
func (b *batch) records(limit int64) ([]byte, error) {
	want := binary.BigEndian.Uint32(b.raw[checksumAt:])
	is := crc32.Checksum(b.raw[coveredFrom:], castagnoli)
	if want != is {
		return nil, fmt.Errorf("%w: the batch at offset %d has checksum %08x and should have %08x", errUndecodable, b.first, is, want)
	}
	plain, err := decompress(int(b.attributes&codecMask), b.raw[batchHeader:], limit)
	if err != nil {
		return nil, fmt.Errorf("%w: the batch at offset %d: %w", errUndecodable, b.first, err)
	}
	if b.count < 0 || b.count > len(plain)/minRecordBytes {
		return nil, fmt.Errorf("%w: the batch at offset %d has %d records in %d bytes", errUndecodable, b.first, b.count, len(plain))
	}
	return plain, nil
}

func (b *batch) malformed(n int) error {
	return fmt.Errorf("%w: record %d of the batch at offset %d is truncated or malformed", errUndecodable, n, b.first)
}

// rawRecord is a record with only its offset and timestamp decoded.
type rawRecord struct {
	rest      cursor // key, value, headers
	timeDelta int64
	offset    int64
}

// nextRecord decodes the next record's offset and timestamp, and advances the cursor to the record after it.
func (b *batch) nextRecord(in *cursor) (r rawRecord, ok bool) {
	r.rest = cursor{raw: in.varbytes()}
	r.rest.skip(1) // Skip the record's attributes, which Kafka does not use.
	r.timeDelta = r.rest.varint()
	r.offset = b.first + r.rest.varint()
	return r, !in.bad && !r.rest.bad
}

// isAbort reports whether a control batch is an abort marker. The record's key is a version and then a type,
// where 0 is abort.
func (b *batch) isAbort() (bool, error) {
	plain, err := b.records(singlePass)
	if err != nil || b.count == 0 {
		return false, err
	}
	in := cursor{raw: plain}
	r, ok := b.nextRecord(&in)
	if !ok {
		return false, b.malformed(0)
	}
	key := r.rest.varbytes()
	return len(key) >= 4 && binary.BigEndian.Uint16(key[2:]) == 0, nil
}

// headerSlab allocates the headers of decoded records from reusable chunks, to avoid an allocation for each record.
type headerSlab struct {
	chunks [][]delay.Header // each has room for slabHeaders headers
	used   int              // chunks in use
	left   []delay.Header   // unused rest of the current chunk
}

const slabHeaders = 1024

func (s *headerSlab) alloc(n int) []delay.Header {
	if n > slabHeaders {
		return make([]delay.Header, n)
	}
	if n > len(s.left) {
		if s.used == len(s.chunks) {
			s.chunks = append(s.chunks, make([]delay.Header, slabHeaders))
		}
		s.left = s.chunks[s.used]
		s.used++
	}
	cut := s.left[:n:n]
	s.left = s.left[n:]
	return cut
}

func (s *headerSlab) reset() {
	for i, piece := range s.chunks[:s.used] {
		if i == s.used-1 { // Steady traffic uses only the start of one chunk.
			piece = piece[:slabHeaders-len(s.left)]
		}
		clear(piece)
	}
	s.used = 0
	s.left = nil
}

func (r *rawRecord) fill(to *delay.Record, slab *headerSlab) bool {
	to.Key = r.rest.varbytes()
	to.Value = r.rest.varbytes()
	n := r.rest.varint()
	if r.rest.bad || n < 0 || n > int64(r.rest.left()/2) {
		return false
	}
	if n == 0 {
		return true
	}
	to.Headers = slab.alloc(int(n))
	for i := range to.Headers {
		h := &to.Headers[i]
		h.Key = r.rest.varbytes()
		if h.Key == nil {
			return false
		}
		h.Value = r.rest.varbytes()
	}
	return !r.rest.bad
}
