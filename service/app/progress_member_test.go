package app

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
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

// awaitProgressTopic waits until the process knows whether its group uses the progress topic.
func (r *running) awaitProgressTopic(want bool) {
	r.t.Helper()
	require.Eventually(r.t, func() bool {
		p := r.parts.Load()
		if p == nil {
			return false
		}
		use, known := p.progress.Exact()
		return known && use == want && p.group.Status().Joined
	}, waitLimit, 10*time.Millisecond)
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
	r := runMember(t, c, zap.NewNop())
	r.awaitProgressTopic(true)
	require.EqualValues(t, 1, joins.Hits())
	require.Equal(t, 30*24*time.Hour, r.parts.Load().progress.Retention())
	topics, err := testkafka.Admin(t, b).ListTopics(t.Context(), c.ProgressTopic())
	require.NoError(t, err)
	require.Equal(t, 3, topics[c.ProgressTopic()].Partitions.NumReplicas())
	require.False(t, hasTopic(t, b, c.StateTopic()))

	off := *c
	off.Group.InstanceID, off.Progress.Enabled = "two", "false"
	runMember(t, &off, zap.NewNop())
	r.awaitProgressTopic(false)
}

func TestMemberUsesProgressTopicOnceItIsFixed(t *testing.T) {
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
			b := testkafka.Fake(t, kfake.SeedTopics(2, "a-delay"))
			b.CreateTopic("a-dlq", 1, nil)
			c := testConfig(t, b.Addrs()...)
			c.Sources[0].MaxDelay = time.Hour
			fix := begin(b, c)
			core, logs := observer.New(zap.WarnLevel)
			optional := runMember(t, c, zap.New(core))
			optional.awaitProgressTopic(false)
			optional.awaitReady()
			require.Eventually(t, func() bool { return logs.FilterMessageSnippet("check: ").Len() > 0 }, waitLimit, 10*time.Millisecond)
			require.Empty(t, optional.Status().Health.Degraded)
			warnings := logs.FilterMessageSnippet(" progress topic").All()
			require.Len(t, warnings, 1)
			require.Contains(t, warnings[0].ContextMap()["error"], reason)

			strict := *c
			strict.Group.InstanceID, strict.Progress.Enabled = "two", "true"
			required := runMember(t, &strict, zap.NewNop())
			require.Eventually(t, func() bool {
				code, h := required.get("/readyz")
				return code == http.StatusServiceUnavailable && strings.Contains(h.Why, reason)
			}, waitLimit, 100*time.Millisecond)
			require.Empty(t, required.Status().Partitions)

			fix()
			optional.awaitProgressTopic(true)
			required.awaitProgressTopic(true)
			required.awaitReady()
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
	r.awaitProgressTopic(true)
	require.EqualValues(t, 1, r.parts.Load().group.Status().Generation)
}
