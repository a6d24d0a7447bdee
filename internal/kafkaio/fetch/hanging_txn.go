package fetch

import (
	"context"
	"time"

	"delay-scheduler/internal/kafkaio"
)

// DefaultHangingAfter is how long a transaction may stay open before it is reported as hanging. Healthy transactions take a
// few seconds, and brokers abort one after a minute by default (transaction.timeout.ms).
const DefaultHangingAfter = 30 * time.Second

// openTxn tracks how long an open transaction has held back the last stable offset. Records after that offset
// cannot be read.
type openTxn struct {
	at        int64     // offset at which the transaction begins
	since     time.Time // when the open transaction was first seen; zero if there is none
	known     bool      // the producer id was looked up
	producer  int64     // -1: unknown
	timestamp int64     // timestamp of the transaction's first batch; 0: unknown
}

func (h *openTxn) observe(p *partitionData, now time.Time) {
	switch {
	case p.LastStableOffset < 0 || p.LastStableOffset >= p.HighWaterMarkOffset:
		*h = openTxn{}
	case h.since.IsZero() || h.at != p.LastStableOffset:
		*h = openTxn{at: p.LastStableOffset, since: now, producer: -1}
	}
}

// transaction returns the partition's open transaction, or nil if there is none or it is younger than the given duration.
func (h *openTxn) transaction(after time.Duration, now time.Time) *kafkaio.Transaction {
	if h.since.IsZero() || now.Sub(h.since) < after {
		return nil
	}
	return &kafkaio.Transaction{Offset: h.at, ProducerID: h.producer, Open: now.Sub(h.since)}
}

// watchTransactions tracks the partition's open transaction. When the transaction counts as hanging, it looks up the
// producer id for the report.
func (s *stream) watchTransactions(ctx context.Context, p *partitionData) {
	h := &s.openTxn
	h.observe(p, time.Now())
	if h.known || h.transaction(s.fetcher.opts.HangingAfter, time.Now()) == nil {
		return
	}
	h.known = true
	if b, err := s.node.batchAt(ctx, s.topic, s.partition, h.at); err == nil {
		h.producer = b.producer
		h.timestamp = max(b.maxTime, 0)
	}
}
