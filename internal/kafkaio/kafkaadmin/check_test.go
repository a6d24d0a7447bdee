package kafkaadmin

import (
	"crypto/rand"
	"fmt"
	"testing"
	"time"

	"github.com/IBM/sarama"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"delay-scheduler/delay"
	"delay-scheduler/internal/kafkaio/connection"
	"delay-scheduler/internal/kafkaio/fetch"
	"delay-scheduler/internal/testing/testkafka"
)

func TestDescribeTopicsReportsReplicasAndACLs(t *testing.T) {
	testkafka.Each(t, func(t *testing.T, b testkafka.Broker) {
		a, topic := startAdmin(t, b), testkafka.UniqueName(t)
		b.CreateTopic(topic, 3, nil)
		states, err := a.DescribeTopics(t.Context(), topic, topic+"-none")
		require.NoError(t, err)
		require.ErrorIs(t, states[topic+"-none"].Err, connection.ErrUnknownTopic)
		s := states[topic]
		require.NoError(t, s.Err)
		require.Len(t, s.Partitions, 3)
		for i, p := range s.Partitions {
			require.EqualValues(t, i, p.ID)
			require.GreaterOrEqual(t, p.Leader, int32(0))
			require.Positive(t, p.Replicas)
			require.Positive(t, p.InSync)
		}
		require.Contains(t, s.Operations, "READ")
		require.Contains(t, s.Operations, "DESCRIBE_CONFIGS")
		none, err := a.DescribeTopics(t.Context())
		require.NoError(t, err)
		require.Empty(t, none)
	})
}

func TestDescribeTopicsGivesLeaderMinusOneIfThereIsNone(t *testing.T) {
	fake := testkafka.Fake(t)
	fake.CreateTopic("a", 2, nil)
	defer fake.Leaderless("a", 1)()
	states, err := startAdmin(t, fake).DescribeTopics(t.Context(), "a")
	require.NoError(t, err)
	require.NoError(t, states["a"].Err)
	require.EqualValues(t, 0, states["a"].Partitions[0].Leader)
	require.EqualValues(t, -1, states["a"].Partitions[1].Leader)
}

func TestOneLeaderlessPartitionIsNotReportedAsTopicError(t *testing.T) {
	s := stateOf(&sarama.TopicMetadata{Err: sarama.ErrLeaderNotAvailable, Partitions: []*sarama.PartitionMetadata{
		{ID: 1, Leader: 7}, {ID: 0, Leader: 7, Err: sarama.ErrLeaderNotAvailable},
	}})
	require.NoError(t, s.Err)
	require.Equal(t, []PartitionState{{ID: 0, Leader: -1}, {ID: 1, Leader: 7}}, s.Partitions)
	require.Error(t, stateOf(&sarama.TopicMetadata{Err: sarama.ErrLeaderNotAvailable}).Err)
}

func TestAdminReadsBrokerVersionsAndConfigs(t *testing.T) {
	testkafka.Each(t, func(t *testing.T, b testkafka.Broker) {
		a := startAdmin(t, b)
		info, err := a.Cluster(t.Context())
		require.NoError(t, err)
		offers, err := a.Offers(t.Context(), info.Brokers[0].Addr)
		require.NoError(t, err)
		for _, o := range offers {
			require.True(t, o.Offered, o.Name)
			require.GreaterOrEqual(t, o.Most, o.Need, o.Name)
			require.LessOrEqual(t, o.Least, o.Speak, o.Name)
		}
		ops, err := a.ClusterOperations(t.Context())
		require.NoError(t, err)
		require.NotEmpty(t, ops)
		configs, err := a.BrokerConfigs(t.Context(), info.Brokers[0], "offsets.retention.minutes", "no.such.setting")
		require.NoError(t, err)
		require.NotContains(t, configs, "no.such.setting")
		if b.Real() {
			require.NotEmpty(t, configs["offsets.retention.minutes"])
		}
	})
}

func TestDescribeGroupReturnsStateAndMembersClientIDs(t *testing.T) {
	testkafka.Each(t, func(t *testing.T, b testkafka.Broker) {
		a, topic, group := startAdmin(t, b), testkafka.UniqueName(t), testkafka.UniqueName(t)
		b.CreateTopic(topic, 1, nil)
		none, err := a.DescribeGroup(t.Context(), group)
		require.NoError(t, err)
		require.Contains(t, []string{"", "Dead"}, none.State)
		require.False(t, none.Next)

		client, err := kgo.NewClient(kgo.SeedBrokers(b.Addrs()...), kgo.ConsumerGroup(group), kgo.ConsumeTopics(topic),
			kgo.InstanceID("one"), kgo.ClientID("stranger"))
		require.NoError(t, err)
		defer client.Close()
		require.Eventually(t, func() bool {
			s, err := a.DescribeGroup(t.Context(), group)
			return err == nil && s.State == "Stable" && len(s.Members) == 1
		}, testkafka.Timeout, 10*time.Millisecond)
		s, err := a.DescribeGroup(t.Context(), group)
		require.NoError(t, err)
		require.Equal(t, "consumer", s.Type)
		require.Equal(t, "one", s.Members[0].InstanceID)
		require.Equal(t, "stranger", s.Members[0].ClientID)
	})
}

