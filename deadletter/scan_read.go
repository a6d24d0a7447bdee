package deadletter

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"delay-scheduler/delay"
	"delay-scheduler/scheduler"
)

const (
	// scanParallel is how many partitions are read at a time. Each has some MiB of records in
	// memory.
	scanParallel = 32
	scanTick     = time.Second
	progressTick = 200 * time.Millisecond
)

// visitor is shown the records of a partition, some at a time.
type visitor func([]delay.Record) error

// scanRun is one pass over the topics.
type scanRun struct {
	scanner *Scanner
	whole   int64 // offsets there are to read

	records, passed atomic.Int64
	steps           atomic.Int64 // batches that brought any partition on
}

// readAll reads extents, one goroutine for each partition, the largest partitions first.
func (s *Scanner) readAll(ctx context.Context, extents []Extent, visit func(Log) visitor) error {
	r := &scanRun{scanner: s}
	runs := map[Log][]Extent{}
	sizes := map[Log]int64{}
	for _, e := range extents {
		if size := e.Below - e.From; size > 0 {
			runs[e.Log] = append(runs[e.Log], e)
			sizes[e.Log] += size
			r.whole += size
		}
	}
	order := make([]Log, 0, len(runs))
	for log := range runs {
		order = append(order, log)
	}
	slices.SortFunc(order, func(a, b Log) int { return cmp.Compare(sizes[b], sizes[a]) })
	defer r.report()()
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(scanParallel)
	for _, log := range order {
		g.Go(func() error {
			show := visit(log)
			for _, e := range runs[log] {
				if err := r.read(ctx, e, show); err != nil {
					return err
				}
			}
			return nil
		})
	}
	return g.Wait()
}

// read reads one extent to its end.
func (r *scanRun) read(ctx context.Context, e Extent, show visitor) error {
	stream := r.scanner.log.Open(e.Log.Topic, e.Log.Partition, e.From)
	defer stream.Close()
	tick := time.NewTicker(scanTick)
	defer tick.Stop()
	w := wait{patience: r.scanner.opts.Patience}
	var floor arrivalFloor
	for next := e.From; next < e.Below; {
		select {
		case b := <-stream.Batches():
			floor.raise(b.Records, r.scanner.opts.Now())
			err := r.take(&b, e.Below, show)
			b.GiveBack()
			if err == nil {
				err = w.hear(&b, next, e.Below)
			}
			if err != nil {
				return fmt.Errorf("read %s/%d: %w", e.Log.Topic, e.Log.Partition, err)
			}
			if b.Next > next {
				r.steps.Add(1)
				r.passed.Add(min(b.Next, e.Below) - next)
				next = b.Next
			}
		case <-tick.C:
			if err := w.tick(r.steps.Load()); err != nil {
				return fmt.Errorf("read %s/%d at offset %d: %w", e.Log.Topic, e.Log.Partition, next, err)
			}
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
	return nil
}

// take shows the records of a batch to whoever reads.
func (r *scanRun) take(b *scheduler.Batch, below int64, show visitor) error {
	end, _ := slices.BinarySearchFunc(b.Records, below, func(rec delay.Record, at int64) int { return cmp.Compare(rec.Offset, at) })
	if end == 0 {
		return nil
	}
	r.records.Add(int64(end))
	return show(b.Records[:end])
}

var errCut = errors.New("the log was truncated during the scan: the topic was recreated, or the cluster lost records")

// wait is how long a partition has kept a reading from going on. It counts ticks and not
// time, so what the reader itself takes does not count.
type wait struct {
	patience time.Duration
	trouble  error // what the partition is known to have; nil: nothing
	troubled int   // ticks since then
	steps    int64 // of all partitions, as last seen
	quiet    int   // ticks without any
}

// hear takes in what a batch says of the partition, which is to be read from next up to
// below.
func (w *wait) hear(b *scheduler.Batch, next, below int64) error {
	switch {
	case errors.Is(b.Err, scheduler.ErrGone):
		return b.Err
	case b.Truncated:
		return errCut
	case b.Err != nil:
		w.trouble = brokerError{b.Err}
		return nil
	case b.Next <= next && b.LogEnd < below:
		w.trouble = errCut // unless its leader is new and does not know its end yet
		return nil
	}
	w.trouble, w.troubled = nil, 0
	return nil
}

// tick says when it has been too long. While other partitions are read, one may wait for
// its turn.
func (w *wait) tick(steps int64) error {
	if w.quiet++; steps != w.steps {
		w.steps, w.quiet = steps, 0
	}
	if w.trouble != nil {
		w.troubled++
	}
	switch {
	case time.Duration(w.troubled)*scanTick >= w.patience:
		return w.trouble
	case time.Duration(w.quiet)*scanTick >= w.patience:
		return cmp.Or(w.trouble, ErrBrokers)
	}
	return nil
}

// report tells how far the reading is until it is stopped.
func (r *scanRun) report() (stop func()) {
	tell := r.scanner.opts.Progress
	if tell == nil {
		return func() {}
	}
	over, done := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(done)
		tick := time.NewTicker(progressTick)
		defer tick.Stop()
		for {
			select {
			case <-tick.C:
				tell(r.progress())
			case <-over:
				tell(r.progress())
				return
			}
		}
	}()
	return func() {
		close(over)
		<-done
	}
}

func (r *scanRun) progress() Progress {
	p := Progress{Records: r.records.Load(), Share: 1}
	if r.whole > 0 {
		p.Share = float64(r.passed.Load()) / float64(r.whole)
	}
	return p
}
