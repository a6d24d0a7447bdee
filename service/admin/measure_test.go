package admin

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/config"
	"delay-scheduler/service/dev/measure"
)

func TestSchedulerStartedForLoadTestRunsNoDLQService(t *testing.T) {
	c := config.Default()
	c.DeadLetters.Enabled = true
	require.False(t, selfConfig(c, measure.NewTopics("bench", "-delay", 1, time.Now())).DeadLetters.Enabled)
	require.True(t, c.DeadLetters.Enabled)
}
