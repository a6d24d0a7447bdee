package cli

import (
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"delay-scheduler/internal/testing/testcli"
	"delay-scheduler/internal/testing/testkafka"
	"delay-scheduler/service/cli/command"
	"delay-scheduler/service/cluster/preflight"
)

func TestTopicsCreateNeedsConfirmationAndIsIdempotent(t *testing.T) {
	t.Parallel()
	brokers := broker(t)
	args := []string{"--brokers", brokers, "--topic", "orders", "--partitions", "3", "--replication", "1", "--consumer-group", "billing", "--max-delay", "7d"}

	plan := testcli.Parse[preflight.TopicPlan](t, testcli.RequireOK(t, scheduler(t, append([]string{"topics", "plan", "-o", "json"}, args...)...)))
	require.Len(t, plan.Missing(), 7)
	require.Equal(t, "1209600000", plan.Topics[1].Configs["retention.ms"])

	// Without a terminal or --yes, nothing is created.
	asked := scheduler(t, append([]string{"topics", "create"}, args...)...)
	require.Equal(t, command.ExitUsage, asked.Code)
	require.Contains(t, asked.Stderr, "pass --yes")
	require.Len(t, testcli.Parse[preflight.TopicPlan](t, scheduler(t, append([]string{"topics", "plan", "-o", "json"}, args...)...)).Missing(), 7)

	done := testcli.RequireOK(t, scheduler(t, append([]string{"topics", "create", "--yes"}, args...)...))
	require.Equal(t, 7, strings.Count(done.Stdout, "\ncreated "), done.Stdout)
	require.Contains(t, done.Stdout, "all topics exist and match the plan")

	// With nothing left to create, the command needs no confirmation.
	again := testcli.RequireOK(t, scheduler(t, append([]string{"topics", "create", "-o", "json"}, args...)...))
	require.Empty(t, testcli.Parse[preflight.TopicPlan](t, again).Missing())
	require.NotContains(t, again.Stderr, "created")
}

func TestTopicsCreateAltersTimestampTypeOnlyWithFixDriftFlag(t *testing.T) {
	t.Parallel()
	args := []string{"--brokers", broker(t, "orders", "orders-delay"), "--topic", "orders", "--yes"}

	first := scheduler(t, append([]string{"topics", "create", "--strict"}, args...)...)
	require.Equal(t, command.ExitFailure, first.Code, first.Stdout)
	require.Regexp(t, `orders-delay +message.timestamp.type +CreateTime +LogAppendTime +topics create --fix-drift changes it`, first.Stdout)
	require.Contains(t, first.Stdout, "1 settings differ, of which --fix-drift changes 1")
	plan := testcli.RequireOK(t, scheduler(t, append([]string{"topics", "plan"}, args[:4]...)...))
	require.Contains(t, plan.Stdout, "differs")

	fixed := testcli.RequireOK(t, scheduler(t, append([]string{"topics", "create", "--fix-drift"}, args...)...))
	require.Contains(t, fixed.Stdout, "changed the settings of orders-delay")
}

func TestInvalidTopicsCommandArgumentsExitWithUsageError(t *testing.T) {
	t.Parallel()
	for _, args := range [][]string{
		{"topics", "plan"},
		{"topics", "plan", "--topic", "or ders", "--partitions", "1", "--replication", "1"},
		{"topics", "plan", "--topic", "orders-delay", "--partitions", "1", "--replication", "1"},
		{"topics", "plan", "--topic", "orders", "--max-delay", "soon"},
		{"topics", "plan", "--topic", "orders", "--max-delay", "0s"},
		{"topics", "acls", "--topic", "orders"},
		{"topics", "acls", "--principal", "scheduler", "--topic", "orders"},
		{"topics", "acls", "--principal", "User:x", "--topic", "or ders"},
		{"topics", "acls", "--principal", "User:x", "--topic", "orders", "--consumer-group", "a/b"},
		{"topics", "acls", "--principal", "User:x", "--consumer-group", "billing"},
		{"topics", "plan", "--topic", "orders", "--partitions", "1", "--replication", "1", "--consumer-group", "a/b"},
		{"topics", "plan", "--topic", "orders", "--ladder", "1.5s"},
		{"topics", "nonsense"},
	} {
		r := scheduler(t, args...)
		require.Equal(t, command.ExitUsage, r.Code, "%v: %s%s", args, r.Stdout, r.Stderr)
		require.NotEmpty(t, r.Stderr)
	}
	missing := scheduler(t, "topics", "plan", "--brokers", testkafka.Fake(t).Addrs()[0], "--topic", "orders")
	require.Equal(t, command.ExitUsage, missing.Code)
	require.Contains(t, missing.Stderr, "give --partitions")
	require.Contains(t, missing.Stderr, "give --replication")
}

