package produce

import (
	"fmt"

	"github.com/IBM/sarama"
)

const (
	// requestBytes is the target size of a produce request. It is small enough to overlap encoding with the
	// broker's work, and large enough to amortize the cost of a request.
	requestBytes = 1 << 20
	// minRequestLimit is the lowest allowed Options.MaxRequestBytes. It leaves room for the requests that cannot be made smaller:
	// a batch at the lowest size limit (minBatchLimit), a SASL token, or a dead letter without its payload.
	minRequestLimit = 64 << 10
	// requestHeader is the maximum size in bytes of a produce request's fixed fields, not counting the client id and
	// transactional id.
	requestHeader = 64
	// partitionOverhead is the maximum number of bytes that a request needs for each partition's fields and compression
	// framing, not counting the topic name.
	partitionOverhead = 96
	maxTopicName      = 249
)

// requestRoom returns how many bytes of batches fit into one request. A larger batch is sent alone, and
// socket.Write checks its compressed size.
func (e *loopEnv) requestRoom() int {
	if e.opts.MaxRequestBytes == 0 {
		return requestBytes
	}
	room := e.opts.MaxRequestBytes - requestHeader - len(e.config.ClientID)
	if e.transaction != nil {
		room -= len(e.transaction.id)
	}
	// Leave room in case compression expands the data. At worst, Snappy adds a sixth.
	return min(room/7*6, requestBytes)
}

// batchLimit is the size up to which records are added to a batch.
func (e *loopEnv) batchLimit() int {
	if e.opts.MaxRequestBytes == 0 {
		return e.opts.MaxBatchBytes
	}
	return min(e.opts.MaxBatchBytes, e.requestRoom()-partitionOverhead-maxTopicName)
}

// requestShare returns the bytes that the batch takes in a request.
func (b *batch) requestShare() int { return b.bytes + partitionOverhead + len(b.part.topic.name) }

// requestSizeError means that a request exceeds the configured size limit. It is handled like a broker's size
// error: the batch is split, and a single record is compressed before it fails.
type requestSizeError struct{ size, limit int }

func (e requestSizeError) Error() string {
	return fmt.Sprintf("a request of %d bytes exceeds forward.max_request_size (%d)", e.size, e.limit)
}

func (requestSizeError) Unwrap() error { return sarama.ErrMessageSizeTooLarge }
