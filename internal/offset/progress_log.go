package offset

import (
	"context"
	"errors"
	"fmt"
)

// Address is the position of a record in the progress topic.
type Address struct {
	Topic     string // empty: the group's default progress topic
	Partition int32
	Offset    int64
}

// String returns the address for messages and logs.
func (a Address) String() string {
	if a.Topic == "" {
		return fmt.Sprintf("partition %d, offset %d of the progress topic", a.Partition, a.Offset)
	}
	return fmt.Sprintf("%s/%d, offset %d", a.Topic, a.Partition, a.Offset)
}

// ErrProgressGone means that a progress record is deleted or damaged, so retrying cannot help.
var ErrProgressGone = errors.New("the progress record is deleted or damaged")

// ProgressReader reads a group's progress topic. It is called concurrently.
type ProgressReader interface {
	// ReadProgress returns the value of the record at an address. The error wraps ErrProgressGone only if the
	// record certainly does not exist. An error's text tells the operator how to fix the problem.
	ReadProgress(ctx context.Context, at Address) ([]byte, error)
}

// ProgressLog reads and writes a group's progress topic.
type ProgressLog interface {
	ProgressReader

	// AppendProgress writes a record about a source partition, and waits for all in-sync replicas or the
	// end of ctx. Any partition of the progress topic may take it. A value has at most MaxProgressRecord
	// bytes. No two values share a key, so compaction removes none.
	AppendProgress(ctx context.Context, source string, partition int32, key, value []byte) (Address, error)
}

// MaxProgressRecord bounds the value of a progress record, in bytes.
const MaxProgressRecord = 256 << 10

// SplitProgressAt bounds the value of a new progress record, so that it fits into a produce request of 64 KiB, the lowest
// forward.max_request_size.
const SplitProgressAt = 62 << 10

// MinProgressLimit is the smallest size limit on commit metadata, in characters, with which a Journal can work.
const MinProgressLimit = 512
