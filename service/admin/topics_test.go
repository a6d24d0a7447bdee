package admin

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/internal/testing/testkafka"
	"delay-scheduler/service/cluster/preflight"
	"delay-scheduler/service/cluster/setup"
)

func TestCreateTopicsAddsMissingAndAltersExistingOnlyIfAsked(t *testing.T) {
	testkafka.Each(t, func(t *testing.T, b testkafka.Broker) {
		base := testkafka.UniqueName(t)
		c := testConfig(t, b.Addrs()...)
		o := TopicsOptions{Topic: base, Partitions: 3, Replication: 1, Groups: []string{"billing"}, MaxDelay: 7 * 24 * time.Hour}
		plan, err := PlanTopics(t.Context(), c, o)
		require.NoError(t, err)
		require.Len(t, plan.Missing(), 7)
		require.Len(t, plan.Notes, 1) // the configuration's max_delay is longer than the plan's
		var told []string
		require.NoError(t, CreateTopics(t.Context(), c, plan, false, func(s string) { told = append(told, s) }))
		require.Len(t, told, 7)
		require.NoError(t, CreateTopics(t.Context(), c, plan, false, func(string) {})) // topics that exist by now are no error

		o.Partitions, o.Replication = 0, 0
		again := func() preflight.TopicPlan {
			t.Helper()
			plan, err := PlanTopics(t.Context(), c, o)
			require.NoError(t, err)
			return plan
		}
		all, _ := again().Drifts()
		require.Zero(t, all, "%+v", again())
		require.Empty(t, again().Missing())

		admin, err := setup.Admin(c)
		require.NoError(t, err)
		defer admin.Close()
		require.NoError(t, admin.AlterTopic(t.Context(), base+"-delay", map[string]string{"retention.ms": "1000000"}))
		require.Eventually(t, func() bool { all, fixable := again().Drifts(); return all == 1 && fixable == 1 }, waitLimit, 20*time.Millisecond)
		require.NoError(t, CreateTopics(t.Context(), c, again(), false, func(string) {}))
		all, _ = again().Drifts()
		require.Equal(t, 1, all, "it is not mended unasked")
		require.NoError(t, CreateTopics(t.Context(), c, again(), true, func(string) {}))
		require.Eventually(t, func() bool { all, _ := again().Drifts(); return all == 0 }, waitLimit, 20*time.Millisecond)
	})
}

func TestTopicSetupRejectsTopicWithoutConfiguredSources(t *testing.T) {
	c := testConfig(t, "127.0.0.1:1")
	plan := func(topic string) error {
		_, err := PlanTopics(t.Context(), c, TopicsOptions{Topic: topic, Partitions: 1, Replication: 1})
		return err
	}
	require.ErrorIs(t, plan("orders-delay"), ErrTopics)
	require.ErrorContains(t, plan("orders-delay"), "orders-delay is itself a source")
	require.ErrorIs(t, plan("or ders"), ErrTopics)
	c.Sources[1].Topics = []string{"other-retry"}
	_, err := PlanTopics(t.Context(), c, TopicsOptions{Topic: "orders", Groups: []string{"billing"}})
	require.ErrorContains(t, err, `no source of the configuration matches orders-retry: add a source with topics: ["*-retry"]`)
	c.Sources[0].Topics = []string{"other-delay"}
	require.ErrorContains(t, plan("orders"), "no source of the configuration belongs to orders: set business_topic: orders")
	c.Sources[1].Topics, c.Sources[1].Retry = []string{"*-retry"}, nil
	require.ErrorContains(t, plan("orders"), "has no retry")
}

func TestPlanningLadderTopicFailsWithoutSourceOfSameDelay(t *testing.T) {
	b := testkafka.Fake(t)
	c := testConfig(t, b.Addrs()...)
	o := TopicsOptions{Topic: "orders", Partitions: 1, Replication: 1, Ladder: []Rung{{"30s", 30 * time.Second}, {"5m", 5 * time.Minute}}}
	_, err := PlanTopics(t.Context(), c, o)
	require.ErrorIs(t, err, ErrTopics)
	require.ErrorContains(t, err, `no source of the configuration matches orders.retry.30s: add a source with topics: ["*.retry.30s"], delay: 30s, retry: {}`)

	rung := c.Sources[1]
	rung.Topics, rung.Delay = []string{"*.retry.*"}, 30*time.Second
	c.Sources = append(c.Sources, rung)
	_, err = PlanTopics(t.Context(), c, o)
	require.ErrorContains(t, err, "the source that matches orders.retry.5m has another delay: set delay: 5m there")
	require.NotContains(t, err.Error(), "orders.retry.30s")

	o.Ladder = o.Ladder[:1]
	plan, err := PlanTopics(t.Context(), c, o)
	require.NoError(t, err)
	require.Len(t, plan.Missing(), 7) // the retry topics share one dead-letter topic
	require.Equal(t, "orders.retry.30s", plan.Topics[3].Name)
}

