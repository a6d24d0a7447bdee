package targets

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"
	"go.uber.org/zap"

	"delay-scheduler/config"
	"delay-scheduler/internal/base/wait"
	"delay-scheduler/internal/testing/testkafka"
)

// limitedService returns a Service with a limit on every topic that begins with sms.
func limitedService(t *testing.T) (*Service, *testkafka.FakeCluster) {
	b := testkafka.Fake(t)
	c := config.Default()
	c.Kafka.Brokers, c.Targets.Limits = b.Addrs(), []config.TargetLimit{{Topics: []string{"sms*"}, Rate: 10}}
	s, err := NewService(c, zap.NewNop())
	require.NoError(t, err)
	t.Cleanup(s.Close)
	return s, b
}

func mayTake(t *testing.T, throttle *Throttle, target string) int {
	n, err := throttle.Take(t.Context(), target, 1000)
	require.NoError(t, err)
	return n
}

func TestRunningReplayStopsWhenTargetIsPaused(t *testing.T) {
	t.Parallel()
	s, _ := limitedService(t)
	throttle := s.Throttle()
	defer throttle.Close()
	require.Equal(t, 1000, mayTake(t, throttle, "orders"))
	require.Equal(t, 1000, mayTake(t, throttle, "sms-retry"), "the scheduler limits what it forwards from a source")
	require.Empty(t, throttle.Rules().Warnings("orders"))
	require.Contains(t, throttle.Rules().Unshared("sms"), "topics create --pause")
	require.Empty(t, throttle.Rules().Unshared("orders")+throttle.Rules().Unshared("sms-retry"))

	_, err := s.Pause(t.Context(), Request{Target: "orders", By: "anna", Redelivery: true})
	require.NoError(t, err)
	wait.Sleep(t.Context(), recheckAfter)
	require.Zero(t, mayTake(t, throttle, "orders"))
	require.Contains(t, throttle.Rules().Paused("orders-billing-redelivery"), "by anna")
}

func TestReplayNeedsWriteACLToShareRateLimit(t *testing.T) {
	t.Parallel()
	s, b := limitedService(t)
	b.CreateTopic(s.topic.Name, 1, nil)
	b.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.Produce}, Topic: s.topic.Name, Err: kerr.TopicAuthorizationFailed, Count: -1})
	throttle := s.Throttle()
	defer throttle.Close()
	require.Equal(t, 1000, mayTake(t, throttle, "orders"))
	require.Eventually(t, func() bool { return mayTake(t, throttle, "sms") > 0 || throttle.Rules().Unshared("sms") != "" }, time.Minute, 20*time.Millisecond)
	require.Zero(t, mayTake(t, throttle, "sms"))
	require.Contains(t, throttle.Rules().Unshared("sms"), "READ and WRITE")
}

func TestReplayWithoutStateTopicACLsTakesEveryTargetAsPaused(t *testing.T) {
	t.Parallel()
	for _, denied := range []kmsg.Key{kmsg.Metadata, kmsg.Fetch} {
		t.Run(denied.Name(), func(t *testing.T) {
			t.Parallel()
			s, b := limitedService(t)
			b.CreateTopic(s.topic.Name, 1, nil)
			b.Fault(kfake.Fault{Keys: []kmsg.Key{denied}, Topic: s.topic.Name, Err: kerr.TopicAuthorizationFailed, Count: -1})
			throttle := s.Throttle()
			defer throttle.Close()
			planned, err := s.Rules(t.Context())
			require.NoError(t, err)

			require.Equal(t, 1000, mayTake(t, throttle, "orders"))
			require.Zero(t, mayTake(t, throttle, "sms"))
			for _, rules := range []Rules{planned, throttle.Rules()} {
				require.Contains(t, rules.Paused("orders"), "grant READ on the topic "+s.topic.Name)
				require.Contains(t, strings.Join(rules.Warnings("sms"), " "), "limited to 10/s")
				require.Contains(t, rules.Unshared("sms"), "cannot share")
				require.Empty(t, rules.Unshared("orders"))
			}
		})
	}
}
