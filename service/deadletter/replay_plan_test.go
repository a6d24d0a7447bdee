package deadletter

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"

	"delay-scheduler/delay"
)

func TestReplayGoesToRequestedTopicOrElseWhereRecordFailed(t *testing.T) {
	for _, c := range []struct {
		name, born, group, want string
		to                      Target
	}{
		{"to where it was born", "pay", "", "pay", Target{}},
		{"to the one group that has failed", "pay", "billing", "pay-billing-redelivery", Target{}},
		{"to all groups if asked to", "pay", "billing", "pay", Target{Original: true}},
		{"to another group", "pay", "billing", "pay-audit-redelivery", Target{Redelivery: "audit"}},
		{"to its retry topic", "pay", "billing", "pay-retry", Target{Retry: true}},
		{"to a topic by name", "", "billing", "checks", Target{Topic: "checks"}},
		{"back to where it was to be delayed", "pay-delay", "", "pay-delay", Target{}},
		{"to the business topic if it says to be from the retry topic", "pay-retry", "", "pay", Target{}},
		{"nowhere if nobody knows", "", "", "", Target{}},
	} {
		t.Run(c.name, func(t *testing.T) {
			topic, why := c.to.topicFor(nil, c.born, c.group)
			require.Equal(t, c.want, topic)
			require.Equal(t, topic == "", why != "")
		})
	}
}

func TestReplayPreviewCountsSelectedAndExcludedIncidents(t *testing.T) {
	bundles := []Bundle{
		{Topic: "pay-dlq", Class: "A", Born: "pay", State: Open, Count: 5},
		{Topic: "pay-dlq", Class: "B", Born: "pay", State: Open, Count: 7},
		{Topic: "pay-dlq", Class: "B", Born: "pay", State: Replayed, Count: 2},
		{Topic: "pay-dlq", Class: "B", Born: "pay", State: Open, Limited: true, Count: 3},
		{Topic: "old-dlq", Class: "B", State: Open, Count: 1},
	}
	p := planOf(nil, Request{}, bundles)
	require.Equal(t, Plan{
		Total: 13, Taken: 2, Limited: 3, Unroutable: 1,
		Topics:  []Tally{{"pay-dlq", 12}, {"old-dlq", 1}},
		Classes: []Tally{{"B", 8}, {"A", 5}},
		Targets: []Tally{{"pay", 12}, {unknownTarget, 1}},
	}, p)
	require.Equal(t, int64(18), planOf(nil, Request{Again: true, Force: true}, bundles).Total)
	require.Equal(t, int64(4), new(planOf(nil, Request{Max: 4}, bundles)).Sending())
}

type facts map[string]TopicFacts

func (f facts) Look(context.Context, ...string) (map[string]TopicFacts, error) { return f, nil }

func TestReplayPreviewReportsInvalidTargets(t *testing.T) {
	places := Options{Places: Places{
		IsDeadLetter: func(topic string) bool { return topic == "other-dlq" },
		IsSource:     func(topic string) bool { return topic == "pay-delay" },
	}}
	topics := facts{"pay": {}, "gone": {Missing: true}, "closed": {Closed: "not allowed"}}
	for _, c := range []struct {
		to   Target
		born string
		want string
	}{
		{Target{}, "pay", ""},
		{Target{}, "pay-delay", ""}, // The record was refused in the delay topic, and still needs its delay.
		{Target{}, "gone", "gone does not exist"},
		{Target{Topic: "closed"}, "pay", "closed cannot be written to: not allowed"},
		{Target{Topic: "pay-dlq"}, "pay", "pay-dlq is the dead-letter topic being replayed"},
		{Target{Topic: "other-dlq"}, "pay", "other-dlq is a dead-letter topic"},
		{Target{Topic: "pay-delay"}, "pay", "pay-delay is a source topic of the scheduler: use scheduler dlq replay --to retry to have the records retried"},
		{Target{Topic: "__consumer_offsets"}, "pay", "__consumer_offsets is an internal topic"},
		{Target{Topic: "a b"}, "pay", "a b is not a legal topic name"},
	} {
		p, err := places.plan(t.Context(), Cluster{Topics: topics}, Request{To: c.to}, []Bundle{{Topic: "pay-dlq", Born: c.born, State: Open, Count: 1}})
		require.NoError(t, err)
		if c.want == "" {
			require.Empty(t, p.Problems)
			continue
		}
		require.Equal(t, []string{c.want}, p.Problems)
	}
}

// payLayout gives the business topic pay.v1 delay and retry topics with unconventional names.
type payLayout struct{}

func (payLayout) Layout(business string) (l delay.Layout) {
	if business == "pay.v1" {
		l.Ladder = []string{"pay.fast", "pay.slow"}
	}
	return l
}

func (payLayout) Locate(topic string) (string, delay.Role) {
	if role, ok := map[string]delay.Role{"pay.later": delay.RoleDelay, "pay.slow": delay.RoleLadder}[topic]; ok {
		return "pay.v1", role
	}
	return delay.Locate(topic)
}

func TestReplayGoesToCustomNamedBusinessAndRetryTopics(t *testing.T) {
	for _, c := range []struct {
		born, want string
		to         Target
	}{
		{"pay.v1", "pay.v1", Target{}},
		{"pay.slow", "pay.v1", Target{}},
		{"pay.later", "pay.later", Target{}},
		{"pay.v1", "pay.fast", Target{Retry: true}},
		{"pay.slow", "pay.v1-audit-redelivery", Target{Redelivery: "audit"}},
		{"orders", "orders-retry", Target{Retry: true}},
	} {
		p := planOf(payLayout{}, Request{To: c.to}, []Bundle{{Born: c.born, State: Open, Count: 1}})
		require.Equal(t, []Tally{{c.want, 1}}, p.Targets, "%+v", c)
	}
}
