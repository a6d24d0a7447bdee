package cli

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"delay-scheduler/devbroker"
	"delay-scheduler/internal/testing/testcli"
	"delay-scheduler/internal/testing/testkafka"
	"delay-scheduler/service/cli/command"
	"delay-scheduler/service/cluster/preflight"
)

func TestAllowDriftFlagLeavesMismatchedTopicAndSucceeds(t *testing.T) {
	t.Parallel()
	for _, topic := range []string{"orders-delay", "orders-dlq", "orders-billing-redelivery"} {
		b := testkafka.Fake(t)
		b.CreateTopic(topic, 1, map[string]string{"cleanup.policy": "compact"})
		create := strings.Fields("topics create --topic orders --consumer-group billing --partitions 3 --replication 1 --yes --brokers " + b.Addrs()[0])
		r := testcli.RequireOK(t, scheduler(t, append(create, "--allow-drift")...))
		require.Contains(t, r.Stdout, "created orders-retry")
		require.NotContains(t, r.Stdout, "changed the")

		r = scheduler(t, create...)
		require.Equal(t, command.ExitFailure, r.Code, topic)
		require.Contains(t, r.Stdout, "fail: "+topic+": cleanup.policy is compact")
	}
}

func TestTopicsCreateAcceptsWhatCheckAccepts(t *testing.T) {
	t.Parallel()
	testkafka.Each(t, func(t *testing.T, b testkafka.Broker) {
		name := testkafka.UniqueName(t)
		b.CreateTopic(name, 2, nil)
		b.CreateTopic(name+"-delay", 1, map[string]string{"message.timestamp.type": "LogAppendTime", "retention.ms": "604800000"})
		b.CreateTopic(name+"-dlq", 1, nil)
		file := settingsFile(t, strings.ReplaceAll("{group: {id: X}, sources: [{topics: [X-delay], carry: false}], targets: {allow: [X]}}", "X", name))
		run := func(args ...string) testcli.Result {
			return scheduler(t, append(args, "-c", file, "--brokers", b.Addrs()[0])...)
		}
		testcli.RequireOK(t, run("check"))

		r := testcli.RequireOK(t, run("topics", "create", "--topic", name, "--yes"))
		require.Contains(t, strings.Join(strings.Fields(r.Stdout), " "), "warn: "+name+"-delay: records are kept for")
		require.Equal(t, command.ExitFailure, run("topics", "create", "--topic", name, "--strict").Code)
	})
}

func TestTopicsCreateTakesSeveralTopics(t *testing.T) {
	t.Parallel()
	testkafka.Each(t, func(t *testing.T, b testkafka.Broker) {
		unique := strings.NewReplacer("X", testkafka.UniqueName(t)).Replace
		b.CreateTopic(unique("Xa"), 1, nil)
		b.CreateTopic(unique("Xb"), 2, nil)
		file := settingsFile(t, unique("{group: {id: X}, sources: [{topics: [Xa-delay, Xb-delay]}, {topics: [Xb-retry], retry: {}}]}"))
		args := strings.Fields(unique("topics create --topic Xa --topic Xb --topic Xa --consumer-group billing --yes -o json"))

		r := testcli.RequireOK(t, scheduler(t, append(args, "-c", file, "--brokers", b.Addrs()[0])...))

		require.Contains(t, r.Stderr, unique("created Xa-delay\n"))
		require.Contains(t, r.Stderr, unique("created Xb-billing-redelivery\n"))
		require.Equal(t, 8, strings.Count(r.Stderr, "\ncreated "), r.Stderr)
		partitions := map[string]int32{}
		for _, topic := range testcli.Parse[preflight.TopicPlan](t, r).Topics {
			require.NotContains(t, partitions, topic.Name)
			partitions[topic.Name] = topic.Partitions
		}
		require.EqualValues(t, 1, partitions[unique("Xa-delay")])
		require.EqualValues(t, 2, partitions[unique("Xb-delay")])
	})
}

