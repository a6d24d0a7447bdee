package produce

import (
	"context"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"delay-scheduler/delay"
	"delay-scheduler/internal/kafkaio/connection"
	"delay-scheduler/internal/testing/testkafka"
)

// writeAll writes the records and returns their results, keyed by Tag.
func writeAll(t *testing.T, w *Writer, records []delay.Outgoing) map[any]Written {
	t.Helper()
	go func() {
		defer w.Finish()
		for _, r := range records {
			if w.Write(t.Context(), r) != nil {
				return
			}
		}
	}()
	got := make(map[any]Written)
	for r := range w.Results() {
		require.NotContains(t, got, r.Tag, "told twice")
		got[r.Tag] = r
	}
	return got
}

func TestWriterReturnsPartitionAndOffsetOfEachRecord(t *testing.T) {
	if testing.Short() {
		t.Skip("slow: run make test-integration")
	}
	testkafka.Each(t, func(t *testing.T, b testkafka.Broker) {
		const n = 3000
		began := time.Now().UnixMilli() - n
		for _, config := range []map[string]string{nil, testkafka.LogAppendTime()} {
			topic := testkafka.UniqueName(t)
			b.CreateTopic(topic, 3, config)
			w, err := NewWriter(t.Context(), connection.Options{Brokers: b.Addrs()}, topic, 100)
			require.NoError(t, err)
			defer w.Close()
			records := make([]delay.Outgoing, n)
			for i := range records {
				records[i] = delay.Outgoing{Key: []byte(strconv.Itoa(i % 20)), Value: []byte(strconv.Itoa(i)), Timestamp: began + int64(i), Tag: i}
			}
			got := writeAll(t, w, records)
			require.Len(t, got, n)
			for _, r := range testkafka.ReadExactly(t, b, topic, n) {
				i, err := strconv.Atoi(string(r.Value))
				require.NoError(t, err)
				require.NoError(t, got[i].Err)
				require.Equal(t, Written{Tag: i, Partition: r.Partition, Offset: r.Offset, Timestamp: r.Timestamp.UnixMilli()}, got[i])
			}
		}
	})
}

func TestWriterRejectsUnknownTopic(t *testing.T) {
	c := testkafka.Fake(t)
	_, err := NewWriter(t.Context(), connection.Options{Brokers: c.Addrs()}, "missing", 100)
	require.ErrorIs(t, err, connection.ErrUnknownTopic)
}

func TestWriterCloseDoesNotWaitForAcks(t *testing.T) {
	c := testkafka.Fake(t, kfake.NumBrokers(1), kfake.SeedTopics(1, "silent"))
	c.ControlKey(int16(kmsg.Produce), func(kmsg.Request) (kmsg.Response, error, bool) {
		c.KeepControl()
		return nil, nil, true // Accept the request and never answer it.
	})
	w, err := NewWriter(t.Context(), connection.Options{Brokers: c.Addrs()}, "silent", writeBytes/3)
	require.NoError(t, err)
	for i := range cap(w.slots) {
		require.NoError(t, w.Write(t.Context(), delay.Outgoing{Tag: i}))
	}
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Millisecond)
	defer cancel()
	require.ErrorIs(t, w.Write(ctx, delay.Outgoing{}), context.DeadlineExceeded, "there is no room")
	w.finish.Do(func() { go w.closeProducer(time.Hour) }) // Does what Finish does, but with a one-hour timeout.
	testkafka.RequireReturns(t, w.Close)
	testkafka.RequireReturns(t, w.Close)
	require.Error(t, w.Write(t.Context(), delay.Outgoing{}))
}
