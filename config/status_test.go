package config

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestStatusTopicCannotBeSourceOrTarget(t *testing.T) {
	c := Default()
	require.Equal(t, "__delay-scheduler-status", c.StatusTopic())
	c.Status.Topic = "status-delay"
	require.NoError(t, c.Validate())
	_, source := c.SourceFor(c.StatusTopic())
	require.False(t, source)
	require.Contains(t, c.TargetsOf(&c.Sources[0]).Deny, c.StatusTopic())

	c.Targets.Allow = []string{"orders"}
	for _, name := range []string{"a b", "a-dlq", "orders", c.StateTopic(), c.ProgressTopic()} {
		c.Status.Topic = name
		require.ErrorContains(t, c.Validate(), "status.topic", name)
	}
}
