package app

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"delay-scheduler/config"
	"delay-scheduler/internal/testing/testkafka"
)

func runMember(t *testing.T, c *config.Config, log *zap.Logger) *running {
	t.Helper()
	r := runWith(t, c, log)
	r.stopAtEnd()
	return r
}

func (r *running) stopAtEnd() {
	r.t.Cleanup(func() {
		r.stop()
		require.NoError(r.t, r.ended())
	})
}

// awaitProgressTopic waits until the process has joined its group and can use the progress topic.
func (r *running) awaitProgressTopic() {
	r.t.Helper()
	require.Eventually(r.t, func() bool {
		p := r.parts.Load()
		return p != nil && p.progress.Retention() > 0 && p.group.Status().Joined
	}, waitLimit, 10*time.Millisecond)
}

// awaitNotReady waits until /readyz fails with a text.
func (r *running) awaitNotReady(why string) {
	r.t.Helper()
	require.Eventually(r.t, func() bool {
		code, h := r.get("/readyz")
		return code == http.StatusServiceUnavailable && strings.Contains(h.Why, why)
	}, waitLimit, 50*time.Millisecond, why)
}

func hasTopic(t *testing.T, b testkafka.Endpoint, name string) bool {
	topics, err := testkafka.Admin(t, b).ListTopicsWithInternal(t.Context())
	require.NoError(t, err)
	return topics.Has(name)
}

func TestMemberCreatesTheProgressTopic(t *testing.T) {
	t.Parallel()
	b := testkafka.Fake(t, kfake.NumBrokers(3), kfake.SeedTopics(2, "a-delay"))
	c := testConfig(t, b.Addrs()...)
	joins := b.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.SyncGroup}, Group: c.Group.ID, Observe: true, Count: -1})
	core, logs := observer.New(zap.WarnLevel)
	r := runMember(t, c, zap.New(core))
	r.awaitProgressTopic()
	require.Eventually(t, r.settled, waitLimit, 10*time.Millisecond)
	require.Empty(t, logs.FilterMessageSnippet("progress").All())
	require.EqualValues(t, 1, joins.Hits())
	require.Equal(t, 30*24*time.Hour, r.parts.Load().progress.Retention())
	topics, err := testkafka.Admin(t, b).ListTopics(t.Context(), c.ProgressTopic())
	require.NoError(t, err)
	require.Equal(t, 3, topics[c.ProgressTopic()].Partitions.NumReplicas())
	require.False(t, hasTopic(t, b, c.StateTopic()))
}

func TestMemberWaitsUntilProgressTopicIsFixed(t *testing.T) {
	t.Parallel()
	deny := func(keys ...kmsg.Key) func(*testkafka.FakeCluster, *config.Config) func() {
		return func(b *testkafka.FakeCluster, c *config.Config) func() {
			return b.Fault(kfake.Fault{Keys: keys, Topic: c.ProgressTopic(), Err: kerr.TopicAuthorizationFailed, Count: -1}).Remove
		}
	}
	for reason, begin := range map[string]func(*testkafka.FakeCluster, *config.Config) (fix func()){
		"is denied":    deny(kmsg.Metadata),
		"grant Create": deny(kmsg.CreateTopics),
		"grant Write":  deny(kmsg.Produce),
		"grant Read":   deny(kmsg.Fetch),
		"scheduler topics create": func(b *testkafka.FakeCluster, c *config.Config) func() {
			return b.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.CreateTopics}, Topic: c.ProgressTopic(), Err: kerr.InvalidReplicationFactor, Count: -1}).Remove
		},
		"group.create_topics is false": func(b *testkafka.FakeCluster, c *config.Config) func() {
			c.Group.CreateTopics = false
			return func() { b.CreateTopic(c.ProgressTopic(), 1, map[string]string{"cleanup.policy": "compact"}) }
		},
		"max.message.bytes": func(b *testkafka.FakeCluster, c *config.Config) func() {
			b.CreateTopic(c.ProgressTopic(), 1, map[string]string{"max.message.bytes": "100000"})
			return func() { b.DeleteTopic(c.ProgressTopic()) }
		},
	} {
		t.Run(reason, func(t *testing.T) {
			t.Parallel()
			b := testkafka.Fake(t, kfake.SeedTopics(2, "a-delay", "a", "a-dlq"))
			c := testConfig(t, b.Addrs()...)
			c.Sources[0].MaxDelay = time.Hour
			fix := begin(b, c)
			testkafka.Produce(t, b, &kgo.Record{Topic: "a-delay", Headers: []kgo.RecordHeader{
				{Key: "target-topic", Value: []byte("a")}, {Key: "delay-ms", Value: []byte("0")},
			}})
			first := runMember(t, c, zap.NewNop())
			first.awaitNotReady(reason)
			require.Eventually(t, func() bool {
				all := first.Status().Partitions
				return len(all) == 2 && strings.Contains(all[0].Fetch, reason) && strings.Contains(all[1].Fetch, reason)
			}, waitLimit, 10*time.Millisecond, "the partitions of a new group wait")
			require.Empty(t, testkafka.Committed(t, b, c.Group.ID, "a-delay"))

			other := *c
			other.Group.InstanceID = "two"
			second := runMember(t, &other, zap.NewNop())
			second.awaitNotReady(reason)
			require.False(t, second.parts.Load().group.Status().Joined)

			fix()
			first.awaitReady()
			second.awaitReady()
			require.Len(t, testkafka.ReadAll(t, b, "a", 1, waitLimit), 1)
		})
	}
}

func TestProgressTopicIsUsedAfterStartupOutage(t *testing.T) {
	t.Parallel()
	b := testkafka.Fake(t, kfake.SeedTopics(1, "a-delay"))
	b.Proxy(0).Refuse()
	r := runMember(t, testConfig(t, b.Addrs()...), zap.NewNop())
	require.Eventually(t, func() bool { _, h := r.get("/readyz"); return strings.Contains(h.Why, "kafka.brokers") }, waitLimit, 10*time.Millisecond)
	b.Proxy(0).Resume()
	r.awaitProgressTopic()
	require.EqualValues(t, 1, r.parts.Load().group.Status().Generation)
}