func TestSharedDeadLetterTopicSuitsEveryBusinessTopic(t *testing.T) {
	t.Parallel()
	file := settingsFile(t, `sources: [{topics: [long-delay], max_delay: 43d, dead_letter_topic: dead},
  {topics: [large-delay], max_delay: 1d, dead_letter_topic: dead}]`)
	for _, topics := range []string{"--topic long --topic large", "--topic large --topic long"} {
		for _, exists := range []bool{false, true} {
			a := aged{testkafka.Fake(t), t}
			a.CreateTopic("long", 1, nil)
			a.CreateTopic("large", 1, map[string]string{"max.message.bytes": "5000000"})
			if exists {
				a.CreateTopic("dead", 1, nil)
			}
			args := strings.Fields("topics create --yes --fix-drift " + topics)
			testcli.RequireOK(t, scheduler(t, append(args, "-c", file, "--brokers", a.Addrs()[0])...))
			require.Equal(t, "8640000000", a.setting("dead", "retention.ms"), topics)
			require.Equal(t, "5131072", a.setting("dead", "max.message.bytes"), topics)
		}
	}
}

func TestConsumerGroupGetsRedeliveryTopicInExportAndACLs(t *testing.T) {
	t.Parallel()
	for _, args := range []string{
		"topics export --partitions 1 --consumer-group billing",
		"topics export --partitions 1 --group billing",
		"topics acls --principal User:a --consumer-group billing",
	} {
		r := testcli.RequireOK(t, scheduler(t, strings.Fields(args+" --topic orders")...))
		require.Contains(t, r.Stdout, "orders-billing-redelivery", args)
	}
}

// partitionCounts lists the topics with a new client, because a client caches the list.
func partitionCounts(t *testing.T, b *devbroker.Broker) map[string]int {
	t.Helper()
	topics, err := testkafka.Admin(t, testkafka.Addrs{b.Addr()}).ListTopics(t.Context())
	require.NoError(t, err)
	counts := map[string]int{}
	for name, topic := range topics {
		counts[name] = len(topic.Partitions)
	}
	return counts
}

func TestTopicsPlanCreatesNothingOnABrokerThatCreatesTopicsOnFirstUse(t *testing.T) {
	t.Parallel()
	b, err := devbroker.Start(devbroker.Options{AutoCreateAlways: true}) // as under dev
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, b.Close()) })
	flags := strings.Fields("--topic payments --consumer-group billing --partitions 2 --replication 1 --set schedules.topics=*-schedule --brokers " + b.Addr())

	for _, line := range []string{"topics plan", "topics plan --pause", "topics create --dry-run"} {
		testcli.RequireOK(t, scheduler(t, append(strings.Fields(line), flags...)...))
		require.Empty(t, partitionCounts(t, b), line)
	}

	r := testcli.RequireOK(t, scheduler(t, append([]string{"topics", "create", "--yes"}, flags...)...))
	require.Contains(t, r.Stdout, "all topics exist and match the plan")
	require.Equal(t, 2, partitionCounts(t, b)["payments-delay"])
}

func TestTopicsCreateSaysToRunAgainIfATopicIsNotReady(t *testing.T) {
	t.Parallel()
	if testing.Short() {
		t.Skip("waits 30 s for a leader")
	}
	b := testkafka.Fake(t)
	slow := b.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.Metadata}, Topic: "orders-delay", Err: kerr.UnknownTopicOrPartition, Count: -1})
	create := strings.Fields("topics create --topic orders --partitions 1 --replication 1 --yes --brokers " + b.Addrs()[0])

	r := scheduler(t, create...)
	require.Equal(t, command.ExitFailure, r.Code)
	require.Contains(t, r.Stderr, "run the command again")
	require.NotContains(t, r.Stderr, "does not exist")

	slow.Remove()
	require.Contains(t, testcli.RequireOK(t, scheduler(t, create...)).Stdout, "all topics exist and match the plan")
}

func TestTopicsCreateNeedsNoBusinessTopicUnderDev(t *testing.T) {
	t.Parallel()
	b, err := devbroker.Start(devbroker.Options{AutoCreateAlways: true, Topics: []devbroker.Topic{{Name: "existing", Partitions: 3}}})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, b.Close()) })

	for _, flags := range []string{"--topic default", "--topic given --partitions 2", "--topic existing"} {
		testcli.RequireOK(t, scheduler(t, strings.Fields("topics create --yes --brokers "+b.Addr()+" "+flags)...))
	}

	require.Subset(t, partitionCounts(t, b), map[string]int{"default-delay": 4, "given-delay": 2, "existing-delay": 3})
}