func TestGroupFlagAddsRedeliveryTopicAndACLPerConsumerGroup(t *testing.T) {
	t.Parallel()
	yaml := testcli.File(t, "scheduler.yaml", `sources:
  - topics: ["*-delay"]
  - topics: ["*-retry"]
    retry: {}
  - topics: ["*.retry.30s"]
    delay: 30s
    retry: {}
`)
	args := []string{"-c", yaml, "--brokers", broker(t), "--topic", "orders", "--consumer-group", "billing", "--consumer-group", "ledger", "--ladder", "30s"}

	made := testcli.RequireOK(t, scheduler(t, append([]string{"topics", "create", "--yes", "--partitions", "2", "--replication", "1"}, args...)...))
	access := testcli.RequireOK(t, scheduler(t, append([]string{"topics", "acls", "--principal", "User:scheduler"}, args...)...))

	for _, topic := range []string{"orders-billing-redelivery", "orders-ledger-redelivery", "orders.retry.30s"} {
		require.Contains(t, made.Stdout, "created "+topic)
		require.Contains(t, access.Stdout, " --topic "+topic+" ")
	}
	refused := scheduler(t, "topics", "plan", "--brokers", "127.0.0.1:1", "--topic", "orders", "--partitions", "1", "--replication", "1", "--consumer-group", "team/billing")
	require.Contains(t, refused.Stderr, `group "team/billing" cannot have retries of its own`)
}

