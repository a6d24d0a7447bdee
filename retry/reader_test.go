package retry

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/delay"
	"delay-scheduler/internal/kafkaio"
	"delay-scheduler/internal/offset"
)

// resumingLog is a fake Log that was truncated. It reports the truncation to a reader that had read beyond it.
type resumingLog struct {
	*process
	cut int64
}

func (l resumingLog) Resume(topic string, partition int32, id offset.TopicID, from int64, reached offset.Position) kafkaio.Stream {
	if reached.Next <= l.cut {
		return l.process.Resume(topic, partition, id, from, reached)
	}
	batches := make(scriptedLog, 1)
	batches <- kafkaio.Batch{Truncated: true, Next: l.cut, Reached: offset.Position{Next: l.cut, Epoch: offset.EpochOf(1)}}
	return batches.Resume(topic, partition, id, from, reached)
}

// truncate drops the records of orders/0 from an offset on.
func (k *cluster) truncate(end int64) {
	k.set(func(k *cluster) {
		at := topicPartition{"orders", 0}
		for o := end; o < int64(len(k.logs[at])); o++ {
			delete(k.done[at], o)
		}
		k.logs[at] = k.logs[at][:end:end]
		close(k.grown)
		k.grown = make(chan struct{})
	})
}

// startWithPending handles four records, of which offset 1 stays pending.
func (k *cluster) startWithPending() *service {
	k.refuse = func(delay.Outgoing) error { return errDown }
	k.append("orders", 0, "a", "bad", "c", "d")
	o := options()
	o.QuickAttempts = 1
	s := k.start(o, failing("bad", errDown))
	s.join(0)
	after(2 * time.Second)
	return s
}

func TestNewRecordsAtTruncatedOffsetsReachHandler(t *testing.T) {
	bubble(t, func(t *testing.T, k *cluster) {
		k.startWithPending().stop()
		k.truncate(3)
		k.append("orders", 0, "new", "new")
		k.set(func(k *cluster) { k.deaf = errDown }) // Reject commits, because the fake cluster checks them without their leader epochs.
		s := k.start(options(), nil)
		defer s.stop()
		s.c.parts.Log = resumingLog{s.x, 3}
		s.join(0)
		after(time.Second)
		k.set(func(k *cluster) { k.deaf = nil })
		after(2 * time.Second)
		require.Equal(t, []string{"orders/0/1", "orders/0/3", "orders/0/4"}, s.called())
		require.Equal(t, int64(5), k.committed("orders", 0))
	})
}

func TestLogTruncationDoesNotMoveCommitPastUnfinishedRecord(t *testing.T) {
	bubble(t, func(t *testing.T, k *cluster) {
		s := k.startWithPending()
		defer s.stop()
		k.truncate(2)
		after(2 * time.Second)
		k.append("orders", 0, "new")
		after(2 * time.Second)
		require.Equal(t, []string{"orders/0/2"}, s.called()[4:])
		require.Equal(t, int64(1), k.committed("orders", 0))
	})
}

func TestHandlerKeepsRecordAfterFetchBufferIsReused(t *testing.T) {
	bubble(t, func(t *testing.T, k *cluster) {
		k.append("orders", 0, "a")
		kept := make(chan *delay.Record, 1)
		s := k.start(options(), func(_ context.Context, rec *delay.Record) error {
			kept <- rec
			return nil
		})
		defer s.stop()
		batches := make(scriptedLog)
		s.c.parts.Log = batches
		s.join(0)

		buffer := []byte("1250")
		batches <- kafkaio.Batch{Records: []delay.Record{{Topic: "orders", Value: buffer}}, Next: 1, Release: func() { clear(buffer) }}
		after(time.Second)

		require.Equal(t, "1250", string((<-kept).Value))
		require.Equal(t, make([]byte, 4), buffer)
	})
}

func TestCommitFromAnotherClusterIsIgnoredIfOffsetIsUntranslated(t *testing.T) {
	g := newTaskList(offset.TopicID{9}, 1, 500, nil)
	metadata := g.encode(metadataLimit, nil).Metadata
	for committed, want := range map[int64]int64{480: 480, 500: -1} {
		claim := kafkaio.Claim{TopicID: offset.TopicID{1}, Committed: committed, Metadata: metadata, Epoch: offset.EpochOf(3)}
		known, reached := restore(&claim)
		require.Nil(t, known)
		require.False(t, reached.Epoch.Known())
		require.Equal(t, want, claim.Committed)
	}
}
