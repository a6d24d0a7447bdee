package kafka

import (
	"errors"
	"fmt"

	"github.com/IBM/sarama"
)

// fallbackCodec is a compression to try on a single record that a topic finds too large.
// Brokers limit the compressed size, so the record may have fit its source only compressed.
type fallbackCodec struct {
	codec sarama.CompressionCodec
	level int
}

// fallbackCodecs are tried in order. Every client reads gzip; zstd also finds repetitions
// beyond gzip's 32 KiB window. The levels are high enough to match other clients' defaults.
var fallbackCodecs = [...]fallbackCodec{
	{sarama.CompressionGZIP, 8},
	{sarama.CompressionZSTD, 7},
}

// applyFallback overrides the configured compression if the batch has a fallback codec.
func (b *produceBatch) applyFallback(out *sarama.RecordBatch) *sarama.RecordBatch {
	if b.fallback > 0 {
		c := fallbackCodecs[b.fallback-1]
		out.Codec, out.CompressionLevel = c.codec, c.level
	}
	return out
}

// fallbackError turns a broker's refusal of a fallback codec back into the size error.
// As a configuration error it would block the partition for good.
func (b *produceBatch) fallbackError(err error) error {
	if b.fallback > 0 && (errors.Is(err, sarama.ErrUnsupportedCompressionType) || errors.Is(err, sarama.ErrUnsupportedForMessageFormat)) {
		return fmt.Errorf("%w (and the broker does not accept %v)", sarama.ErrMessageSizeTooLarge, fallbackCodecs[b.fallback-1].codec)
	}
	return err
}
