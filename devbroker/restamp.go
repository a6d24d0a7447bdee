package devbroker

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// The layout of a record batch (https://kafka.apache.org/documentation/#recordbatch).
const (
	lengthAt      = 8
	lengthFrom    = 12 // the length counts the bytes from here
	crcAt         = 17
	crcFrom       = 21 // the CRC covers the bytes from here
	codecBits     = 0x07
	appendTimeBit = 0x08
)

var (
	castagnoli   = crc32.MakeTable(crc32.Castagnoli)
	decompressor = kgo.DefaultDecompressor()
	codecs       = map[kgo.CompressionCodecType]kgo.CompressionCodec{
		kgo.CodecGzip: kgo.GzipCompression(), kgo.CodecSnappy: kgo.SnappyCompression(),
		kgo.CodecLz4: kgo.Lz4Compression(), kgo.CodecZstd: kgo.ZstdCompression(),
	}
	errRecord = errors.New("a record is cut short")
)

// restampBatch returns a record batch in which every record has the timestamp now, with further attributes. The batch says
// CreateTime: see stampedBit.
func restampBatch(raw []byte, now int64, attributes int16) ([]byte, error) {
	var b kmsg.RecordBatch
	if err := b.ReadFrom(raw); err != nil {
		return nil, fmt.Errorf("read the batch: %w", err)
	}
	if b.Magic != 2 || int(b.Length) != len(raw)-lengthFrom {
		return nil, errors.New("the request has no single batch of format 2")
	}
	if uint32(b.CRC) != crc32.Checksum(raw[crcFrom:], castagnoli) {
		return nil, errors.New("the CRC is wrong")
	}
	if err := clearTimeDeltas(&b); err != nil {
		return nil, err
	}
	b.FirstTimestamp = now
	b.MaxTimestamp = now
	b.Attributes = b.Attributes&^appendTimeBit | attributes
	out := b.AppendTo(nil)
	binary.BigEndian.PutUint32(out[lengthAt:], uint32(len(out)-lengthFrom))
	binary.BigEndian.PutUint32(out[crcAt:], crc32.Checksum(out[crcFrom:], castagnoli))
	return out, nil
}

// clearTimeDeltas gives every record the batch's first timestamp. It compresses the records again only if one has changed.
func clearTimeDeltas(b *kmsg.RecordBatch) error {
	codec := kgo.CompressionCodecType(b.Attributes & codecBits)
	plain, err := decompressor.Decompress(b.Records, codec)
	if err != nil {
		return fmt.Errorf("decompress the batch: %w", err)
	}
	cleared, err := withoutTimeDeltas(plain)
	if err != nil || bytes.Equal(cleared, plain) {
		return err
	}
	if codec == kgo.CodecNone {
		b.Records = cleared
		return nil
	}
	compressor, err := kgo.DefaultCompressor(codecs[codec])
	if err != nil {
		return fmt.Errorf("compress the batch: %w", err)
	}
	b.Records, codec = compressor.Compress(new(bytes.Buffer), cleared)
	if b.Records == nil {
		return errors.New("the batch cannot be compressed again")
	}
	b.Attributes = b.Attributes&^codecBits | int16(codec)
	return nil
}

// withoutTimeDeltas copies encoded records. Each begins with its length, one byte of attributes and its time delta.
func withoutTimeDeltas(records []byte) ([]byte, error) {
	out := make([]byte, 0, len(records))
	for len(records) > 0 {
		length, n := binary.Varint(records)
		if n <= 0 || length < 2 || length > int64(len(records)-n) {
			return nil, errRecord
		}
		record := records[n:][:length]
		records = records[n:][length:]
		_, deltaBytes := binary.Varint(record[1:])
		if deltaBytes <= 0 {
			return nil, errRecord
		}
		rest := record[1+deltaBytes:]
		out = binary.AppendVarint(out, int64(2+len(rest)))
		out = append(out, record[0], 0)
		out = append(out, rest...)
	}
	return out, nil
}
