package config

import (
	"testing"
	"time"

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

func TestMissedAfterCoversAFailoverUnlessItIsSet(t *testing.T) {
	c := Default()
	c.Schedules.Topics = []string{"*-schedule"}
	require.Equal(t, time.Minute, c.ScheduleLimits().MissedAfter)
	c.Group.InstanceID = "scheduler-0"
	c.Group.SessionTimeout = 2 * time.Minute
	require.Equal(t, 4*time.Minute, c.ScheduleLimits().MissedAfter)
	require.Empty(t, c.Warnings())

	c.Schedules.MissedAfter = 90 * time.Second
	require.Equal(t, 90*time.Second, c.ScheduleLimits().MissedAfter)
	require.Len(t, c.Warnings(), 1)
	require.Contains(t, c.Warnings()[0], "the loss of a member can skip runs")
}
