package produce

import (
	"context"
	"crypto/rand"
	"strconv"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"go.uber.org/zap"
	"golang.org/x/sync/errgroup"

	"delay-scheduler/delay"
	"delay-scheduler/internal/kafkaio"
	"delay-scheduler/internal/kafkaio/connection"
	"delay-scheduler/internal/testing/testkafka"
)

func newTestAppender(t *testing.T, b testkafka.Endpoint) *Appender {
	t.Helper()
	a, err := NewAppender(Options{Options: connection.Options{Brokers: b.Addrs()}, MaxBatchRecords: 100, Patience: time.Minute}, zap.NewNop())
	require.NoError(t, err)
	t.Cleanup(a.Close)
	return a
}

func numberedCopies(from, n int) (copies []delay.Outgoing) {
	blobs := [][]byte{nil, {}, []byte("x")}
	for i := from; i < from+n; i++ {
		rec := delay.Record{Offset: int64(i), Key: blobs[i%3], Value: blobs[i/3%3], Headers: []delay.Header{{Key: []byte("h"), Value: blobs[i/9%3]}}}
		copies = append(copies, delay.CopyOf(&rec, [16]byte{}))
	}
	return copies
}

func TestAppenderWritesRecordsIntactAndInOrder(t *testing.T) {
	t.Parallel()
	testkafka.Each(t, func(t *testing.T, b testkafka.Broker) {
		const partitions, calls, each = 3, 3, 700
		topic := testkafka.UniqueName(t)
		b.CreateTopic(topic, partitions, nil)
		a, began := newTestAppender(t, b), time.Now().Truncate(time.Millisecond)
		var g errgroup.Group
		var ends [partitions][calls]int64
		for p := range int32(partitions) {
			g.Go(func() (err error) {
				for i := 0; i < calls && err == nil; i++ {
					ends[p][i], err = a.Append(t.Context(), topic, p, numberedCopies(i*each, each))
				}
				return err
			})
		}
		require.NoError(t, g.Wait())
		for _, got := range ends {
			require.Equal(t, [calls]int64{each, 2 * each, 3 * each}, got)
		}
		for _, r := range testkafka.ReadExactly(t, b, topic, partitions*calls*each) {
			rec := delay.Record{Key: r.Key, Value: r.Value}
			for _, h := range r.Headers {
				rec.Headers = append(rec.Headers, delay.Header{Key: []byte(h.Key), Value: h.Value})
			}
			c, err := delay.ReadCopy(&rec)
			require.NoError(t, err, "null and empty must stay apart")
			require.Equal(t, r.Offset, c.Of)
			require.False(t, r.Timestamp.Before(began))
		}
	})
}

func TestAppenderRejectsOnlyOversizeRecord(t *testing.T) {
	t.Parallel()
	testkafka.Each(t, func(t *testing.T, b testkafka.Broker) {
		topic := testkafka.UniqueName(t)
		b.CreateTopic(topic, 1, map[string]string{"max.message.bytes": "2000"})
		a, records := newTestAppender(t, b), make([]delay.Outgoing, 5)
		for i := range records {
			records[i].Value = []byte(strconv.Itoa(i))
		}
		records[2].Value = make([]byte, 3000)
		_, _ = rand.Read(records[2].Value)

		end, err := a.Append(t.Context(), topic, 0, records)
		require.ErrorIs(t, err, kafkaio.ErrCopyRefused)
		require.ErrorContains(t, err, "raise the topic's max.message.bytes")
		require.EqualValues(t, 4, end)
		var values string
		for _, r := range testkafka.ReadExactly(t, b, topic, 4) {
			values += string(r.Value)
		}
		require.Equal(t, "0134", values)
	})
}

func TestAppenderRecoversAfterACLGrant(t *testing.T) {
	t.Parallel()
	b := testkafka.Fake(t)
	b.CreateTopic("a-delay", 1, nil)
	var granted atomic.Bool
	b.ControlKey(int16(kmsg.Produce), func(r kmsg.Request) (kmsg.Response, error, bool) {
		if b.KeepControl(); granted.Load() {
			return nil, nil, false
		}
		req := r.(*kmsg.ProduceRequest)
		resp := req.ResponseKind().(*kmsg.ProduceResponse)
		resp.Topics = []kmsg.ProduceResponseTopic{{
			Topic: req.Topics[0].Topic, TopicID: req.Topics[0].TopicID,
			Partitions: []kmsg.ProduceResponseTopicPartition{{ErrorCode: kerr.TopicAuthorizationFailed.Code, BaseOffset: -1}},
		}}
		return resp, nil, true
	})
	a := newTestAppender(t, b)
	end, err := a.Append(t.Context(), "a-delay", 0, numberedCopies(0, 250))
	require.ErrorContains(t, err, "needs the Write ACL")
	require.NotErrorIs(t, err, kafkaio.ErrCopyRefused)
	require.Zero(t, end)

	granted.Store(true)
	end, err = a.Append(t.Context(), "a-delay", 0, numberedCopies(0, 250))
	require.NoError(t, err)
	require.EqualValues(t, 250, end)
}

func TestNextAppendWaitsUntilBrokerAnswersCancelledAppend(t *testing.T) {
	t.Parallel()
	b := testkafka.Fake(t)
	b.CreateTopic("a-delay", 1, nil)
	first, giveUp := context.WithCancel(t.Context())
	answer := make(chan struct{})
	b.ControlKey(int16(kmsg.Produce), func(kmsg.Request) (kmsg.Response, error, bool) {
		giveUp()
		<-answer // This blocks the whole broker.
		return nil, nil, false
	})
	a := newTestAppender(t, b)
	_, firstErr := a.Append(first, "a-delay", 0, numberedCopies(0, 2))
	second, cancel := context.WithTimeout(t.Context(), 20*time.Millisecond)
	defer cancel()
	_, secondErr := a.Append(second, "a-delay", 0, numberedCopies(2, 10))
	close(answer)
	require.ErrorIs(t, firstErr, context.Canceled)
	require.ErrorIs(t, secondErr, context.DeadlineExceeded)

	end, err := a.Append(t.Context(), "a-delay", 0, numberedCopies(12, 1))
	require.NoError(t, err)
	require.EqualValues(t, 3, end, "the first and the third call")

	a.Close()
	_, err = a.Append(t.Context(), "a-delay", 0, numberedCopies(0, 1))
	require.Error(t, err)
}
