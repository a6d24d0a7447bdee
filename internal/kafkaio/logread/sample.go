package logread

import (
	"context"

	"delay-scheduler/delay"
	"delay-scheduler/internal/kafkaio"
)

// sampleBytes is how many bytes of keys, values and headers Sample reads before it stops. That is about one fetch response.
const sampleBytes = 1 << 20

// Sample calls yield with the first records of s, a stream that reads fixed ranges, and closes s. A record is
// valid only during its call.
func Sample(ctx context.Context, s kafkaio.Stream, yield func(*delay.Record)) error {
	size := 0
	for b, err := range Batches(ctx, s) {
		if err != nil {
			return err
		}
		if b.Err != nil {
			return b.Err
		}
		for i := range b.Records {
			rec := &b.Records[i]
			yield(rec)
			size += len(rec.Key) + len(rec.Value) + delay.HeaderBytes(rec.Headers)
			if size >= sampleBytes {
				return nil
			}
		}
	}
	return nil
}
