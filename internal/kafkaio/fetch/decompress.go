package fetch

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math"
	"sync"

	"github.com/klauspost/compress/gzip"
	"github.com/klauspost/compress/s2"
	"github.com/klauspost/compress/snappy/xerial"
	"github.com/klauspost/compress/zstd"
	"github.com/pierrec/lz4/v4"

	"delay-scheduler/internal/kafkaio"
)

// Compression codes in a batch's attributes.
const (
	codecNone = iota
	codecGZIP
	codecSnappy
	codecLZ4
	codecZSTD
)

// singlePass is the largest decompressed size, in bytes, that is handled in one pass. A larger batch is decompressed twice,
// the first time only to measure it. That way its buffer gets the exact size, and nothing large is allocated for a batch over
// the size limit.
const singlePass = 12 << 20

// zstdWindow is the largest window that zstd's standard levels use.
const zstdWindow = 128 << 20

var (
	gzipReaders = sync.Pool{New: func() any { return new(gzip.Reader) }}
	lz4Readers  = sync.Pool{New: func() any { return lz4.NewReader(nil) }}
	// One zstd decoder is shared: DecodeAll is safe for concurrent use and starts no goroutines.
	zstdDecoder = sync.OnceValues(func() (*zstd.Decoder, error) {
		return zstd.NewReader(nil, zstd.WithDecoderMaxMemory(singlePass), zstd.WithDecoderLowmem(true))
	})
)

// decompress decompresses a batch's records, and fails if they exceed limit bytes. Uncompressed input is
// returned as it is.
func decompress(codec int, compressed []byte, limit int64) ([]byte, error) {
	switch codec {
	case codecNone:
		return compressed, nil
	case codecGZIP:
		r := gzipReaders.Get().(*gzip.Reader)
		defer gzipReaders.Put(r)
		return decompressStream("gzip", r, func() error { return r.Reset(bytes.NewReader(compressed)) }, limit)
	case codecSnappy:
		return decompressSnappy(compressed, limit)
	case codecLZ4:
		r := lz4Readers.Get().(*lz4.Reader)
		defer lz4Readers.Put(r)
		return decompressStream("lz4", r, func() error { r.Reset(bytes.NewReader(compressed)); return nil }, limit)
	case codecZSTD:
		return decompressZstd(compressed, limit)
	default:
		return nil, fmt.Errorf("unknown compression codec %d", codec)
	}
}

func decompressZstd(compressed []byte, limit int64) ([]byte, error) {
	shared, err := zstdDecoder()
	if err != nil {
		return nil, fmt.Errorf("set up zstd: %w", err)
	}
	plain, err := shared.DecodeAll(compressed, nil)
	switch {
	case err == nil && int64(len(plain)) <= limit:
		return plain, nil
	case err != nil && !zstdExceeded(err):
		return nil, fmt.Errorf("decompress zstd: %w", err)
	}
	window := uint64(min(max(limit, zstdWindow), math.MaxUint32))
	r, err := zstd.NewReader(nil, zstd.WithDecoderConcurrency(1), zstd.WithDecoderLowmem(true),
		zstd.WithDecoderMaxWindow(window), zstd.WithDecoderMaxMemory(window))
	if err != nil {
		return nil, fmt.Errorf("set up zstd: %w", err)
	}
	defer r.Close()
	plain, err = decompressStream("zstd", r, func() error { return r.Reset(bytes.NewReader(compressed)) }, limit)
	if zstdExceeded(err) {
		err = fmt.Errorf("decompress zstd: %w", batchTooLarge(limit))
	}
	return plain, err
}

func zstdExceeded(err error) bool {
	return errors.Is(err, zstd.ErrDecoderSizeExceeded) || errors.Is(err, zstd.ErrWindowSizeExceeded)
}

// decompressStream reads a decompressor to its end. rewind sets it to the start of its input.
func decompressStream(codec string, r io.Reader, rewind func() error, limit int64) (plain []byte, err error) {
	defer func() {
		if err != nil {
			plain = nil
			err = fmt.Errorf("decompress %s: %w", codec, err)
		}
	}()
	err = rewind()
	if err != nil {
		return nil, err
	}
	var head bytes.Buffer
	maxBytes := min(singlePass, limit)
	size, err := head.ReadFrom(io.LimitReader(r, maxBytes+1))
	if err != nil || size <= maxBytes {
		return head.Bytes(), err
	}
	rest, err := io.Copy(io.Discard, io.LimitReader(r, limit-size+1))
	if err != nil {
		return nil, err
	}
	size += rest
	if size > limit {
		return nil, batchTooLarge(limit)
	}
	err = rewind()
	if err != nil {
		return nil, err
	}
	plain = make([]byte, size)
	_, err = io.ReadFull(r, plain)
	return plain, err
}

// xerialMagic starts Java's snappy framing. Eight version bytes and length-prefixed blocks follow.
var xerialMagic = []byte("\x82SNAPPY\x00")

// decompressSnappy decompresses a Snappy batch. It allocates the exact size, because unused capacity would add up over many
// partitions.
func decompressSnappy(compressed []byte, limit int64) ([]byte, error) {
	size, err := snappySize(compressed)
	if err == nil && int64(size) > limit {
		err = batchTooLarge(limit)
	}
	var plain []byte
	if err == nil {
		plain, err = xerial.DecodeCapped(make([]byte, 0, size), compressed)
	}
	if err != nil {
		return nil, fmt.Errorf("decompress snappy: %w", err)
	}
	return plain, nil
}

// snappySize sums the declared sizes of all complete blocks.
func snappySize(compressed []byte) (size int, err error) {
	const versions, length = 8, 4
	if !bytes.HasPrefix(compressed, xerialMagic) {
		return blockSize(compressed)
	}
	rest := compressed[min(len(xerialMagic)+versions, len(compressed)):]
	for len(rest) >= length {
		n := int64(binary.BigEndian.Uint32(rest))
		rest = rest[length:]
		if n > int64(len(rest)) {
			break
		}
		block, err := blockSize(rest[:n])
		if err != nil {
			return 0, err
		}
		size += block
		rest = rest[n:]
	}
	return size, nil
}

// maxSnappyRatio bounds a block's declared size, so that a corrupt size is rejected before allocating. Three
// bytes expand to at most 64.
const maxSnappyRatio = 64

func blockSize(block []byte) (int, error) {
	n, err := s2.DecodedLen(block)
	if err == nil && n > maxSnappyRatio*len(block) {
		err = fmt.Errorf("a block of %d bytes declares a decompressed size of %d", len(block), n)
	}
	return n, err
}

func batchTooLarge(limit int64) error {
	return fmt.Errorf("%w of %g MiB: raise kafka.max_decompressed_batch (MaxDecompressedBatch in Go) and restart",
		kafkaio.ErrBatchTooLarge, float64(limit)/(1<<20))
}
