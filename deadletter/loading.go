package deadletter

import (
	"context"
	"errors"
	"time"

	"golang.org/x/sync/errgroup"

	"delay-scheduler/delay"
)

const (
	// parcelBytes bounds a transaction beside ReplayerOptions.Batch.
	parcelBytes = 16 << 20
	// paceEvery is how often a replay with a rate sends.
	paceEvery = 200 * time.Millisecond
	// pageParcels is how many transactions' items are looked up at a time.
	pageParcels = 2
	// loadsAtOnce is how many partitions are read ahead at a time. Each begins with waiting for
	// the store and the brokers, and sending should not wait as well.
	loadsAtOnce = 3
)

// parcel is what one transaction sends. All that is waiting before its last record is in it,
// in an earlier one, or was skipped.
type parcel struct {
	log     Log
	records []delay.Outgoing
	offsets []int64 // of the dead letters
	bytes   int
	skips   []Skip
}

func (p *parcel) below() int64 { return p.offsets[len(p.offsets)-1] + 1 }

// load reads what a replay has taken of a topic and makes what is sent, ahead of the sending.
func (p *replaying) load(ctx context.Context, t topicShares, to chan<- *parcel) error {
	work, ctx := errgroup.WithContext(ctx)
	work.SetLimit(loadsAtOnce)
	if p.check != nil {
		work.SetLimit(1) // It is asked one thing at a time.
	}
	for _, s := range t.shares {
		l := loading{replaying: p, to: to, log: s.Log, next: &parcel{log: s.Log}}
		work.Go(func() error { return l.run(ctx) })
	}
	return work.Wait()
}

// loading does so for a partition.
type loading struct {
	*replaying
	to   chan<- *parcel
	log  Log
	from int64   // whatever is waiting below is loaded or skipped
	next *parcel // the one that is being filled

	letter delay.Envelope // the last that was read
}

func (l *loading) run(ctx context.Context) error {
	other, err := l.cluster.remade(ctx, l.log)
	if err != nil {
		return err
	}
	if !other {
		err = l.partition(ctx)
	}
	if other || errors.Is(err, errRemade) {
		err = l.skipRest(ctx)
	}
	return err
}

func (l *loading) partition(ctx context.Context) error {
	r := recalling{cluster: l.cluster, patience: l.opts.Patience, log: l.log, take: l.take, missing: l.skip}
	err := l.pages(ctx, func(items []Item) error { return r.read(ctx, items, false) })
	if err != nil && !errors.Is(err, errRemade) {
		return err
	}
	return errors.Join(l.deliver(ctx), err)
}

func (l *loading) skipRest(ctx context.Context) error {
	return l.pages(ctx, func(items []Item) error {
		for _, i := range items {
			l.skip(i, whyRemade)
		}
		return nil
	})
}

// pages goes through what is waiting in the partition.
func (l *loading) pages(ctx context.Context, each func([]Item) error) error {
	for {
		var items []Item
		err := l.patiently(ctx, func(ctx context.Context) (err error) {
			items, err = l.roll.Items(ctx, l.id, l.log, l.from, pageParcels*l.opts.Batch)
			return err
		})
		if err != nil || len(items) == 0 {
			return err
		}
		err = each(items)
		if unwritten := l.settle(ctx); err == nil {
			err = unwritten
		}
		if err != nil {
			return err
		}
	}
}

// take makes what is sent for a dead letter.
func (l *loading) take(ctx context.Context, i Item, rec *delay.Record) error {
	l.from = i.Position.Offset + 1
	l.letter.Take(rec)
	born, group := l.letter.Home()
	to, why := l.req.To.destination(born, group, l.letter.Route())
	if why != "" {
		l.skip(i, why)
		return nil
	}
	how := delay.Replay{To: to, From: i.Position, At: l.opts.Now().UnixMilli(), Retry: l.req.To.Retry, Delay: time.Duration(l.req.To.Delay)}
	out, err := how.Make(rec)
	if err != nil {
		l.skip(i, err.Error())
		return nil
	}
	p := l.next
	p.records, p.offsets = append(p.records, out), append(p.offsets, i.Position.Offset)
	p.bytes += bytesOf(&out)
	if len(p.records) >= l.most() || p.bytes >= parcelBytes {
		return l.deliver(ctx)
	}
	return nil
}

func bytesOf(r *delay.Outgoing) int {
	n := len(r.Key) + len(r.Value)
	for _, h := range r.Headers {
		n += len(h.Key) + len(h.Value)
	}
	return n
}

// most is how many records go together.
func (l *loading) most() int {
	if l.req.Rate <= 0 {
		return l.opts.Batch
	}
	return int(min(max(l.req.Rate*paceEvery.Seconds(), 1), float64(l.opts.Batch)))
}

func (l *loading) skip(i Item, why string) {
	l.from = i.Position.Offset + 1
	l.next.skips = append(l.next.skips, Skip{Position: i.Position, Why: why})
}

// deliver hands over what is there. Its skips are written before: the transaction's mark
// says that all before it is done.
func (l *loading) deliver(ctx context.Context) error {
	if l.check != nil && len(l.next.records) > 0 {
		if err := l.check.sift(ctx, l.next); err != nil {
			return err
		}
	}
	if err := l.settle(ctx); err != nil {
		return err
	}
	p := l.next
	if len(p.records) == 0 {
		return nil
	}
	l.next = &parcel{log: p.log}
	select {
	case l.to <- p:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// settle writes the skips of the parcel.
func (l *loading) settle(ctx context.Context) error {
	p := l.next
	if err := l.pass(ctx, p.log, p.skips); err != nil {
		return err
	}
	p.skips = nil
	return nil
}

// pass writes skips down and counts them.
func (p *replaying) pass(ctx context.Context, log Log, skips []Skip) error {
	if len(skips) == 0 {
		return nil
	}
	err := p.patiently(ctx, func(ctx context.Context) error { return p.roll.Skip(ctx, p.id, log, skips) })
	if err == nil {
		p.count(0, len(skips))
	}
	return err
}
