package kafkaadmin

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"delay-scheduler/internal/kafkaio/connection"
	"delay-scheduler/internal/testing/testkafka"
)

func TestBrokerTimeIsReadFromTimestampOfLatestCommit(t *testing.T) {
	b := testkafka.Need(t)
	topic, client := testkafka.UniqueName(t), testkafka.Admin(t, b)
	b.CreateTopic(topic, 1, nil)
	// The group id's hash selects the partition of __consumer_offsets. With several groups, a wrong hash cannot pass by chance.
	for _, group := range []string{topic, topic + "-é", topic + "-𝄞"} {
		w, err := NewBrokerClock(connection.Options{Brokers: b.Addrs()}, group)
		require.NoError(t, err)
		defer w.Close()
		var same kadm.Offsets
		same.Add(kadm.Offset{Topic: topic, At: 5, LeaderEpoch: -1})
		for range 3 {
			before := time.Now().Truncate(time.Millisecond)
			require.NoError(t, client.CommitAllOffsets(t.Context(), group, same))
			at, err := w.Stamped(t.Context())
			require.NoError(t, err)
			after := time.Now() // Other groups may have committed later to the same __consumer_offsets partition.
			require.False(t, at.Before(before) || at.After(after), "%v, committed and asked between %v and %v", at, before, after)
		}
	}
}

func TestBrokerClockRetriesFailedRequest(t *testing.T) {
	const committedAt = 1_700_000_000_000
	for name, code := range map[string]int16{"above the high watermark": 0, "leader moved": kerr.NotLeaderForPartition.Code} {
		t.Run(name, func(t *testing.T) {
			fake := testkafka.Fake(t, kfake.SeedTopics(1, connection.OffsetsTopic))
			asked := 0
			fake.ControlKey(int16(kmsg.ListOffsets), func(req kmsg.Request) (kmsg.Response, error, bool) {
				fake.KeepControl()
				p := kmsg.NewListOffsetsResponseTopicPartition()
				if asked++; asked <= 2 {
					p.ErrorCode = code
				} else {
					p.Offset, p.Timestamp = 7, committedAt
				}
				resp := req.ResponseKind().(*kmsg.ListOffsetsResponse)
				resp.Topics = []kmsg.ListOffsetsResponseTopic{{Topic: connection.OffsetsTopic, Partitions: []kmsg.ListOffsetsResponseTopicPartition{p}}}
				return resp, nil, true
			})
			w, err := NewBrokerClock(connection.Options{Brokers: fake.Addrs()}, "g")
			require.NoError(t, err)
			defer w.Close()

			at, err := w.Stamped(t.Context())
			require.NoError(t, err)
			require.Equal(t, time.UnixMilli(committedAt), at)
		})
	}
}

func TestReadingBrokerTimeFailsIfBrokerDoesNotExposeIt(t *testing.T) {
	w, err := NewBrokerClock(connection.Options{Brokers: testkafka.Fake(t).Addrs()}, "g")
	require.NoError(t, err)
	defer w.Close()
	_, err = w.Stamped(t.Context())
	require.ErrorIs(t, err, errNoBrokerClock)
}
