package inspect

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"delay-scheduler/internal/kafkaio/connection"
	"delay-scheduler/internal/testing/testkafka"
	"delay-scheduler/service/cluster/preflight"
	"delay-scheduler/service/cluster/setup"
)

// subscribe joins a group, and returns when it has its partitions.
func subscribe(t *testing.T, b testkafka.Endpoint, group, topic string) {
	t.Helper()
	assigned, done := context.WithCancel(t.Context())
	defer done()
	testkafka.Client(t, b, kgo.ConsumerGroup(group), kgo.ConsumeTopics(topic), kgo.DisableAutoCommit(),
		kgo.OnPartitionsAssigned(func(context.Context, *kgo.Client, map[string][]int32) { done() }))
	<-assigned.Done()
}

func TestCheckReportsRetryTopicThatAnotherGroupReads(t *testing.T) {
	testkafka.Each(t, func(t *testing.T, b testkafka.Broker) {
		name := testkafka.UniqueName(t)
		retry, delay := name+"-retry", name+"-delay"
		for _, topic := range []string{name, retry, delay} {
			b.CreateTopic(topic, 1, nil)
		}
		c := settings(t, b.Addrs()...)
		c.Sources[0].Topics = []string{delay}
		c.Sources[1].Topics = []string{retry}
		admin, err := setup.Admin(c)
		require.NoError(t, err)
		defer admin.Close()
		commit := func(group string) {
			require.NoError(t, admin.Commit(t.Context(), group, map[string]map[int32]connection.Committed{retry: {0: {}}}))
		}
		warnings := func() (found []string) {
			for _, f := range findingsOf(t, c) {
				if f.ID == preflight.IDRetryReader && f.Severity == preflight.Warn {
					require.Equal(t, retry, f.Subject)
					require.Contains(t, f.Do, "a retry topic of another name")
					found = append(found, f.Found)
				}
			}
			return found
		}

		commit(c.Group.ID)
		commit(setup.DecisionGroup(c))
		commit(setup.DecisionAuthorGroup(c))
		commit(name + "-migrated")
		subscribe(t, b, name+"-migrated", name)
		subscribe(t, b, name+"-audit", delay)
		require.Empty(t, warnings())

		subscribe(t, b, name+"-running", retry)
		commit(name + "-stopped")
		found := warnings()
		require.Len(t, found, 2)
		require.Contains(t, found[0], `-running" also reads`)
		require.Contains(t, found[1], `-stopped" has commits`)
	})
}

func TestCheckReportsUnknownIfGroupOnRetryTopicIsDenied(t *testing.T) {
	fake := testkafka.Fake(t)
	fake.CreateTopic("a-retry", 1, nil)
	c := settings(t, fake.Addrs()...)
	subscribe(t, fake, "billing-retry", "a-retry")
	refusing(fake, kerr.GroupAuthorizationFailed, kmsg.DescribeGroups)
	f := about(findingsOf(t, c), preflight.IDRetryReader, "retry topics")
	require.Equal(t, preflight.Unknown, f.Severity)
	require.Contains(t, f.Found, "billing-retry")
}