func TestAdminReadsFirstCommittedRecordFromGivenOffsets(t *testing.T) {
	testkafka.Each(t, func(t *testing.T, b testkafka.Broker) {
		a, topic := startAdmin(t, b), testkafka.UniqueName(t)
		b.CreateTopic(topic, 3, nil)
		w := testkafka.NewTxnWriter(t, b, topic)
		w.Begin()
		aborted := &kgo.Record{Topic: topic}
		if b.Real() {
			// Make the aborted record larger than one fetch, so that the first fetch returns no record. This needs a real broker: the
			// embedded one reports a batch as aborted only if the same fetch includes the abort marker.
			aborted.Value = make([]byte, 2*fetch.SingleFetchBytes)
		}
		require.NoError(t, w.Client.ProduceSync(t.Context(), aborted).FirstErr())
		w.End(kgo.TryAbort)
		require.Eventually(t, func() bool {
			bounds, err := a.Bounds(t.Context(), topic)
			return err == nil && bounds[0] == Bounds{End: 2, Stable: 2}
		}, testkafka.Timeout, 10*time.Millisecond)
		testkafka.WriteBatch(t, b, testkafka.Numbered(topic, 0, 2, 5)...)
		testkafka.WriteBatch(t, b, testkafka.Numbered(topic, 1, 0, 3)...)
		found, err := a.FirstRecords(t.Context(), topic, map[int32]int64{0: 0, 1: 1, 2: 0})
		require.NoError(t, err)
		require.Len(t, found, 2)
		require.EqualValues(t, 2, found[0].Offset) // The aborted record is skipped.
		require.EqualValues(t, 1, found[1].Offset)
		require.Positive(t, found[1].Timestamp)
		_, err = a.FirstRecords(t.Context(), topic+"-none", map[int32]int64{0: 0})
		require.ErrorIs(t, err, connection.ErrUnknownTopic)
	})
}

// A broker returns only the first batch of a response whole if it is over the partition's limit.
func TestAdminReadsFirstRecordsOfLargeBatchesInManyTopics(t *testing.T) {
	testkafka.Each(t, func(t *testing.T, b testkafka.Broker) {
		name := testkafka.UniqueName(t)
		from := map[string]map[int32]int64{name + "-missing": {0: 0}}
		want := map[string]int{}
		for i, size := range []int{1, 2 * fetch.SingleFetchBytes, 3 * fetch.SingleFetchBytes} {
			topic := fmt.Sprint(name, "-", i)
			b.CreateTopic(topic, 1, nil)
			value := make([]byte, size)
			_, _ = rand.Read(value)
			testkafka.Produce(t, b, &kgo.Record{Topic: topic, Value: value})
			from[topic] = map[int32]int64{0: 0}
			want[topic] = size
		}
		got := map[string]int{}
		why := startAdmin(t, b).EachFirstRecord(t.Context(), from, func(r delay.Record) { got[r.Topic] = len(r.Value) })
		require.Equal(t, want, got)
		require.Len(t, why, 1)
		require.ErrorIs(t, why[name+"-missing"], connection.ErrUnknownTopic)
	})
}

func TestAlterTopicKeepsOtherConfigs(t *testing.T) {
	testkafka.Each(t, func(t *testing.T, b testkafka.Broker) {
		a, topic := startAdmin(t, b), testkafka.UniqueName(t)
		b.CreateTopic(topic, 1, map[string]string{"retention.ms": "1000000", "max.message.bytes": "2000000"})
		require.NoError(t, a.AlterTopic(t.Context(), topic, map[string]string{"retention.ms": "2000000"}))
		require.Eventually(t, func() bool {
			configs, err := a.TopicConfigs(t.Context(), topic)
			return err == nil && configs[topic]["retention.ms"].Value == "2000000" && configs[topic]["max.message.bytes"].Value == "2000000"
		}, testkafka.Timeout, 10*time.Millisecond)
	})
}

func TestAdminReportsDeniedACLAsErrForbidden(t *testing.T) {
	fake := testkafka.Fake(t)
	fake.ControlKey(int16(kmsg.DescribeConfigs), func(req kmsg.Request) (kmsg.Response, error, bool) {
		fake.KeepControl()
		r := req.(*kmsg.DescribeConfigsRequest)
		resp := r.ResponseKind().(*kmsg.DescribeConfigsResponse)
		for _, asked := range r.Resources {
			rr := kmsg.NewDescribeConfigsResponseResource()
			rr.ResourceType, rr.ResourceName, rr.ErrorCode = asked.ResourceType, asked.ResourceName, kerr.ClusterAuthorizationFailed.Code
			resp.Resources = append(resp.Resources, rr)
		}
		return resp, nil, true
	})
	a := startAdmin(t, fake)
	info, err := a.Cluster(t.Context())
	require.NoError(t, err)
	_, err = a.BrokerConfigs(t.Context(), info.Brokers[0], "offsets.retention.minutes")
	require.ErrorIs(t, err, connection.ErrForbidden)
}
