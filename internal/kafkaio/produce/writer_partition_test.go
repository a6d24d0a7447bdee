package produce

import (
	"testing"

	"github.com/stretchr/testify/require"

	"delay-scheduler/delay"
	"delay-scheduler/internal/kafkaio/connection"
	"delay-scheduler/internal/testing/testkafka"
)

func TestExplicitPartitionOverridesRecordKey(t *testing.T) {
	testkafka.Each(t, func(t *testing.T, b testkafka.Broker) {
		const partitions = 3
		topic := testkafka.UniqueName(t)
		b.CreateTopic(topic, partitions, nil)
		w, err := NewWriter(t.Context(), connection.Options{Brokers: b.Addrs()}, topic, 100)
		require.NoError(t, err)
		defer w.Close()

		require.NoError(t, w.WriteTo(t.Context(), partitions, delay.Outgoing{}))
		require.ErrorContains(t, (<-w.Results()).Err, "partition 3 does not exist")
		for p := range int32(partitions) {
			for _, key := range [][]byte{nil, []byte("k")} {
				require.NoError(t, w.WriteTo(t.Context(), p, delay.Outgoing{Key: key, Value: []byte{byte(p)}}))
				require.NoError(t, (<-w.Results()).Err)
			}
		}

		for _, r := range testkafka.ReadExactly(t, b, topic, 2*partitions) {
			require.Equal(t, []byte{byte(r.Partition)}, r.Value)
		}
	})
}
