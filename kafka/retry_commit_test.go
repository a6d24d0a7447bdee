package kafka

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"delay-scheduler/delay"
	"delay-scheduler/internal/offset"
	"delay-scheduler/internal/testing/testkafka"
	"delay-scheduler/retry"
)

// completes reports whether the metadata of a commit of offset 0 says that the record at the given offset is complete.
func completes(metadata string, at int64) bool {
	set, err := offset.Decode(metadata, offset.TopicID{}, 0)
	if err != nil {
		return false
	}
	tracker := offset.New(offset.Options{TopicID: set.TopicID})
	tracker.Restore(set)
	return tracker.Read(at, offset.Refused, 0, false)
}

// A slow record holds the committed offset at 0, so only the metadata keeps the next owner from repeating a dead letter.
func TestRetryConsumerHandsCompletedSetToNextOwner(t *testing.T) {
	t.Parallel()
	for name, exactlyOnce := range map[string]bool{"in a transaction": true, "in a plain commit": false} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := testkafka.Fake(t, kfake.NumBrokers(1), kfake.SeedTopics(1, "orders", "orders-dlq"))
			testkafka.Produce(t, b, values("orders", 0, 2)...)
			// A later plain commit would hide a transaction that lacks the metadata.
			var inTransaction atomic.Value
			inTransaction.Store("")
			b.ControlKey(kmsg.TxnOffsetCommit.Int16(), func(r kmsg.Request) (kmsg.Response, error, bool) {
				if metadata := r.(*kmsg.TxnOffsetCommitRequest).Topics[0].Partitions[0].Metadata; metadata != nil {
					inTransaction.Store(*metadata)
				}
				return nil, nil, false
			})
			o := serviceOptions(t, b, "orders")
			o.ExactlyOnce = exactlyOnce
			o.Workers = 2
			o.CommitInterval = 10 * time.Millisecond
			o.HandlerTimeout = time.Hour
			o.StopTimeout = time.Millisecond
			first := startService(t, o, func(ctx context.Context, rec *delay.Record) error {
				if rec.Offset == 0 {
					<-ctx.Done()
					return ctx.Err()
				}
				return retry.Permanent(errors.New("no such account"))
			})
			committed := func() testkafka.Commit { return testkafka.Committed(t, b, o.Group, "orders")[0] }
			require.Eventually(t, func() bool { return completes(committed().Metadata, 1) }, testkafka.Timeout, 20*time.Millisecond)
			require.Equal(t, exactlyOnce, completes(inTransaction.Load().(string), 1))
			first.stop()

			next := startService(t, o, succeed)
			require.Eventually(t, func() bool { return committed().Offset == 2 }, testkafka.Timeout, 20*time.Millisecond)
			require.Equal(t, 1, next.called("v0"))
			require.Zero(t, next.called("v1"))
		})
	}
}
