package main

import (
	"bytes"
	"fmt"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kgo"
)

// largeValue is above 16 KiB, from which a length takes three bytes as a varint.
const largeValue = 20_000

// value returns a record's binary value. A few are null or empty.
func (o options) value(w write) []byte {
	oneIn := 47
	if w.reason != "" || w.cancel {
		oneIn = 5 // Even the few dead letters of a small run must have both kinds.
	}
	switch w.number % oneIn {
	case 1:
		return nil
	case 2:
		return []byte{}
	}
	v := make([]byte, o.valueSize(w))
	for i := range v {
		v[i] = byte(i*7 + i>>8 + w.number) // The second term makes each 256 bytes differ from those before.
	}
	copy(v, fmt.Sprint(w.number, " "))
	return v
}

// valueSize picks a size by the record's number. The divisors are primes, so that every target gets every size. Each of the three
// larger sizes adds 15 to 40 bytes to the mean.
func (o options) valueSize(w write) int {
	switch {
	case w.cancel:
		return 16
	case !o.varied:
		return o.size
	case w.number%19997 == 3:
		return 300_000
	case w.number%499 == 4:
		return largeValue
	case w.number%101 == 5:
		return 2000
	case w.number%7 == 6:
		return 1 + w.number%131
	}
	return o.size
}

// codecs lists Kafka's compression codecs with their names in forward.compression. The first processes take the first ones.
var codecs = [...]struct {
	name  string
	codec kgo.CompressionCodec
}{
	{"zstd", kgo.ZstdCompression()},
	{"lz4", kgo.Lz4Compression()},
	{"gzip", kgo.GzipCompression()},
	{"snappy", kgo.SnappyCompression()},
	{"none", kgo.NoCompression()},
}

// rotatingCompressor gives each batch the next codec. One producer for each codec could put a cancel before its record.
type rotatingCompressor struct {
	compressors [len(codecs)]kgo.Compressor // nil: no compression
	batches     atomic.Uint64
}

func newRotatingCompressor() (*rotatingCompressor, error) {
	r := &rotatingCompressor{}
	for i, c := range codecs {
		compressor, err := kgo.DefaultCompressor(c.codec)
		if err != nil {
			return nil, fmt.Errorf("make a compressor for %s: %w", c.name, err)
		}
		r.compressors[i] = compressor
	}
	return r, nil
}

// Compress implements kgo.Compressor.
func (r *rotatingCompressor) Compress(dst *bytes.Buffer, src []byte, flags ...kgo.CompressFlag) ([]byte, kgo.CompressionCodecType) {
	next := r.compressors[r.batches.Add(1)%uint64(len(codecs))]
	if next == nil {
		return src, kgo.CodecNone
	}
	return next.Compress(dst, src, flags...)
}
