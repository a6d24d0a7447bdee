package retry

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.uber.org/zap"

	"delay-scheduler/delay"
	"delay-scheduler/internal/kafkaio"
	"delay-scheduler/internal/offset"
)

// endless is a fake Log that returns batches for ever.
type endless struct{ batch []delay.Record }

func (e endless) Resume(string, int32, offset.TopicID, int64, offset.Position) kafkaio.Stream {
	ctx, cancel := context.WithCancel(context.Background())
	s := &fakeStream{out: make(chan kafkaio.Batch), cancel: cancel}
	go func() {
		for next := int64(0); ; next += int64(len(e.batch)) {
			records := make([]delay.Record, len(e.batch))
			copy(records, e.batch)
			for i := range records {
				records[i].Offset = next + int64(i)
			}
			select {
			case s.out <- kafkaio.Batch{Records: records, Next: next + int64(len(records))}:
			case <-ctx.Done():
				return
			}
		}
	}()
	return s
}

// acceptingSession is a Session that accepts every commit.
type acceptingSession struct{}

func (acceptingSession) ID() string { return "bench" }
func (acceptingSession) Commit(commits []kafkaio.Commit) {
	for _, c := range commits {
		c.Done(nil)
	}
}

// BenchmarkConsumer measures the cost of a record from the fetcher to an empty handler.
func BenchmarkConsumer(b *testing.B) {
	for name, workers := range map[string]int{"in order": 1, "by key": 8} {
		b.Run(name, func(b *testing.B) {
			log := endless{batch: make([]delay.Record, 4000)}
			for i := range log.batch {
				log.batch[i] = delay.Record{Topic: "orders", Key: []byte{byte(i), byte(i >> 8)}, Value: make([]byte, 200)}
			}
			var n atomic.Int64
			done := make(chan struct{})
			o := options()
			o.Workers = workers
			c, err := NewConsumer(o, Parts{Log: log, Outlet: &process{}, Lease: 7 * time.Second}, func(context.Context, *delay.Record) error {
				if n.Add(1) == int64(b.N) {
					close(done)
				}
				return nil
			}, zap.NewNop(), nil)
			require.NoError(b, err)
			b.ReportAllocs()
			b.ResetTimer()
			c.Assign(acceptingSession{}, []kafkaio.Claim{{Topic: "orders", TopicID: offset.TopicID{1}, Committed: -1}})
			<-done
			b.StopTimer()
			c.Close()
		})
	}
}
