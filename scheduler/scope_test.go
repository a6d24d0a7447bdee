package scheduler

import (
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"delay-scheduler/bucket"
	"delay-scheduler/delay"
	"delay-scheduler/internal/kafkaio"
	"delay-scheduler/internal/offset"
	"delay-scheduler/scheduler/internal/pendingstore"
)

// newScope is for testing one part without a partition. Its clock stands still.
func newScope() *scope {
	rules := &delay.Rules{MaxDelay: time.Hour, Allow: []string{"*"}, MaxHops: 10}
	return &scope{
		claim: kafkaio.Claim{Topic: "a-delay", Committed: -1}, source: Source{Rules: rules}, parser: delay.NewParser("a-delay", rules),
		clock: NewClock(func() time.Time { return time.Unix(1, 0) }, func() time.Duration { return 0 }, time.Minute, JumpHold),
		log:   zap.NewNop(), metrics: newMetrics(nil, nil),
	}
}

func newStore(sc *scope, newLane func(*pendingstore.Lane)) *pendingstore.Store {
	return pendingstore.New(pendingstore.Config{
		Budget: bucket.NewBudget(64 << 20), IndexBytes: new(atomic.Int64), Refetching: new(atomic.Int64), Loans: new(pendingstore.Loans), DLQ: "a-dlq", NewLane: newLane,
		Reordered: func(string, bool) {}, Completed: func(bucket.Entry, string, pendingstore.Reason) {}, Evictions: sc.metrics.evicted, Log: sc.log,
	}, offset.New(offset.Options{}))
}

// recordsDueAt2s returns n records for the target a, from offset 0.
func recordsDueAt2s(n int) []delay.Record {
	records := make([]delay.Record, n)
	for i := range records {
		records[i] = delay.Record{Offset: int64(i), Timestamp: 1000, Headers: []delay.Header{header("target-topic", "a"), header("delay-ms", "1000")}}
	}
	return records
}

func addAll(sc *scope, store *pendingstore.Store, records []delay.Record) {
	for i := range records {
		req, ref := sc.source.Judge(sc.parser, &records[i])
		store.Add(&records[i], &req, ref, req.Due, false)
	}
}
