package deadletter

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"delay-scheduler/internal/base/wait"
	"delay-scheduler/internal/base/wall"
	"delay-scheduler/internal/kafkaio"
	"delay-scheduler/internal/kafkaio/logread"
	"delay-scheduler/internal/offset"
)

const (
	// readBackoff is the pause before a failed partition is read again. It doubles up to maxReadBackoff and
	// resets on progress.
	readBackoff    = 100 * time.Millisecond
	maxReadBackoff = 10 * time.Second
	// pageRecords is how many incidents a partition's reader adds to the write buffer at once. A reader holds them while it
	// waits for room, so each partition can exceed ReaderOptions.Memory by this many incidents.
	pageRecords = 64
)

// partitionReader reads one assigned partition. Other goroutines change only its atomic fields.
type partitionReader struct {
	r      *Reader
	claim  kafkaio.Claim
	log    *zap.Logger
	cancel context.CancelFunc
	done   chan struct{} // closed when run returns

	stored atomic.Int64 // the next offset that the incident store needs (the log start if it has none yet); -1: not known
	next   atomic.Int64 // the offset after the last buffered record
	logEnd atomic.Int64 // the log end offset of the last fetch; 0: not known
	// readErr is why fetching fails, and storeErr is why the store rejects writes. Both are nil when healthy.
	readErr, storeErr atomic.Pointer[string]

	committed atomic.Int64 // the last offset committed to the consumer group
}

// readAttempt is one read of a partition, without gaps or repeats. It starts at the offset saved in the incident store. If the store
// rejects a write, the attempt ends and a new one starts.
type readAttempt struct {
	partition *partitionReader
	log       Log
	history   int64 // the partition's end offset when ingestion began (Page.History); -1: not known yet
	floor     arrivalFloor
	at        offset.Position // after the last page that was built
	turn      ingestTurn
	rejected  atomic.Bool
	// announced is set once this attempt has queued a write to the store. The first write is queued even without incidents,
	// so that the store learns the end offset and topic id of an idle partition.
	announced bool
	cancel    context.CancelCauseFunc
}

// reject stops reading the partition after the store has rejected a write. The partition's other buffered incidents are then
// dropped, and are read from Kafka again by the next attempt.
func (a *readAttempt) reject(why error) {
	if p := a.partition; !errors.Is(why, ErrMoved) && p.storeErr.Swap(new(why.Error())) == nil {
		p.log.Error("the incident store refuses dead letters, trying again", zap.Error(why))
	}
	a.rejected.Store(true)
	a.cancel(why)
}

func (p *partitionReader) run(ctx context.Context) {
	defer close(p.done)
	for tries := 0; ; tries++ {
		before := p.stored.Load()
		err := p.read(ctx)
		if ctx.Err() != nil {
			return
		}
		if p.stored.Load() != before {
			tries = 0
		}
		if errors.Is(err, ErrMoved) {
			p.log.Debug("another process advanced the stored position, reloading it")
		}
		if !wait.Sleep(ctx, wait.Jitter(wait.Backoff(readBackoff, maxReadBackoff, tries))) {
			return
		}
	}
}

// setReadError sets or clears readErr. Of consecutive errors, it logs only the first.
func (p *partitionReader) setReadError(err error) {
	if err == nil {
		p.readErr.Store(nil)
		return
	}
	if p.readErr.Swap(new(err.Error())) == nil {
		p.log.Warn("dead letters cannot be read, trying again", zap.Error(err))
	}
}

// read loads the partition's position from the store, and ingests from there until an error occurs.
func (p *partitionReader) read(ctx context.Context) error {
	cluster, err := p.r.opts.Cluster(ctx)
	if err != nil {
		p.setReadError(err)
		return err
	}
	log := Log{Cluster: cluster, TopicID: p.claim.TopicID, Topic: p.claim.Topic, Partition: p.claim.Partition}
	at, err := p.r.store.Reached(ctx, log)
	if trackAvailability(&p.r.queryErr, err) != nil {
		if !isUnavailable(err) { // A store outage is not this partition's error: the Reader reports it once for all partitions.
			p.setReadError(fmt.Errorf("load the read position from the incident store: %w", err))
		}
		return err
	}
	p.stored.Store(at.Next)
	p.next.Store(at.Next)
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	a := &readAttempt{partition: p, log: log, cancel: cancel, history: -1, at: at, turn: ingestTurn{taken: p.r.turns}}
	if history := p.r.opts.History; history != nil {
		if a.history, err = history(ctx, log); err != nil {
			p.setReadError(err)
			return err
		}
	}
	return p.follow(ctx, a)
}

