package retry

import (
	"errors"
	"fmt"
	"time"

	"go.uber.org/zap"
)

// Reasons for a Stall.
const (
	StallFetch              = "fetch"
	StallHangingTransaction = "hanging_transaction"
	StallBatchTooLarge      = "batch_too_large"
)

var stallReasons = []string{StallFetch, StallHangingTransaction, StallBatchTooLarge}

// Stall describes a partition that cannot be read any further. No record is skipped.
type Stall struct {
	Topic     string
	Partition int32
	Reason    string
	Detail    string
}

// Stalled lists the assigned partitions that cannot be read any further.
func (c *Consumer) Stalled() []Stall {
	var stalls []Stall
	for _, p := range c.owned() {
		if s := p.stall.Load(); s != nil {
			stalls = append(stalls, *s)
		}
	}
	return stalls
}

// stall gives the reason why nothing follows the batch, or "".
func (b *Batch) stall() (reason, detail string) {
	switch {
	case errors.Is(b.Err, ErrBatchTooLarge):
		return StallBatchTooLarge, b.Err.Error()
	case b.Err != nil:
		return StallFetch, b.Err.Error()
	case b.Hanging != nil:
		return StallHangingTransaction, b.Hanging.describe()
	}
	return "", ""
}

func (t *Transaction) describe() string {
	producer := "an unknown producer"
	if t.ProducerID >= 0 {
		producer = fmt.Sprintf("producer id %d", t.ProducerID)
	}
	return fmt.Sprintf("a transaction of %s has been open at offset %d for at least %v and blocks all later records: "+
		"restart that producer, or use kafka-transactions.sh find-hanging and abort", producer, t.Offset, t.Open.Round(time.Second))
}

// noteStall publishes whether the partition is stalled and logs each change of reason.
func (p *partition) noteStall(b *Batch) {
	reason, detail := b.stall()
	if reason == "" {
		if p.swapStall(nil) != "" {
			p.log.Info("partition can be read again")
		}
		return
	}
	if p.swapStall(&Stall{p.claim.Topic, p.claim.Partition, reason, detail}) != reason {
		p.log.Warn("partition cannot be read", zap.String("reason", reason), zap.String("error", detail))
	}
}

// swapStall replaces the stall, updates the gauge and returns the previous reason.
func (p *partition) swapStall(s *Stall) (was string) {
	if old := p.stall.Swap(s); old != nil {
		if was = old.Reason; s != nil && s.Reason == was {
			return was
		}
		p.metrics.stalled[was].Dec()
	}
	if s != nil {
		p.metrics.stalled[s.Reason].Inc()
	}
	return was
}
