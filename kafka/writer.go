package kafka

import (
	"context"

	"delay-scheduler/internal/kafkaio/produce"
)

// Writer produces to one topic and reports each record's offset. It is meant for tools: it bounds the records in flight and gives
// up after a few seconds. One goroutine calls Write and then Finish, while another reads Results. Close stops at once.
type Writer = produce.Writer

// Written is the result of writing one record. A nil Err means that all in-sync replicas have the record.
type Written = produce.Written

// NewWriter returns a writer after checking that the topic exists. largest is the size in bytes of the
// largest record that will be written.
func NewWriter(ctx context.Context, o Options, topic string, largest int) (*Writer, error) {
	return produce.NewWriter(ctx, o.forConnection(), topic, largest)
}