// follow ingests until an error occurs. A partition that finds the buffer full and has no turn waits without a stream, so the
// memory for fetches does not grow with the number of partitions.
func (p *partitionReader) follow(ctx context.Context, a *readAttempt) error {
	defer a.turn.end()
	for {
		overflow, err := p.readStream(ctx, a)
		if err != nil {
			return err
		}
		// This page needs no turn, so every fetch makes progress, and a quiet partition never waits behind a backlog.
		if err := p.r.buffer.put(ctx, a, *overflow); err != nil {
			return err
		}
		p.next.Store(overflow.Next)
		if overflow.Next < p.logEnd.Load() {
			if err := a.turn.begin(ctx); err != nil {
				return err
			}
		}
	}
}

// readStream ingests from a.at until a page overflows the buffer, and returns that page.
func (p *partitionReader) readStream(ctx context.Context, a *readAttempt) (overflow *Page, err error) {
	stream := p.open(a.log, a.at)
	defer stream.Close()
	for overflow == nil {
		b, err := logread.Next(ctx, stream, a.turn.fetchTimeout())
		if errors.Is(err, logread.ErrTimeout) {
			a.turn.end()
			continue
		}
		if err != nil {
			return nil, err
		}
		overflow, err = p.ingest(ctx, a, &b)
		a.turn.count(&b)
		b.GiveBack()
		if err != nil {
			return nil, err
		}
	}
	return overflow, nil
}

func (p *partitionReader) open(log Log, at offset.Position) kafkaio.Stream {
	if at.Next > 0 {
		return p.r.logs.Resume(log.Topic, log.Partition, log.TopicID, at.Next, at)
	}
	return p.r.logs.OpenLog(log.Topic, log.Partition, log.TopicID, at.Next)
}

// ingest adds a batch to the buffer. If that is full and no turn is free, it returns the first page that it did not add.
func (p *partitionReader) ingest(ctx context.Context, a *readAttempt, b *kafkaio.Batch) (overflow *Page, err error) {
	if b.Err != nil {
		p.fetchFailed(b.Err)
		return nil, nil
	}
	p.setReadError(nil)
	p.stored.CompareAndSwap(-1, b.LogStart)
	p.logEnd.Store(b.LogEnd)
	if a.history < 0 {
		a.history = b.LogEnd
	}
	now := wall.Now()
	a.floor.raise(b.Records, now)
	from := p.next.Load()
	lost := p.lostOffsets(b, from)
	for records := b.Records; ; lost = 0 {
		chunk := records[:min(len(records), pageRecords)]
		records = records[len(chunk):]
		page := Page{Log: a.log, From: from, Next: b.Next, Lost: lost, History: a.history, Epoch: b.Reached.Epoch}
		if len(records) > 0 {
			page.Next = chunk[len(chunk)-1].Offset + 1
		}
		if page.Next == page.From && a.announced {
			return nil, nil // The batch has no new offsets.
		}
		a.announced = true
		page.Incidents = make([]Incident, len(chunk))
		for i := range chunk {
			page.Incidents[i] = NewIncident(a.log, &chunk[i])
			page.Incidents[i].Arrival = arrivalOf(&chunk[i], page.Incidents[i].Died, now)
			maskRead(p.r.mask, &page.Incidents[i], &chunk[i])
		}
		a.at = offset.Position{Next: page.Next, Epoch: page.Epoch}
		if !p.r.buffer.tryPut(a, page) {
			if !a.turn.tryBegin() {
				return &page, nil
			}
			if err := p.r.buffer.put(ctx, a, page); err != nil {
				return nil, err
			}
		}
		from = page.Next
		p.next.Store(from)
		if len(records) == 0 {
			return nil, nil
		}
	}
}

// fetchFailed records a fetch error for the health endpoint. The fetch itself is retried automatically.
func (p *partitionReader) fetchFailed(err error) {
	if errors.Is(err, kafkaio.ErrGone) {
		p.countLost("the topic was deleted before it was fully read")
		err = nil // A deleted topic does not make the service degraded.
	}
	p.setReadError(err)
}

// lostOffsets returns the number of offsets lost to retention or truncation.
func (p *partitionReader) lostOffsets(b *kafkaio.Batch, from int64) int64 {
	if b.Truncated {
		p.log.Warn("the log was truncated below the read position: its last records are lost", zap.Int64("position", from), zap.Int64("log_end", b.Next))
		return from - b.Next
	}
	if b.Lost > 0 {
		p.log.Warn("dead letters were deleted before they were read", zap.Int64("offsets", b.Lost), zap.Int64("from", from))
	}
	return b.Lost
}

// countLost adds the unread offsets of a deleted topic to the metric incidents_lost_total. A second call adds nothing.
func (p *partitionReader) countLost(why string) {
	if lost := p.logEnd.Swap(0) - max(p.next.Load(), 0); lost > 0 {
		p.r.metrics.lost.Add(float64(lost))
		p.log.Warn("dead letters are lost: "+why, zap.Int64("offsets", lost))
	}
}

func (p *partitionReader) lag() int64 { return max(p.logEnd.Load()-max(p.stored.Load(), 0), 0) }
