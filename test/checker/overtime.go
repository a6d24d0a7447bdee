package main

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"delay-scheduler/internal/base/wait"
)

// writeFunc produces writes at their times after began, and reports each acknowledgement's time in epoch ms.
type writeFunc func(ctx context.Context, began time.Time, writes []write, ack func(number int, at int64)) error

// writeOvertime continues the workload, a second at a time, until all faults are injected or the time of the flag -overtime is
// over. It numbers the records from next, and returns their acknowledgement times in that order.
func (r *run) writeOvertime(ctx context.Context, next int, produce writeFunc) ([]int64, error) {
	// Begin while planned records still fall due, so that deliveries never pause. Faults that are on time have ended by then.
	start := r.began.Add(r.o.span() - r.o.delay/4)
	seconds := int(r.o.overtime / time.Second)
	acked := make([][]int64, seconds)
	errs := make([]error, seconds)
	var wg sync.WaitGroup
	for i := range seconds {
		at := start.Add(time.Duration(i) * time.Second)
		if !wait.Sleep(ctx, time.Until(at)) || r.injected.Load() {
			break
		}
		first := next
		writes := planSecond(r.o, first)
		next += len(writes)
		acked[i] = make([]int64, len(writes))
		r.faults.extend(at.Add(r.o.delay))
		// The seconds overlap, because a cancel follows its record by up to the whole delay.
		wg.Go(func() {
			errs[i] = produce(ctx, at, writes, func(number int, ms int64) { acked[i][number-first] = ms })
		})
	}
	wg.Wait()
	return slices.Concat(acked...), errors.Join(errs...)
}

// planSecond returns one more second of records, with their cancels and replacements. Their numbers begin at first.
func planSecond(o options, first int) []write {
	o.records = o.rate
	o.backlog = 0
	o.seed += uint64(first)
	writes := plan(o)
	for i := range writes {
		writes[i].number += first
		writes[i].first += first
	}
	return writes
}
