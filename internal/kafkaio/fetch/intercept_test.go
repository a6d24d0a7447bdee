package fetch

import (
	"bytes"
	"encoding/binary"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kmsg"

	"delay-scheduler/internal/kafkaio/connection"
)

// fetchFrame encodes a fetch response as it appears on the wire.
func fetchFrame(version int16, number uint32, batches []byte) []byte {
	resp := kmsg.NewFetchResponse()
	resp.Version = version
	for _, name := range []string{"a", "b"} {
		topic := kmsg.NewFetchResponseTopic()
		topic.Topic = name
		for p := range int32(2) {
			part := kmsg.NewFetchResponseTopicPartition()
			part.Partition, part.HighWatermark, part.LastStableOffset = p, 10, 9
			part.AbortedTransactions = []kmsg.FetchResponseTopicPartitionAbortedTransaction{{ProducerID: 4, FirstOffset: 5}}
			part.RecordBatches = batches
			topic.Partitions = append(topic.Partitions, part)
		}
		resp.Topics = append(resp.Topics, topic)
	}
	body := resp.AppendTo(make([]byte, frameHeader))
	binary.BigEndian.PutUint32(body, uint32(len(body)-4))
	binary.BigEndian.PutUint32(body[4:], number)
	return body
}

func TestRecordsAreRemovedFromFetchResponseBeforeSaramaSeesIt(t *testing.T) {
	batches := written(kmsg.RecordBatch{}, kmsg.Record{Value: []byte("v")})
	for version := int16(minInterceptVersion); version <= maxInterceptVersion; version++ {
		in := bytes.NewReader(append(fetchFrame(version, 7, batches), "next"...))
		rest, buffer, err := new(interceptor).readFetch(in, version, 7)
		require.NoError(t, err)
		require.Equal(t, fetchFrame(version, 7, []byte{}), rest, "version %d", version)
		require.Equal(t, map[connection.TopicPartition][]byte{{Topic: "a", Partition: 0}: batches, {Topic: "a", Partition: 1}: batches, {Topic: "b", Partition: 0}: batches, {Topic: "b", Partition: 1}: batches}, buffer.records)
		require.Equal(t, 4, in.Len(), "what follows is not touched")
	}
}

func TestUnparsableResponseReachesSaramaUnchanged(t *testing.T) {
	frame := fetchFrame(11, 7, oldMessage(0, "old"))
	rest, buffer, err := new(interceptor).readFetch(bytes.NewReader(frame), 11, 7)
	require.NoError(t, err)
	require.Equal(t, frame, rest, "messages from before there were batches")
	require.Empty(t, buffer.records)

	rest, buffer, err = new(interceptor).readFetch(bytes.NewReader(frame), 11, 8)
	require.NoError(t, err)
	require.Equal(t, frame[:frameHeader], rest, "another request's answer")
	require.Nil(t, buffer)

	frame = append(fetchFrame(11, 7, nil), 0)
	binary.BigEndian.PutUint32(frame, uint32(len(frame)-4))
	rest, buffer, err = new(interceptor).readFetch(bytes.NewReader(frame), 11, 7)
	require.NoError(t, err)
	require.Equal(t, frame, rest, "longer than it should be")
	require.Nil(t, buffer)

	_, _, err = new(interceptor).readFetch(bytes.NewReader(frame[:20]), 11, 7)
	require.Error(t, err)
}

func TestReleasedResponseBufferIsReused(t *testing.T) {
	frame := fetchFrame(11, 7, written(kmsg.RecordBatch{}, kmsg.Record{Value: []byte("v")}))
	in := new(interceptor)
	read := func() *responseBuffer {
		_, buffer, err := in.readFetch(bytes.NewReader(frame), 11, 7)
		require.NoError(t, err)
		return buffer
	}
	// A sync.Pool may drop any buffer, and under the race detector it drops a quarter of them. So not every round reuses one.
	reuses := 0
	for range 100 {
		first := read()
		for range 3 {
			first.release()
		}
		require.NotSame(t, &first.body[0], &read().body[0], "one part of the first is in use")
		first.release()
		if &first.body[0] == &read().body[0] {
			reuses++
			require.NotSame(t, &first.body[0], &read().body[0], "it is in use again")
		}
	}
	require.Positive(t, reuses)
}

// FuzzInterceptor checks that, for arbitrary input, the interceptor passes on a complete response that is no
// longer than the input.
func FuzzInterceptor(f *testing.F) {
	batches := written(kmsg.RecordBatch{}, kmsg.Record{Value: []byte("v")})
	for version := int16(minInterceptVersion); version <= maxInterceptVersion; version++ {
		f.Add(fetchFrame(version, 7, batches)[frameHeader:], version)
	}
	f.Fuzz(func(t *testing.T, body []byte, version int16) {
		frame := binary.BigEndian.AppendUint32(nil, uint32(len(body)+4))
		frame = append(binary.BigEndian.AppendUint32(frame, 7), body...)
		rest, buffer, err := new(interceptor).readFetch(bytes.NewReader(frame), version, 7)
		require.NoError(t, err)
		size := len(rest)
		if buffer != nil {
			for _, records := range buffer.records {
				size += len(records)
			}
		}
		require.LessOrEqual(t, size, len(frame))
		require.Equal(t, len(rest)-4, int(binary.BigEndian.Uint32(rest)))
	})
}
