package fetch

import (
	"context"
	"time"

	"delay-scheduler/scheduler"
)

// DefaultHangingAfter is for how long the last stable offset may stand still below the
// log's end. An application that lives ends its transactions within seconds, and the
// brokers those of one that does not after its transaction.timeout.ms, a minute unless
// it is set otherwise.
const DefaultHangingAfter = 30 * time.Second

// openTxn watches the last stable offset of one partition: what was written after a
// transaction that is still open cannot be read, however long that takes.
type openTxn struct {
	at       int64     // where the transaction begins
	since    time.Time // when it was first seen there; zero: none is open
	known    bool      // it was asked whose it is
	producer int64     // -1: it could not be found out
}

// observe takes what a fetch said of the log's end.
func (h *openTxn) observe(p *partitionData, now time.Time) {
	switch {
	case p.LastStableOffset < 0 || p.LastStableOffset >= p.HighWaterMarkOffset:
		*h = openTxn{}
	case h.since.IsZero() || h.at != p.LastStableOffset:
		*h = openTxn{at: p.LastStableOffset, since: now, producer: -1}
	}
}

// transaction is the one that hangs, nil if none does.
func (h *openTxn) transaction(after time.Duration, now time.Time) *scheduler.Transaction {
	if h.since.IsZero() || now.Sub(h.since) < after {
		return nil
	}
	return &scheduler.Transaction{Offset: h.at, ProducerID: h.producer, Open: now.Sub(h.since)}
}

// watchTransactions notes what a fetch said, and asks once whose transaction hangs.
func (s *stream) watchTransactions(ctx context.Context, p *partitionData) {
	h := &s.openTxn
	h.observe(p, time.Now())
	if h.known || h.transaction(s.fetcher.opts.HangingAfter, time.Now()) == nil {
		return
	}
	h.known = true
	if b, err := s.node.batchAt(ctx, s.topic, s.partition, h.at); err == nil {
		h.producer = b.producer
	}
}