func TestTopicsACLsCommandPrintsKafkaACLsShellCommands(t *testing.T) {
	t.Parallel()
	args := []string{"topics", "acls", "--brokers", "kafka-1:9092", "--principal", "User:scheduler", "--topic", "orders", "--consumer-group", "billing"}

	r := testcli.RequireOK(t, scheduler(t, args...))
	rules := testcli.Parse[[]ruleOutput](t, testcli.RequireOK(t, scheduler(t, append(args, "-o", "json")...)))

	require.Equal(t, `# membership and commits
kafka-acls.sh --bootstrap-server kafka-1:9092 --add --allow-principal User:scheduler --operation Read --group orders-scheduler --resource-pattern-type literal
# delayed and failed records are read
kafka-acls.sh --bootstrap-server kafka-1:9092 --add --allow-principal User:scheduler --operation Read --topic orders-delay --resource-pattern-type literal
kafka-acls.sh --bootstrap-server kafka-1:9092 --add --allow-principal User:scheduler --operation Read --topic orders-retry --resource-pattern-type literal
# records that are due are written
kafka-acls.sh --bootstrap-server kafka-1:9092 --add --allow-principal User:scheduler --operation Write --topic orders-billing-redelivery --resource-pattern-type literal
kafka-acls.sh --bootstrap-server kafka-1:9092 --add --allow-principal User:scheduler --operation Write --topic orders --resource-pattern-type literal
# refused records are written
kafka-acls.sh --bootstrap-server kafka-1:9092 --add --allow-principal User:scheduler --operation Write --topic orders-dlq --resource-pattern-type literal
# carry reads retention.ms and appends pending records to their source again
kafka-acls.sh --bootstrap-server kafka-1:9092 --add --allow-principal User:scheduler --operation Write --topic orders-delay --resource-pattern-type literal
kafka-acls.sh --bootstrap-server kafka-1:9092 --add --allow-principal User:scheduler --operation DescribeConfigs --topic orders-delay --resource-pattern-type literal
kafka-acls.sh --bootstrap-server kafka-1:9092 --add --allow-principal User:scheduler --operation Write --topic orders-retry --resource-pattern-type literal
kafka-acls.sh --bootstrap-server kafka-1:9092 --add --allow-principal User:scheduler --operation DescribeConfigs --topic orders-retry --resource-pattern-type literal
# members read pauses, confirm them and share rate limits
kafka-acls.sh --bootstrap-server kafka-1:9092 --add --allow-principal User:scheduler --operation Read --topic __orders-scheduler-targets --resource-pattern-type literal
kafka-acls.sh --bootstrap-server kafka-1:9092 --add --allow-principal User:scheduler --operation Write --topic __orders-scheduler-targets --resource-pattern-type literal
# the progress topic stores which records are complete, so that a restart repeats none
kafka-acls.sh --bootstrap-server kafka-1:9092 --add --allow-principal User:scheduler --operation Read --topic __orders-scheduler-progress --resource-pattern-type literal
kafka-acls.sh --bootstrap-server kafka-1:9092 --add --allow-principal User:scheduler --operation Write --topic __orders-scheduler-progress --resource-pattern-type literal
kafka-acls.sh --bootstrap-server kafka-1:9092 --add --allow-principal User:scheduler --operation DescribeConfigs --topic __orders-scheduler-progress --resource-pattern-type literal
kafka-acls.sh --bootstrap-server kafka-1:9092 --add --allow-principal User:scheduler --operation Create --topic __orders-scheduler-progress --resource-pattern-type literal
# members report their status, so that every console shows the whole group
kafka-acls.sh --bootstrap-server kafka-1:9092 --add --allow-principal User:scheduler --operation Read --topic __orders-scheduler-status --resource-pattern-type literal
kafka-acls.sh --bootstrap-server kafka-1:9092 --add --allow-principal User:scheduler --operation Write --topic __orders-scheduler-status --resource-pattern-type literal
kafka-acls.sh --bootstrap-server kafka-1:9092 --add --allow-principal User:scheduler --operation DescribeConfigs --topic __orders-scheduler-status --resource-pattern-type literal
kafka-acls.sh --bootstrap-server kafka-1:9092 --add --allow-principal User:scheduler --operation Create --topic __orders-scheduler-status --resource-pattern-type literal
# targets are read, so that a crash repeats no record that its target shows
kafka-acls.sh --bootstrap-server kafka-1:9092 --add --allow-principal User:scheduler --operation Read --topic orders-billing-redelivery --resource-pattern-type literal
# targets are read, so that a crash repeats no record that its target shows, and a record gets the partition that other producers give its key
kafka-acls.sh --bootstrap-server kafka-1:9092 --add --allow-principal User:scheduler --operation Read --topic orders --resource-pattern-type literal
# other scheduler groups on the same sources are detected, so that no record is delivered twice
kafka-acls.sh --bootstrap-server kafka-1:9092 --add --allow-principal User:scheduler --operation Describe --group '*' --resource-pattern-type literal
`, r.Stdout)
	require.Len(t, rules, 23)
	require.Equal(t, "User:scheduler", rules[0].Principal)
	require.Contains(t, r.Stdout, rules[5].Command)
}

