package diskcache

import (
	"crypto/cipher"
	"errors"
	"io"
	"os"
	"slices"

	"delay-scheduler/bucket"
)

// File is the cache's storage. Its methods are called concurrently, also after Close.
type File interface {
	io.ReaderAt
	io.WriterAt
	io.Closer
	// Discard returns a range's space to the file system. It fails if that has no sparse files.
	Discard(at, length int64) error
	// WriteBack waits until the writes before its last call have reached the disk, and starts on the later ones.
	WriteBack()
	// Space returns the bytes that the file takes plus those that are free, and the size of the file system, or 0 if it is unknown.
	Space() (usable, total int64, err error)
}

type unlinkedFile struct{ *os.File }

// OpenUnlinked makes a file in dir and removes its name, so that its space returns however the process ends.
func OpenUnlinked(dir string) (File, error) {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, err
	}
	f, err := os.CreateTemp(dir, "payloads-")
	if err != nil {
		return nil, err
	}
	if err := os.Remove(f.Name()); err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return unlinkedFile{f}, nil
}

// withFile measures the disk and calls use with the cache's file. It reports a disk that fails or hangs.
func (c *Cache) withFile(use func(File) error) (ok bool) {
	c.addFileUsers(1)
	defer c.addFileUsers(-1)
	done := c.watchForHang()
	defer done()
	f, err := c.openFile()
	if err == nil {
		err = c.measure(f)
	}
	if err == nil {
		err = use(f)
	}
	if err != nil {
		c.failed(opWrite, err)
	}
	return err == nil
}

func (c *Cache) addFileUsers(n int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.fileUsers += n
}

func (c *Cache) openFile() (File, error) {
	c.mu.Lock()
	f := c.file
	c.mu.Unlock()
	if f != nil {
		return f, nil
	}
	spare, err := c.cfg.Open(c.cfg.Dir)
	if err != nil {
		return nil, err
	}
	c.mu.Lock()
	if c.file == nil { // Another goroutine may have been faster.
		c.file = spare
		spare = nil
	}
	f = c.file
	c.mu.Unlock()
	closeFile(spare)
	return f, nil
}

func closeFile(f File) {
	if f != nil {
		_ = f.Close() // Nothing in it is needed.
	}
}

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
