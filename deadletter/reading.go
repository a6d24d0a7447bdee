package deadletter

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"delay-scheduler/offset"
	"delay-scheduler/scheduler"
)

const (
	// retryPause is the pause before a partition is begun anew; it doubles up to
	// retryPauseMost, and starts again when something was written.
	retryPause     = 100 * time.Millisecond
	retryPauseMost = 10 * time.Second
	// pieceSize is how many records are looked at before room is asked for what they become:
	// every partition may have so many beside what the reader may hold.
	pieceSize = 256
)

// reading is one partition, from its claim until it is given up. Its goroutine owns it, but
// for what is atomic.
type reading struct {
	r     *Reader
	claim scheduler.Claim
	log   *zap.Logger
	end   context.CancelFunc
	done  chan struct{} // closed when the goroutine is over

	stored atomic.Int64 // the position in the store, or where the log starts; -1: not known
	next   atomic.Int64 // the end of what the tray was given
	logEnd atomic.Int64 // as last heard; 0: not known
	// trouble keeps the partition from being read, refusal what was read from being written;
	// nil: nothing does.
	trouble, refusal atomic.Pointer[string]

	told atomic.Int64 // what the group has
}

// stretch is what is read from a position that the store has given, until it refuses what
// follows it.
type stretch struct {
	reading *reading
	log     Log
	history int64 // see Page.History; -1: not known yet
	floor   arrivalFloor
	refused atomic.Bool
	// announced is set with the first page. That is written even if it is empty, so that the
	// store learns the history and the topic id of an idle partition.
	announced bool
	end       context.CancelCauseFunc
}

// refuse ends it. Its pages are of no use any more.
func (s *stretch) refuse(why error) {
	if p := s.reading; !errors.Is(why, ErrMoved) && p.refusal.Swap(new(why.Error())) == nil {
		p.log.Error("the incident store refuses dead letters, trying again", zap.Error(why))
	}
	s.refused.Store(true)
	s.end(why)
}

func (p *reading) run(ctx context.Context) {
	defer close(p.done)
	for pause := retryPause; ; pause = min(2*pause, retryPauseMost) {
		before := p.stored.Load()
		err := p.read(ctx)
		if ctx.Err() != nil {
			return
		}
		if p.stored.Load() != before {
			pause = retryPause
		}
		if errors.Is(err, ErrMoved) {
			p.log.Debug("another process advanced the stored position, reloading it")
		}
		if !rest(ctx, pause/2+rand.N(pause/2)) {
			return
		}
	}
}

// tell keeps what is wrong with the log, nil when it is over, and says when that begins.
func (p *reading) tell(err error) {
	if err == nil {
		p.trouble.Store(nil)
		return
	}
	if p.trouble.Swap(new(err.Error())) == nil {
		p.log.Warn("dead letters cannot be read, trying again", zap.Error(err))
	}
}

// read reads from the stored position on, until ctx ends or the store refuses something.
func (p *reading) read(ctx context.Context) error {
	cluster, err := p.r.opts.Cluster(ctx)
	if err != nil {
		p.tell(err)
		return err
	}
	log := Log{Cluster: cluster, TopicID: p.claim.TopicID, Topic: p.claim.Topic, Partition: p.claim.Partition}
	at, err := p.position(ctx, log)
	if note(&p.r.asking, err) != nil {
		if !away(err) { // else the Reader says so, once for all partitions
			p.tell(fmt.Errorf("load the read position from the incident store: %w", err))
		}
		return err
	}
	p.stored.Store(at.Next)
	p.next.Store(at.Next)
	ctx, end := context.WithCancelCause(ctx)
	defer end(nil)
	s := &stretch{reading: p, log: log, end: end, history: -1}
	if history := p.r.opts.History; history != nil {
		if s.history, err = history(ctx, log); err != nil {
			p.tell(err)
			return err
		}
	}
	stream := p.open(log, at)
	defer stream.Close()
	for {
		select {
		case b := <-stream.Batches():
			if err := p.take(ctx, s, &b); err != nil {
				return err
			}
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

func (p *reading) position(ctx context.Context, log Log) (offset.Position, error) {
	if in, ok := p.r.in.(EpochIntake); ok {
		return in.Reached(ctx, log)
	}
	next, err := p.r.in.Next(ctx, log)
	return offset.Position{Next: next}, err
}

func (p *reading) open(log Log, at offset.Position) scheduler.Stream {
	if logs, ok := p.r.logs.(scheduler.Resumer); ok && at.Next > 0 {
		return logs.Resume(log.Topic, log.Partition, log.TopicID, at.Next, at)
	}
	return p.r.logs.OpenLog(log.Topic, log.Partition, log.TopicID, at.Next)
}

// take makes incidents of a batch and puts them on the tray, piece by piece.
func (p *reading) take(ctx context.Context, s *stretch, b *scheduler.Batch) error {
	defer b.GiveBack()
	if b.Err != nil {
		p.unreadable(b.Err)
		return nil
	}
	p.tell(nil)
	p.stored.CompareAndSwap(-1, b.LogStart)
	p.logEnd.Store(b.LogEnd)
	if s.history < 0 {
		s.history = b.LogEnd
	}
	now := time.Now()
	s.floor.raise(b.Records, now)
	from := p.next.Load()
	lost := p.missing(b, from)
	for records := b.Records; ; lost = 0 {
		piece := records[:min(len(records), pieceSize)]
		records = records[len(piece):]
		page := Page{Log: s.log, From: from, Next: b.Next, Lost: lost, History: s.history, Epoch: b.Reached.Epoch}
		if len(records) > 0 {
			page.Next = piece[len(piece)-1].Offset + 1
		}
		if page.Next == page.From && s.announced {
			return nil // only news of the log
		}
		s.announced = true
		page.Incidents = make([]Incident, len(piece))
		for i := range piece {
			page.Incidents[i] = NewIncident(s.log, &piece[i])
			page.Incidents[i].Arrival = arrivalOf(&piece[i], page.Incidents[i].Died, now)
			p.r.mask.Apply(&page.Incidents[i])
		}
		if err := p.r.tray.put(ctx, s, page); err != nil {
			return err
		}
		from = page.Next
		p.next.Store(from)
		if len(records) == 0 {
			return nil
		}
	}
}

// unreadable notes why the log gives nothing. It is tried again all the time.
func (p *reading) unreadable(err error) {
	if errors.Is(err, scheduler.ErrGone) {
		p.lose("the topic was deleted before it was fully read")
		err = nil // whoever deletes a topic knows, and there is nothing to be mended
	}
	p.tell(err)
}

// missing counts the offsets that a batch says are lost.
func (p *reading) missing(b *scheduler.Batch, from int64) int64 {
	if b.Truncated {
		p.log.Warn("the log was truncated below the read position: its last records are lost", zap.Int64("position", from), zap.Int64("log_end", b.Next))
		return from - b.Next
	}
	if b.Lost > 0 {
		p.log.Warn("dead letters were deleted before they were read", zap.Int64("offsets", b.Lost), zap.Int64("from", from))
	}
	return b.Lost
}

// lose counts what will never be read of a log that is gone, once.
func (p *reading) lose(why string) {
	if lost := p.logEnd.Swap(0) - max(p.next.Load(), 0); lost > 0 {
		p.r.metrics.lost.Add(float64(lost))
		p.log.Warn("dead letters are lost: "+why, zap.Int64("offsets", lost))
	}
}

// lag is how many offsets are not read and written down yet.
func (p *reading) lag() int64 { return max(p.logEnd.Load()-max(p.stored.Load(), 0), 0) }
