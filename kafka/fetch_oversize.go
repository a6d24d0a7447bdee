package kafka

import (
	"context"
	"fmt"
	"time"

	"delay-scheduler/scheduler"
)

// oversizePause is the wait before a batch over the decompression limit is fetched again. Each
// attempt decompresses up to the limit, and can only succeed if the batch was deleted.
const oversizePause = 30 * time.Second

// batchTooLarge names the limit and how to raise it.
func batchTooLarge(limit int64) error {
	return fmt.Errorf("%w of %g MiB: raise kafka.max_decompressed_batch (MaxDecompressedBatch in Go) and restart",
		scheduler.ErrBatchTooLarge, float64(limit)/(1<<20))
}

// oversize reports such a batch at once, since the error is not transient, and waits.
func (s *stream) oversize(ctx context.Context, err error) {
	s.trouble.since = time.Now().Add(-quietTime)
	s.fail(ctx, err)
	pause(ctx, oversizePause)
}
