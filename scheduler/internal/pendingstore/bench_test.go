package pendingstore

import (
	"math/rand/v2"
	"sync/atomic"
	"testing"

	"go.uber.org/zap"

	"delay-scheduler/bucket"
	"delay-scheduler/delay"
	"delay-scheduler/internal/offset"
)

// BenchmarkRecord measures adding, popping, sending and completing one record.
func BenchmarkRecord(b *testing.B) {
	const n = 100_000
	for _, spread := range []struct {
		name string
		ms   int64
	}{{"instant", 1}, {"minute", 60_000}, {"month", 30 * 86_400_000}} {
		b.Run(spread.name, func(b *testing.B) {
			for b.Loop() {
				addAndComplete(n, spread.ms)
			}
			b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(b.N*n), "ns/record")
		})
	}
}

func addAndComplete(n, spread int64) {
	s := New(Config{
		Budget: bucket.NewBudget(1 << 30), IndexBytes: new(atomic.Int64), Refetching: new(atomic.Int64), Loans: new(Loans), NewLane: func(*Lane) {},
		Reordered: func(string, bool) {}, Completed: func(bucket.Entry, string, Reason) {}, Evictions: new(counter), Log: zap.NewNop(),
	}, offset.New(offset.Options{}))
	r, rec := rand.New(rand.NewPCG(1, 2)), delay.Record{Value: make([]byte, 200)}
	for rec.Offset = range n {
		req := delay.Request{Target: "a", Due: 1 + r.Int64N(spread)}
		s.Add(&rec, &req, nil, req.Due, false)
	}
	var sent []bucket.Entry
	for s.Offsets().Pending() > 0 {
		s.Pop(spread)
		s.EachLane(func(l *Lane) {
			sent = append(sent[:0], s.Next(l, Chunk)...)
			l.Sent(len(sent), 0)
		})
		for _, e := range sent {
			s.Finish(e, delay.Sent)
		}
	}
}
