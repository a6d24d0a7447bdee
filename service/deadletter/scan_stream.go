package deadletter

import (
	"context"
	"sync"

	"delay-scheduler/delay"
	"delay-scheduler/internal/kafkaio"
)

// streamParallel is how many partitions Stream reads at once. Its caller is slower than a query, so each holds two fetches.
const streamParallel = 4

var _ Streamer = (*scanOperations)(nil)

// Stream implements Streamer.
func (d *scanOperations) Stream(ctx context.Context, f Filter, records bool, take func(DetailView) error) error {
	s := *d.Scanner
	s.parallel = streamParallel
	// Refetch the range. While its reader is busy, an ordinary stream drops the rest of a compressed response and fetches it again.
	s.open = func(e Extent) kafkaio.Stream {
		return d.cluster.Records.Recall(e.Log.Topic, e.Log.Partition, e.Log.TopicID, []kafkaio.Range{{From: e.From, Below: e.Below}})
	}
	var mu sync.Mutex // guards take and stopped
	var stopped error
	err := s.Read(ctx, f, func(rec *delay.Record, i *Incident) error {
		e := DetailView{Incident: *i}
		e.Incident.Group, _ = GroupOf(i)
		if records {
			e = detailView(ctx, s.viewer(), e.Incident, rec)
		} else {
			decodeKey(ctx, s.viewer(), &e.Incident)
		}
		mu.Lock()
		defer mu.Unlock()
		if stopped == nil {
			stopped = take(e)
		}
		return stopped
	})
	if stopped == nil {
		return err
	}
	if s.opts.Progress != nil {
		s.opts.Progress(ScanStatus{Share: 1}) // Nothing is left to read.
	}
	return stopped
}
