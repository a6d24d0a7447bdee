package devbroker_test

import (
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"delay-scheduler/devbroker"
)

// test/clients runs the Java client itself.
func TestResponsesHaveTheFieldsThatJavaNeeds(t *testing.T) {
	t.Parallel()
	plain := start(t, devbroker.Options{})
	advertising := start(t, devbroker.Options{Advertise: "127.0.0.1:1"})
	require.NoError(t, advertising.Advertise(advertising.Addr()))
	for topic, address := range map[string]string{"plain": plain.Addr(), "public": advertising.Addr(), "local": advertising.LocalAddr()} {
		client := connect(t, address)
		created, err := kadm.NewClient(client).CreateTopic(inTime(t), 1, 1, map[string]*string{"cleanup.policy": new("compact")}, topic)
		require.NoError(t, err)
		require.Equal(t, kmsg.ConfigSourceDynamicTopicConfig, created.Configs["cleanup.policy"].Source, topic)

		request := kmsg.NewPtrDescribeTopicPartitionsRequest()
		request.Topics = []kmsg.DescribeTopicPartitionsRequestTopic{{Topic: topic}}
		described, err := request.RequestWith(inTime(t), client)
		require.NoError(t, err)
		require.NotNil(t, described.Topics[0].Partitions[0].EligibleLeaderReplicas, topic)
		require.NotNil(t, described.Topics[0].Partitions[0].LastKnownELR, topic)
	}
}

func TestRepartitionTopicsAreLeftToKafkaStreams(t *testing.T) {
	t.Parallel()
	broker := start(t, devbroker.Options{AutoCreateAlways: true})
	admin := kadm.NewClient(connect(t, broker.Addr()))
	for topic, want := range map[string]error{
		"shop-totals-repartition":                                    kerr.UnknownTopicOrPartition,
		"shop-join-subscription-registration-topic":                  kerr.UnknownTopicOrPartition,
		"shop-KTABLE-FK-JOIN-SUBSCRIPTION-RESPONSE-0000000014-topic": kerr.UnknownTopicOrPartition,
		"orders-topic": nil,
	} {
		topics, err := admin.ListTopics(inTime(t), topic)
		require.NoError(t, err)
		require.ErrorIs(t, topics[topic].Err, want, topic)
	}
}
