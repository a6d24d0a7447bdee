package config

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/delay"
)

const namedLayout = `sources:
  - business_topic: pay.v1
    topics: [pay.retry.30s, pay.slow]
    ladder: [30s, 1h]
    dead_letter_topic: pay.dlq
    dialect: dotted
  - {business_topic: pay.v1, topics: [pay.later]}
  - {business_topic: mail.v2, topics: [mail.failed], delay: 1m, retry: {}}
  - {topics: [old.retry.5m], delay: 5m}
  - topics: ["*-delay"]
  - {topics: ["*-retry"], retry: {}, dead_letter_topic: all.dead}
`

func TestLayoutListsDelayRetryAndDLQTopicsOfBusinessTopic(t *testing.T) {
	require.Equal(t, delay.DefaultLayout("orders"), Default().Layout("orders"))
	c := load(t, namedLayout)
	for business, want := range map[string]delay.Layout{
		"pay.v1":  {Delay: []string{"pay.later"}, Ladder: []string{"pay.retry.30s", "pay.slow"}, DeadLetter: "pay.dlq", Dialect: delay.Dotted},
		"mail.v2": {Retry: []string{"mail.failed"}, DeadLetter: "mail.v2-dlq"},
		"orders":  {Delay: []string{"orders-delay"}, Retry: []string{"orders-retry"}, DeadLetter: "all.dead"},
		"pay":     {Delay: []string{"pay-delay"}, Retry: []string{"pay-retry"}, DeadLetter: "all.dead"},
		"old":     {Delay: []string{"old-delay"}, Retry: []string{"old-retry"}, Ladder: []string{"old.retry.5m"}, DeadLetter: "old-dlq"},
	} {
		require.Equal(t, want, c.Layout(business), business)
	}
}

func TestLocateMapsTopicToItsBusinessTopicAndStage(t *testing.T) {
	c := load(t, namedLayout)
	type place struct {
		business string
		role     delay.Role
	}
	for topic, want := range map[string]place{
		"pay.retry.30s": {"pay.v1", delay.RoleLadder}, "pay.slow": {"pay.v1", delay.RoleLadder}, "pay.later": {"pay.v1", delay.RoleDelay},
		"mail.failed": {"mail.v2", delay.RoleRetry}, "pay.v1": {"pay.v1", delay.RoleBusiness},
		"orders-delay": {"orders", delay.RoleDelay}, "unread.retry.1h": {"unread", delay.RoleLadder},
	} {
		business, role := c.Locate(topic)
		require.Equal(t, want, place{business, role}, topic)
	}
}

func TestRetryLadderAllowsOneAttemptPerTopic(t *testing.T) {
	c := load(t, namedLayout)
	require.Equal(t, 2, c.Sources[0].Retry.Attempts())
	require.Equal(t, map[string]time.Duration{"pay.retry.30s": 30 * time.Second, "pay.slow": time.Hour}, c.Sources[0].LadderDelays())
	require.Equal(t, c.Sources, load(t, c.Show()).Sources)
	require.Equal(t, 9, load(t, "sources: [{business_topic: b, topics: [a], ladder: [1s], retry: {max_attempts: 9}}]").Sources[0].Retry.Attempts())
}

func TestInvalidBusinessTopicOrLadderSettingIsRejected(t *testing.T) {
	const ladder = "{business_topic: b, topics: [x], ladder: [1s]"
	for sources, want := range map[string]string{
		"{topics: [x], ladder: [1s]}":                                "a ladder needs the topic that its records return to",
		"{business_topic: b, topics: [x, y], ladder: [1s]}":          "want one delay for each entry of topics, which has 2",
		"{business_topic: b, topics: [x, x], ladder: [1s, 2s]}":      "want each topic once",
		"{business_topic: b, topics: [x], ladder: [0s]}":             "want 1ms to",
		"{business_topic: b, topics: [x], ladder: [91d]}":            "want at most the source's max_delay",
		"{business_topic: b, topics: ['x.*']}":                       "want a topic name, not a pattern",
		"{business_topic: 'b c', topics: [x]}":                       "want a legal topic name",
		"{business_topic: x, topics: [x]}":                           "want the topic that consumers read",
		"{business_topic: d, topics: [x], dead_letter_topic: d}":     "want the topic that consumers read",
		"{topics: ['x*']}, " + ladder + "}":                          "move this source before it",
		ladder + ", delay: 1s}":                                      "remove delay and retry.steps",
		ladder + ", retry: {steps: [1s]}}":                           "remove delay and retry.steps",
		ladder + "}, {business_topic: b, topics: [y], ladder: [2s]}": "sources[0] already has the ladder of b",
	} {
		require.Contains(t, strings.Join(refused(t, "sources: ["+sources+"]", nil), "\n"), want, sources)
	}
}
