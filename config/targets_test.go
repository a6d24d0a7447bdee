package config

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"delay-scheduler/delay"
	"delay-scheduler/internal/tenant"
)

func TestFirstMatchingRateLimitApplies(t *testing.T) {
	c, err := build("f", []byte(`targets: {limits: [{topics: [sms], rate: 5}, {topics: ["s*", sms], rate: 70}]}`), nil)
	require.NoError(t, err)
	require.Equal(t, []TargetLimit{{Topics: []string{"sms"}, Rate: 5}, {Topics: []string{"s*", "sms"}, Rate: 70}}, c.Targets.Limits)
	for target, want := range map[string]int{"sms": 0, "shop": 1, "orders": -1} {
		require.Equal(t, want, c.Targets.LimitFor(target), target)
	}
	require.Contains(t, strings.Join(c.Warnings(), "\n"), "targets.limits[1].topics[1] (sms) has no effect")
	shown, err := build("f", []byte(c.Show()), nil)
	require.NoError(t, err)
	require.Equal(t, c.Targets, shown.Targets)
}

func TestLimitsMatchTenantsAndRetries(t *testing.T) {
	long := strings.Repeat("x", 300)
	c, err := build("f", []byte(`targets: {tenant_header: tenant, limits: [
  {topics: [hooks/gold, "hooks/a/b, c: #d", hooks/`+long+`], rate: 1}, {topics: ["h*/*@example.com"], rate: 1}, {topics: ["hooks/*"], rate: 1},
  {topics: ["*"], rate: 1}, {topics: ["*-audit-redelivery"], rate: 1}]}`), nil)
	require.NoError(t, err)
	require.NotContains(t, strings.Join(c.Warnings(), "\n"), "no effect")
	for name, want := range map[string]int{
		"hooks/gold": 0, "hooks/a/b, c: #d": 0, "hooks/" + tenant.Name([]byte(long)): 0, "hooks/" + tenant.Name([]byte(long+"y")): 2,
		"hub/a.b@example.com": 1, "hooks/Gold": 2, "hooks/a/b c": 2, "hooks": 3, "mail/gold": -1,
	} {
		require.Equal(t, want, c.Targets.LimitFor(name), name)
	}
	of := func(target, id string) []any {
		topic, i := c.Targets.LimitOf(target, "hooks", id)
		return []any{topic, i}
	}
	require.Equal(t, []any{"hooks", 3}, of("hooks-billing-redelivery", ""))
	require.Equal(t, []any{"hooks-audit-redelivery", 4}, of("hooks-audit-redelivery", ""))
	require.Equal(t, []any{"hooks", 0}, of("hooks-audit-redelivery", "gold"))
	require.True(t, c.Targets.LimitsTenantsOf("hooks-audit-redelivery", "hooks"))
	require.False(t, c.Targets.LimitsTenantsOf("mail", "mail"))
	shown, err := build("f", []byte(c.Show()), nil)
	require.NoError(t, err)
	require.Equal(t, c.Targets, shown.Targets)
}

func TestRedeliveryTopicKeepsItsLimitIfItsBusinessTopicHasNone(t *testing.T) {
	c, err := build("f", []byte(`targets: {limits: [{topics: ["*-billing-*"], rate: 1}, {topics: [hooks], rate: 9}]}`), nil)
	require.NoError(t, err)
	topic, i := c.Targets.LimitOf("orders-billing-redelivery", "orders", "")
	require.Equal(t, []any{"orders-billing-redelivery", 0}, []any{topic, i})
	topic, i = c.Targets.LimitOf("hooks-billing-redelivery", "hooks", "")
	require.Equal(t, []any{"hooks", 1}, []any{topic, i})
}

func TestTenantAfterItsDefaultRateHasNoEffect(t *testing.T) {
	c, err := build("f", []byte(`targets: {tenant_header: t, limits: [{topics: ["hooks/*"], rate: 1}, {topics: [hooks/gold], rate: 9}]}`), nil)
	require.NoError(t, err)
	warnings := strings.Join(c.Warnings(), "\n")
	require.Contains(t, warnings, "targets.limits[1].topics[0] (hooks/...) has no effect")
	require.NotContains(t, warnings, "gold")
}

func TestInvalidTenantSettingErrorNamesTheFix(t *testing.T) {
	for text, want := range map[string]string{
		`limits: [{topics: [a/b], rate: 5}]`:                  "needs targets.tenant_header",
		`tenant_header: t, limits: [{topics: [a/], rate: 5}]`: "a/* for each tenant",
		`tenant_header: t, limits: [{topics: [/b], rate: 5}]`: "want a legal topic name",
		`tenant_header: " "`:                                  "without blanks",
		`tenant_header: "tenant "`:                            "without blanks",
		`tenant_header: ` + delay.HeaderTargetTopic:           "a header of your own",
		`tenant_header: ` + delay.HeaderRetrySnoozes:          "a header of your own",
	} {
		_, err := build("f", []byte("targets: {"+text+"}"), nil)
		require.ErrorContains(t, err, want, text)
	}
}

func TestInvalidTargetSettingErrorNamesItsConfigKey(t *testing.T) {
	for text, key := range map[string]string{
		`targets: {limits: [{topics: [a]}]}`:               "targets.limits[0].rate",
		`targets: {limits: [{topics: [a], rate: 5/x}]}`:    "targets.limits[0].rate",
		`targets: {limits: [{rate: 5}]}`:                   "targets.limits[0].topics",
		`targets: {limits: [{topics: ["a b"], rate: 5}]}`:  "targets.limits[0].topics[0]",
		`targets: {state_topic: "a b"}`:                    "targets.state_topic",
		`targets: {state_topic: a-dlq}`:                    "targets.state_topic",
		`sources: [{topics: [a], targets: {limits: [1]}}]`: "sources[0].targets.limits",
		`sources: [{topics: [a], max_lateness: 0s}]`:       "sources[0].max_lateness",
		`commit: {format: ds2}`:                            "commit.format",
	} {
		_, err := build("f", []byte(text), nil)
		require.ErrorContains(t, err, key, text)
	}
}

func TestStateTopicCannotBeSourceOrTarget(t *testing.T) {
	seen := map[string]bool{}
	for _, names := range [][2]string{{"g", ""}, {"a b", ""}, {"a/b", ""}, {strings.Repeat("g", 255), ""}, {"g", "team.pauses"}} {
		c := Default()
		c.Group.ID, c.Targets.StateTopic = names[0], names[1]
		c.Sources[0].Topics, c.Sources[1].Targets.Allow = []string{"*"}, []string{"*"}
		name := c.StateTopic()
		require.True(t, delay.ValidTopic(name), name)
		require.False(t, seen[name], name)
		seen[name] = true
		_, source := c.SourceFor(name)
		require.False(t, source, name)
		for i := range c.Sources {
			rules := c.TargetsOf(&c.Sources[i])
			require.NotEmpty(t, (&delay.Rules{Allow: rules.Allow, Deny: rules.Deny}).Refuses(name), name)
		}
	}
}
