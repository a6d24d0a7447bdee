package retry

import (
	"errors"
	"fmt"
	"time"

	"delay-scheduler/internal/kafkaio"

	"go.uber.org/zap"
)

// The values of Stall.Reason, which says why a partition cannot be read any further.
const (
	StallFetch              = "fetch"
	StallHangingTransaction = "hanging_transaction"
	StallBatchTooLarge      = "batch_too_large"
)

var stallReasons = []string{StallFetch, StallHangingTransaction, StallBatchTooLarge}

// Stall describes a partition that cannot be read any further. The consumer waits, and skips no record.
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
		if s := p.reader.stall.Load(); s != nil {
			stalls = append(stalls, *s)
		}
	}
	return stalls
}

// stallOf returns why the partition cannot be read beyond b, or "".
func stallOf(b *kafkaio.Batch) (reason, detail string) {
	switch {
	case errors.Is(b.Err, kafkaio.ErrBatchTooLarge):
		return StallBatchTooLarge, b.Err.Error()
	case b.Err != nil:
		return StallFetch, b.Err.Error()
	case b.Hanging != nil:
		return StallHangingTransaction, describeHanging(b.Hanging)
	}
	return "", ""
}

func describeHanging(t *kafkaio.Transaction) string {
	producer := "an unknown producer"
	if t.ProducerID >= 0 {
		producer = fmt.Sprintf("producer id %d", t.ProducerID)
	}
	return fmt.Sprintf("a transaction of %s has been open at offset %d for at least %v and blocks all later records: "+
		"restart that producer, or use kafka-transactions.sh find-hanging and abort", producer, t.Offset, t.Open.Round(time.Second))
}

// noteStall records whether batch b shows that the partition cannot be read further, and logs when the reason changes.
func (r *reader) noteStall(b *kafkaio.Batch) {
	reason, detail := stallOf(b)
	if reason == "" {
		if r.swapStall(nil) != "" {
			r.log.Info("partition can be read again")
		}
		return
	}
	if r.swapStall(&Stall{r.claim.Topic, r.claim.Partition, reason, detail}) != reason {
		r.log.Warn("partition cannot be read", zap.String("reason", reason), zap.String("error", detail))
	}
}

// swapStall stores why the partition cannot be read (nil if it can), updates the metric and returns the previous reason.
func (r *reader) swapStall(s *Stall) (was string) {
	if old := r.stall.Swap(s); old != nil {
		was = old.Reason
		if s != nil && s.Reason == was {
			return was
		}
		r.metrics.stalled[was].Dec()
	}
	if s != nil {
		r.metrics.stalled[s.Reason].Inc()
	}
	return was
}
