package deadletter

import (
	"context"
	"errors"
	"time"

	"delay-scheduler/deadletter/internal/refetch"
	"delay-scheduler/delay"
)

const (
	// maxBatchBytes limits the size of a transaction, as ReplayerOptions.Batch limits its number of records.
	maxBatchBytes = 16 << 20
	// paceInterval is how often a rate-limited replay sends.
	paceInterval = 200 * time.Millisecond
	// batchesPerPage is how many batches of dead letters one query reads from the replay journal.
	batchesPerPage = 2
	// maxLoaders is how many partitions a replay reads at once. Reading ahead avoids a pause in sending between partitions.
	maxLoaders = 3
)

// replayBatch holds the records of one replay transaction. They come from one dead-letter partition, in offset order.
type replayBatch struct {
	log     Log
	records []delay.Outgoing
	offsets []int64 // the offset of each record's dead letter
	bytes   int
	skips   []Skip
	edits   []EditedRecord // the edits that the user's precheck command made to these records
}

func (b *replayBatch) add(out delay.Outgoing, offset int64) {
	b.records, b.offsets = append(b.records, out), append(b.offsets, offset)
	b.bytes += sizeOf(out.Key, out.Value, out.Headers)
}

func (b *replayBatch) below() int64 { return b.offsets[len(b.offsets)-1] + 1 }

func (b *replayBatch) position(i int) delay.Position { return positionIn(b.log, b.offsets[i]) }

// loader fetches the dead letters that a replay has yet to send from one partition, and groups them into batches.
type loader struct {
	*replayJob
	batches chan<- *replayBatch
	log     Log
	from    int64        // the dead letters below this offset are already loaded or skipped
	next    *replayBatch // the batch that is being filled

	letter delay.Envelope // the decoded headers of the current record; reused to save allocations
}

func (l *loader) run(ctx context.Context) error {
	recreated, err := l.cluster.recreated(ctx, l.log)
	if err != nil {
		return err
	}
	if !recreated {
		err = l.partition(ctx)
	}
	if recreated || errors.Is(err, refetch.ErrRecreated) {
		err = l.skipRest(ctx)
	}
	return err
}

func (l *loader) partition(ctx context.Context) error {
	r := l.cluster.refetcher(l.log, l.opts.Patience)
	r.Found, r.Missing = l.add, l.skip
	err := l.pages(ctx, func(offsets []int64) error { return r.Read(ctx, offsets, false) })
	if err != nil && !errors.Is(err, refetch.ErrRecreated) {
		return err
	}
	return errors.Join(l.flush(ctx), err)
}

func (l *loader) skipRest(ctx context.Context) error {
	return l.pages(ctx, func(offsets []int64) error {
		for _, at := range offsets {
			l.skip(at, refetch.WhyRecreated)
		}
		return nil
	})
}

// pages reads from the journal the offsets that the replay has yet to send, and passes them to the callback in chunks.
func (l *loader) pages(ctx context.Context, each func(offsets []int64) error) error {
	for {
		var items []Item
		err := l.retryStore(ctx, func(ctx context.Context) (err error) {
			items, err = l.journal.Items(ctx, l.id, l.log, l.from, batchesPerPage*l.opts.Batch)
			return err
		})
		if err != nil || len(items) == 0 {
			return err
		}
		offsets := make([]int64, len(items))
		for i, item := range items {
			offsets[i] = item.Position.Offset
		}
		err = each(offsets)
		if unwritten := l.flushSkips(ctx); err == nil {
			err = unwritten
		}
		if err != nil {
			return err
		}
	}
}

func (l *loader) add(ctx context.Context, rec *delay.Record) error {
	l.from = rec.Offset + 1
	l.letter.Take(rec)
	origin, group := l.letter.Home()
	to, why := l.req.To.destination(l.opts.Layouts, origin, group, l.letter.Route())
	if why != "" {
		l.skip(rec.Offset, why)
		return nil
	}
	how := delay.Replay{To: to, From: positionIn(l.log, rec.Offset), At: l.opts.Now().UnixMilli(), Retry: l.req.To.Retry, Delay: time.Duration(l.req.To.Delay)}
	out, err := how.Make(rec)
	if err == nil {
		err = l.applySealed(rec, &out)
	}
	if err != nil {
		l.skip(rec.Offset, err.Error())
		return nil
	}
	out.Placement = l.place(rec, to)
	b := l.next
	b.add(out, rec.Offset)
	if len(b.records) >= l.batchSize() || b.bytes >= maxBatchBytes {
		return l.flush(ctx)
	}
	return nil
}

func (l *loader) batchSize() int {
	if l.req.Rate <= 0 {
		return l.opts.Batch
	}
	return int(min(max(l.req.Rate*paceInterval.Seconds(), 1), float64(l.opts.Batch)))
}

func (l *loader) skip(offset int64, why string) {
	l.from = offset + 1
	l.next.skips = append(l.next.skips, Skip{Position: positionIn(l.log, offset), Why: why})
}

// flush runs the user's precheck command, if there is one, on the current batch. It then passes the remaining
// records to the sender.
func (l *loader) flush(ctx context.Context) error {
	if l.check != nil && len(l.next.records) > 0 {
		if err := l.precheck(ctx); err != nil {
			return err
		}
	}
	return l.handOver(ctx)
}

// handOver stores in the replay journal which dead letters were skipped, and only then passes the batch to the sender. Once the
// batch commits its offset, every dead letter below that offset counts as sent, unless it is stored as skipped.
func (l *loader) handOver(ctx context.Context) error {
	b := l.next
	if err := l.flushSkips(ctx); err != nil {
		return err
	}
	if len(b.records) == 0 {
		return nil
	}
	if err := l.recordEdits(ctx, b); err != nil {
		return err
	}
	l.next = &replayBatch{log: b.log}
	select {
	case l.batches <- b:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

func (l *loader) flushSkips(ctx context.Context) error {
	b := l.next
	if err := l.recordSkips(ctx, b.log, b.skips); err != nil {
		return err
	}
	b.skips = nil
	return nil
}