func TestTopicsPlanCommandShowsAndExplainsRetention(t *testing.T) {
	t.Parallel()
	r := testcli.RequireOK(t, scheduler(t, "topics", "plan", "--brokers", broker(t, "orders", "orders-delay"), "--topic", "orders", "--max-delay", "1h", "--consumer-group", "billing"))
	text := strings.Join(strings.Fields(r.Stdout), " ")
	require.Contains(t, text, "retention.ms=608400000 (7d1h)")
	require.Contains(t, text, "Retention of orders-delay, orders-retry is 7d1h: the longest planned delay (1h) plus 7d")
	require.Contains(t, text, "Retention of orders-dlq is 14d2h: twice that")
	require.Contains(t, text, "Retention of orders-billing-redelivery is 7d: that of orders")
	require.Contains(t, text, "retention.ms 604800000 (7d) 608400000 (7d1h)")
}

func TestTopicsPlanAndACLsUseCustomTopicNamesFromConfig(t *testing.T) {
	t.Parallel()
	yaml := testcli.File(t, "scheduler.yaml", `sources:
  - {business_topic: pay.v1, topics: [pay.retry.30s, pay.slow], ladder: [30s, 1h], dead_letter_topic: pay.dlq}
  - {business_topic: mail.v1, topics: [mail.later, mail.latest]}
  - topics: ["*-delay"]
`)
	args := []string{"-c", yaml, "--brokers", broker(t)}
	plan := func(more ...string) (names, notes []string) {
		p := testcli.Parse[preflight.TopicPlan](t, testcli.RequireOK(t, scheduler(t,
			slices.Concat([]string{"topics", "plan", "-o", "json", "--partitions", "1", "--replication", "1"}, args, more)...)))
		for _, topic := range p.Topics {
			names = append(names, topic.Name)
		}
		return names, p.Notes
	}
	names, _ := plan("--topic", "pay.v1", "--ladder", "30s")
	require.Equal(t, []string{"pay.v1", "pay.retry.30s", "pay.slow", "pay.dlq", "__delay-scheduler-progress", "__delay-scheduler-status"}, names)
	names, notes := plan("--topic", "mail.v1")
	require.Equal(t, []string{"mail.v1", "mail.later", "mail.latest", "mail.v1-dlq", "__delay-scheduler-progress", "__delay-scheduler-status"}, names)
	require.Equal(t, []string{"no retry topic is planned, because the configuration reads none for mail.v1"}, notes)

	access := testcli.RequireOK(t, scheduler(t, append([]string{"topics", "acls", "--principal", "User:x", "--topic", "pay.v1"}, args...)...))
	for _, rule := range []string{"Read --topic pay.slow ", "Write --topic pay.v1 ", "Write --topic pay.dlq "} {
		require.Contains(t, access.Stdout, rule)
	}
	require.Contains(t, scheduler(t, append([]string{"topics", "plan", "--topic", "pay.slow"}, args...)...).Stderr, "name its business topic, pay.v1")
	require.Contains(t, strings.Join(strings.Fields(scheduler(t, append([]string{"check"}, args...)...).Stdout), " "), "the topic is a source's business_topic, but does not exist")
}

func TestACLsGrantCreateOnProgressTopicOnlyIfMembersCreateIt(t *testing.T) {
	t.Setenv("SCHEDULER_GROUP_CREATE_TOPICS", "false")
	r := testcli.RequireOK(t, scheduler(t, "topics", "acls", "--brokers", "kafka-1:9092", "--principal", "User:scheduler", "--topic", "orders"))
	require.Contains(t, r.Stdout, "--operation Write --topic __orders-scheduler-progress ")
	require.NotContains(t, r.Stdout, "--operation Create --topic __orders-scheduler-progress")
}

func TestACLsOnAllGroupsCanBeLeftOut(t *testing.T) {
	t.Parallel()
	for flags, want := range map[string]bool{"--checks": true, "--other-groups=false": false, "--checks --other-groups=false": false, "--operator": false} {
		acls := testcli.RequireOK(t, topicsCommand(t, namedSources, "acls", "--principal User:a --topic orders "+flags)).Stdout
		require.Equal(t, want, strings.Contains(acls, "Describe --group '*'"), flags)
		require.Equal(t, want, strings.Contains(acls, "Describe --cluster"), flags)
	}
}
