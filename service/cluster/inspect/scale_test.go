package inspect

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"delay-scheduler/config"
	"delay-scheduler/internal/testing/testkafka"
	"delay-scheduler/service/cluster/preflight"
	"delay-scheduler/service/cluster/setup"
)

// shops starts a broker that counts requests, with so many business topics. Each has a pending record, and the last is compacted.
func shops(t *testing.T, n int) (*config.Config, *testkafka.Service) {
	var topics []string
	var pending []*kgo.Record
	for i := range n {
		shop := fmt.Sprint("shop", i)
		topics = append(topics, shop, shop+"-retry", shop+"-dlq", shop+"-delay")
		pending = append(pending, &kgo.Record{Topic: shop + "-delay", Key: []byte("key"), Headers: []kgo.RecordHeader{
			{Key: "target-topic", Value: []byte(shop)}, {Key: "delay-ms", Value: []byte("3600000")},
		}})
	}
	last := len(topics) - 1
	fake := testkafka.Fake(t, kfake.SeedTopics(1, topics[:last]...))
	fake.CreateTopic(topics[last], 1, map[string]string{"cleanup.policy": "compact"})
	testkafka.Produce(t, fake, pending...)
	counts := &testkafka.Service{}
	fake.Proxy(0).Play(counts)
	return settings(t, fake.Addrs()...), counts
}

func TestMemberChecksManyTopicsInFewRequests(t *testing.T) {
	requests := map[int]int{}
	for _, n := range []int{5, 100} {
		c, counts := shops(t, n)
		findings, err := CheckRunning(t.Context(), c, false)
		require.NoError(t, err)
		require.Equal(t, preflight.Fail, about(findings, preflight.IDCleanup, fmt.Sprintf("shop%d-delay", n-1)).Severity)
		requests[n] = counts.Usage(c.Kafka.ClientID).Requests
	}
	require.Less(t, requests[100], 2*requests[5])
}

func TestCommandChecksManyTopicsOnFewConnections(t *testing.T) {
	c, counts := shops(t, 100)
	require.Equal(t, preflight.Fail, about(findingsOf(t, c), preflight.IDCleanup, "shop99-delay").Severity)
	require.LessOrEqual(t, counts.Usage(c.Kafka.ClientID).Opened, 8)
}

func TestTopicListSearchesOnlyRarely(t *testing.T) {
	fake := testkafka.Fake(t, kfake.SeedTopics(1, "named", "old-redelivery", "foreign"))
	admin, err := setup.Admin(settings(t, fake.Addrs()...))
	require.NoError(t, err)
	defer admin.Close()
	list := NewTopicList([]string{"named", "missing"}, func(topic string) bool { return topic != "named" && topic != "foreign" })
	read := func(hints ...string) []string {
		topics, err := list.Read(t.Context(), admin, hints...)
		require.NoError(t, err)
		return TopicNames(topics)
	}
	require.Equal(t, []string{"foreign", "named", "old-redelivery"}, read())

	fake.CreateTopic("hinted-redelivery", 1, nil)
	fake.CreateTopic("new-redelivery", 1, nil)
	require.Equal(t, []string{"named", "old-redelivery"}, read())
	require.Equal(t, []string{"hinted-redelivery", "named", "old-redelivery"}, read("hinted-redelivery", "foreign"))
	require.Contains(t, read(), "hinted-redelivery")

	list.searched = time.Now().Add(-searchEvery)
	require.Contains(t, read(), "new-redelivery")
}
