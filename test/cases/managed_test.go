package cases

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kmsg"

	"delay-scheduler/internal/testing/testkafka"
)

// The group has no commit and none of its own topics, so it needs every lookup and creates every topic.
func TestFirstStartOnManagedServices(t *testing.T) {
	t.Parallel()
	b := testkafka.Start(t, testkafka.WithProxy())
	closing := testkafka.EventHubs()
	closing.ClosesAt = closing.Lacks
	closing.Lacks = nil
	lookups := []kmsg.Key{kmsg.DescribeConfigs, kmsg.ListGroups, kmsg.DescribeCluster, kmsg.ConsumerGroupDescribe}
	changes := []kmsg.Key{kmsg.CreateTopics, kmsg.IncrementalAlterConfigs}
	for name, tt := range map[string]struct {
		service *testkafka.Service
		creates bool // the scheduler can create topics
	}{
		"MSK Serverless":                       {testkafka.MSKServerless(), true},
		"Event Hubs":                           {testkafka.EventHubs(), true},
		"Event Hubs closes at DescribeConfigs": {closing, true},
		"closes at every lookup":               {&testkafka.Service{ClosesAt: lookups}, true},
		"closes at changes to topics":          {&testkafka.Service{ClosesAt: changes}, false},
	} {
		for _, delivery := range []string{atLeastOnce, exactlyOnce} {
			t.Run(name+"/"+delivery, func(t *testing.T) {
				b.Proxy(0).Play(tt.service)
				startAndRestart(newVerifier(t, b, delivery), tt.creates)
				require.Empty(t, tt.service.Violations())
			})
		}
	}
}

// startAndRestart delivers, dead-letters and runs a schedule with the settings of docs/operate/connecting.md#managed-kafka.
func startAndRestart(l *verifier, creates bool) {
	l.create("delay", "tick")
	l.createWith("schedule", 1, map[string]string{"cleanup.policy": "compact", "message.timestamp.type": "LogAppendTime"})
	settings := []string{
		"delivery: " + l.delivery, "commit: {metadata_limit: 1024}", "forward: {request_timeout: 60s, max_request_size: 1000000}",
		fmt.Sprintf("schedules: {topics: [%s]}", l.topic("schedule")),
		fmt.Sprintf("dead_letters: {enabled: true, topics: [%s], data_dir: %s}", l.topic("dlq"), l.t.TempDir()),
	}
	invalid := l.ask(l.record("delay", "a", text("delay-ms", "soon")), "dlq", 0)
	l.produce(l.delayed("a", 0, time.Hour), l.delayed("a", 0, 0), invalid)

	p := l.startUnready(settings...)
	require.Equal(l.t, !creates, l.provideProgressTopic(p))
	l.await(2, "a", "dlq")
	l.cliWith(settings, "schedules", "set", "tick", "--target", l.topic("tick"), "--every", "1s", "--yes")
	require.NotEmpty(l.t, testkafka.ReadAll(l.t, l.broker, l.topic("tick"), 1, waitTimeout))
	p.stop()

	p = l.start(settings...)
	l.produce(l.delayed("a", 0, 0))
	l.await(2, "a")
	l.finish(1, p)
	require.Empty(l.t, l.duplicates())
}
