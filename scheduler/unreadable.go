package scheduler

import "errors"

// ErrBatchTooLarge is wrapped by Batch.Err when a record batch exceeds the decompression limit.
// Reading stays at that batch, so nothing is skipped.
var ErrBatchTooLarge = errors.New("decompressed size exceeds the limit")

// TroubleBatchTooLarge is the degraded reason for ErrBatchTooLarge.
const TroubleBatchTooLarge = "batch_too_large"

// fetchReason is the degraded reason for a partition that cannot be read.
func fetchReason(err error) string {
	if errors.Is(err, ErrBatchTooLarge) {
		return TroubleBatchTooLarge
	}
	return TroubleFetch
}
