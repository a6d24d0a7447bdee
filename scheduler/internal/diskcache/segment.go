package diskcache

import (
	"crypto/cipher"
	"slices"

	"delay-scheduler/bucket"
)

// A lookup wants a few records of every run, and a large cache has large pages. So a block is divided into segments, which are read
// and encrypted separately. A block is:
//
//	directory  for each segment, its first record's due time and offset (8 bytes each) and its end in the block (4); 0: no segment
//	segments   stored records, in due order
//	padding
const (
	segmentBytes        = 4 << 10 // the least size of a segment, except for a block's last
	directoryEntryBytes = 20
	tagBytes            = 16 // what encryption adds to the directory and to each segment
	// directoryRun is added to the run's id in a directory's nonce, because the first segment has the same key.
	directoryRun = 1 << 63
)

type segment struct {
	first    bucket.Key
	from, to int // its place in the block
}

// blockFormat writes and reads the blocks of one run.
type blockFormat struct {
	aead     cipher.AEAD
	runID    uint64
	segments int // the most in a block
}

func (c *Cache) format(runID uint64) blockFormat {
	return blockFormat{aead: c.aead, runID: runID, segments: max(c.sizes.page/segmentBytes, 1)}
}

func (f blockFormat) directoryBytes() int { return f.segments*directoryEntryBytes + tagBytes }

// overhead returns the most bytes of a block that records cannot use.
func (f blockFormat) overhead() int { return f.directoryBytes() + f.segments*tagBytes }

// seal fills a block with the records of data that entries lists.
func (f blockFormat) seal(block, data []byte, entries []sortEntry) {
	first := entries[0].key
	directory := block[:0]
	end := f.directoryBytes()
	clear(block[:end])
	for left := f.segments; len(entries) > 0; left-- {
		key := entries[0].key
		plain := block[end:end]
		for len(entries) > 0 && (len(plain) < segmentBytes || left == 1) {
			plain = append(plain, data[entries[0].from:entries[0].to]...)
			entries = entries[1:]
		}
		end += len(f.aead.Seal(plain[:0], nonce(f.runID, key), plain, nil))
		directory = byteOrder.AppendUint64(directory, uint64(key.Due))
		directory = byteOrder.AppendUint64(directory, uint64(key.Offset))
		directory = byteOrder.AppendUint32(directory, uint32(end))
	}
	clear(block[end:]) // It may have plain records of an earlier use.
	f.aead.Seal(block[:0], nonce(f.runID+directoryRun, first), block[:f.directoryBytes()-tagBytes], nil)
}

// openDirectory decrypts the directory of the block that begins with the key first, and appends its segments to dst.
func (f blockFormat) openDirectory(dst []segment, sealed []byte, first bucket.Key) ([]segment, error) {
	plain, err := f.aead.Open(sealed[:0], nonce(f.runID+directoryRun, first), sealed, nil)
	from := len(sealed)
	for entry := range slices.Chunk(plain, directoryEntryBytes) {
		to := int(byteOrder.Uint32(entry[16:]))
		if to == 0 {
			break
		}
		key := bucket.Key{Due: int64(byteOrder.Uint64(entry)), Offset: int64(byteOrder.Uint64(entry[8:]))}
		dst = append(dst, segment{first: key, from: from, to: to})
		from = to
	}
	return dst, err
}

// openSegment decrypts a segment in place.
func (f blockFormat) openSegment(s segment, sealed []byte) ([]byte, error) {
	return f.aead.Open(sealed[:0], nonce(f.runID, s.first), sealed, nil)
}

// covering returns those of a block's segments that can have the keys from least to greatest.
func covering(segments []segment, least, greatest bucket.Key) []segment {
	for len(segments) > 1 && !least.Less(segments[1].first) {
		segments = segments[1:]
	}
	for len(segments) > 1 && greatest.Less(segments[len(segments)-1].first) {
		segments = segments[:len(segments)-1]
	}
	return segments
}
