package fetch

const (
	// sizeWindow is for how many responses a batch counts as recent. The estimate has to fit nearly all batches, because a
	// fetch that is too small for its batch is repeated alone.
	sizeWindow = 32
	// batchStep rounds the estimate up, so that batches of nearly equal size all fit.
	batchStep = 512
)

// logSizes estimates a partition's record and batch sizes. They are compressed sizes, like the broker's fetch limits.
type logSizes struct {
	recordBytes int64 // a moving average
	batchBytes  int64 // of the largest recent batch; 0: unknown
	// expansion is the decompressed bytes of wanted records for each byte of the log, in the last response.
	expansion float64

	responses int   // in the current window
	largest   int64 // batch in the current window
}

// measure updates the estimates from the batches of a response.
func (z *logSizes) measure(records []byte) {
	bytes, offsets, largest := sizeOfBatches(records)
	if offsets <= 0 {
		return
	}
	recordBytes := max(bytes/offsets, 1)
	if z.batchBytes == 0 {
		z.recordBytes = recordBytes
	}
	z.recordBytes += (recordBytes - z.recordBytes) / 4
	z.observeBatch(largest)
}

func (z *logSizes) observeBatch(bytes int64) {
	bytes = (bytes + batchStep - 1) / batchStep * batchStep
	// A huge batch is forgotten at once. Fetching that much for each small one costs more than repeating a fetch.
	ceiling := max(4*bytes, SingleFetchBytes)
	z.largest = min(max(z.largest, bytes), ceiling)
	z.batchBytes = min(max(z.batchBytes, bytes), ceiling)
	z.responses++
	if z.responses == sizeWindow {
		*z = logSizes{recordBytes: z.recordBytes, batchBytes: z.largest, expansion: z.expansion}
	}
}