func TestTopicSetupWarnsIfRedeliveryTopicIsNotAnAllowedTarget(t *testing.T) {
	b := testkafka.Fake(t)
	c := testConfig(t, b.Addrs()...)
	c.Targets.Allow = []string{"orders", "orders-ledger-*"}
	plan, err := PlanTopics(t.Context(), c, TopicsOptions{Topic: "orders", Partitions: 1, Replication: 1, Groups: []string{"billing", "ledger", "billing"}})
	require.NoError(t, err)
	require.Len(t, plan.Topics, 8)
	require.Equal(t, []string{"retries that go back to orders-billing-redelivery will end in the dead-letter topic: it matches nothing in targets.allow"}, plan.Notes)
}

func TestACLsExpandSuffixWildcardToExistingTopics(t *testing.T) {
	b := testkafka.Fake(t)
	for _, topic := range []string{"a-delay", "b-retry", "a", "a-dlq"} {
		b.CreateTopic(topic, 1, nil)
	}
	c := testConfig(t, b.Addrs()...)
	c.Targets.Allow = []string{"a", "b-*"}
	rules, notes, err := Access(t.Context(), c, AccessOptions{})
	require.NoError(t, err)
	var said []string
	for _, r := range rules {
		said = append(said, r.Operation+" "+r.Name+" "+r.Pattern)
	}
	// The topic b-dlq needs no ACL of its own, because the ACL for the prefix "b-" covers it.
	require.Equal(t, []string{"Read " + c.Group.ID + " literal", "Read a-delay literal", "Read b-retry literal", "Write a literal", "Write b- prefixed", "Write a-dlq literal"}, said[:6])
	require.Equal(t, []string{"Write a-delay literal", "DescribeConfigs a-delay literal", "DescribeConfigs b-retry literal"}, said[6:9], "for carry")
	own := " " + c.ProgressTopic() + " literal"
	require.Equal(t, []string{"Read" + own, "Write" + own, "DescribeConfigs" + own, "Create" + own}, said[9:13])
	own = " " + c.StatusTopic() + " literal"
	require.Equal(t, []string{"Read" + own, "Write" + own, "DescribeConfigs" + own, "Create" + own}, said[13:17])
	require.Equal(t, []string{"Read a literal", "Read b- prefixed"}, said[17:])
	require.Len(t, notes, 1)
	require.Contains(t, notes[0], "run this again for new ones")

	c.Sources[0].Topics, c.Sources[1].Topics = []string{"a-delay", "pay-*"}, []string{"b-retry"}
	c.Kafka.Brokers = []string{"127.0.0.1:1"} // literal names and prefixes need no broker
	rules, notes, err = Access(t.Context(), c, AccessOptions{})
	require.NoError(t, err)
	require.Empty(t, notes)
	require.Contains(t, rules, preflight.AccessRule{Resource: preflight.Resource{Type: "topic", Name: "pay-", Pattern: "prefixed"}, Operation: "Read", Why: "delayed and failed records are read"})
}

func TestSourceWithCarryNeedsShorterRetentionAndMoreACLs(t *testing.T) {
	c := testConfig(t, testkafka.Fake(t).Addrs()...)
	c.Sources[0].Carry = "true"
	plan, err := PlanTopics(t.Context(), c, TopicsOptions{Topic: "orders", Partitions: 1, Replication: 1})
	require.NoError(t, err)
	require.Equal(t, "1209600000", plan.Topics[1].Configs["retention.ms"], "14 days for orders-delay")
	require.Equal(t, "8380800000", plan.Topics[2].Configs["retention.ms"], "97 days for orders-retry")

	c.Sources[0].Topics, c.Sources[1].Topics, c.Targets.Allow = []string{"later-*"}, []string{"b-retry"}, []string{"b"}
	c.Sources[1].Carry = "false"
	rules, _, err := Access(t.Context(), c, AccessOptions{})
	require.NoError(t, err)
	var said []string
	for _, r := range rules {
		said = append(said, r.Operation+" "+r.Name)
	}
	require.Subset(t, said, []string{"Write later-", "DescribeConfigs later-"})
	require.NotContains(t, said, "Write b-retry")
}
