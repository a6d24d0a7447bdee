package state

import (
	"context"
	"fmt"

	"delay-scheduler/internal/kafkaio/produce"
)

// Writer appends entries to the state topic, one at a time. It connects on first use and again after an error.
// It is not safe for concurrent use.
type Writer struct {
	Topic Topic
	open  *produce.Writer
}

// Write appends an entry, and returns its offset once all in-sync replicas have it.
func (w *Writer) Write(ctx context.Context, e Entry) (offset int64, err error) {
	defer func() {
		if err != nil {
			w.Close() // Reconnect, so that a late acknowledgement is not taken for the next entry's.
		}
	}()
	if w.open == nil {
		if w.open, err = produce.NewWriter(ctx, w.Topic.Cluster, w.Topic.Name, maxValue); err != nil {
			return 0, err
		}
	}
	if err := w.open.Write(ctx, e.Record()); err != nil {
		return 0, err
	}
	select {
	case result := <-w.open.Results():
		return result.Offset, result.Err
	case <-ctx.Done():
		return 0, fmt.Errorf("write to topic %s: it may or may not have been written: %w", w.Topic.Name, context.Cause(ctx))
	}
}

// Close ends the connection, if there is one.
func (w *Writer) Close() {
	if w.open != nil {
		w.open.Close()
		w.open = nil
	}
}
