package produce

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"sync"

	"github.com/IBM/sarama"
	"github.com/klauspost/compress/gzip"
	"github.com/klauspost/compress/snappy/xerial"
	"github.com/klauspost/compress/zstd"
	"github.com/pierrec/lz4/v4"
)

// codec compresses the records of a batch. The zero value leaves them uncompressed.
type codec struct {
	id sarama.CompressionCodec
	// compress writes to dst, which must be empty, as far as its capacity allows. It is safe for concurrent use.
	compress func(dst, plain []byte) []byte
}

var codecs = map[string]codec{
	"":       {},
	"none":   {},
	"gzip":   gzipCodec(gzip.DefaultCompression),
	"snappy": {sarama.CompressionSnappy, xerial.Encode},
	"lz4":    streamCodec(sarama.CompressionLZ4, newLZ4Writer),
	"zstd":   zstdCodec(zstd.SpeedDefault),
}

// fallbackCodecs retry a record that the target topic rejected as too large. Brokers limit the compressed size, so the source topic
// may have accepted the record only because it was compressed.
//
// They are tried in order: first gzip, which every client can read, then zstd, which also finds repetitions that are
// more than 32 KiB apart. The levels compress at least as well as other clients' defaults.
var fallbackCodecs = [...]codec{gzipCodec(8), zstdCodec(zstd.SpeedBetterCompression)}

type streamWriter interface {
	io.WriteCloser
	Reset(io.Writer)
}

func streamCodec(id sarama.CompressionCodec, newWriter func() streamWriter) codec {
	writers := sync.Pool{New: func() any { return newWriter() }}
	return codec{id, func(dst, plain []byte) []byte {
		w := writers.Get().(streamWriter)
		defer writers.Put(w)
		out := bytes.NewBuffer(dst)
		w.Reset(out)
		_, _ = w.Write(plain) // Only the destination could fail, and a bytes.Buffer does not.
		_ = w.Close()
		return out.Bytes()
	}}
}

func gzipCodec(level int) codec {
	return streamCodec(sarama.CompressionGZIP, func() streamWriter {
		w, _ := gzip.NewWriterLevel(nil, level) // The level is valid.
		return w
	})
}

func newLZ4Writer() streamWriter {
	w := lz4.NewWriter(nil)
	_ = w.Apply(lz4.BlockSizeOption(lz4.Block64Kb)) // As in Kafka's own client. Readers allocate a whole block.
	return w
}

// zstdCodec does not use a stream, which would keep 16 MiB of history.
func zstdCodec(level zstd.EncoderLevel) codec {
	encoders := sync.Pool{New: func() any {
		e, _ := zstd.NewWriter(nil, zstd.WithEncoderLevel(level), zstd.WithEncoderConcurrency(1)) // The options are valid.
		return e
	}}
	return codec{sarama.CompressionZSTD, func(dst, plain []byte) []byte {
		e := encoders.Get().(*zstd.Encoder)
		defer encoders.Put(e)
		return e.EncodeAll(plain, dst)
	}}
}

// fallbackError turns an unsupported-codec error back into a size error, if the codec was tried only to shrink a too-large record.
// The codec error would otherwise count as a configuration error and block the partition for good.
func (b *batch) fallbackError(err error) error {
	if b.fallback > 0 && (errors.Is(err, sarama.ErrUnsupportedCompressionType) || errors.Is(err, sarama.ErrUnsupportedForMessageFormat)) {
		return fmt.Errorf("%w (and the broker does not accept %v)", sarama.ErrMessageSizeTooLarge, fallbackCodecs[b.fallback-1].id)
	}
	return err
}
