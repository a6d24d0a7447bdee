package config

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestScheduleTopicMustEndInScheduleAndHaveDelayTopic(t *testing.T) {
	c := Default()
	require.False(t, c.IsScheduleTopic("orders-schedule"))
	c.Schedules.Topics, c.Sources[0].Topics = []string{"*"}, []string{"orders-*"}
	require.NoError(t, c.Validate())
	require.True(t, c.IsScheduleTopic("orders-schedule"))
	require.False(t, c.IsScheduleTopic("orders"))
	_, isSource := c.SourceFor("orders-schedule")
	require.False(t, isSource)
	source, read := c.ScheduleSource("orders-schedule")
	require.Equal(t, "orders-delay", source)
	require.True(t, read)

	for name, want := range map[string]string{"orders": "ends in -schedule", "*-cron": "ends in -schedule", "mail-schedule": "mail-delay, which is not a source"} {
		c.Schedules.Topics = []string{name}
		require.ErrorContains(t, c.Validate(), want)
	}
}
