package testclock

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
)

func TestAutoCarryFollowsTheMovedClock(t *testing.T) {
	t.Parallel()
	d := start(t, "--set", "kafka.metadata_refresh=1s")
	admin := kadm.NewClient(d.client())
	retention := millis(16 * time.Hour)
	_, err := admin.AlterTopicConfigs(t.Context(), []kadm.AlterConfig{{Op: kadm.SetConfig, Name: "retention.ms", Value: &retention}}, "orders-delay")
	require.NoError(t, err)
	d.produce(delayed(0, "in time", 14*time.Hour), delayed(0, "carried", 20*time.Hour))

	require.Empty(t, d.advance("9h"))
	require.Eventually(t, func() bool { return len(d.values("orders-delay")) > 3 }, timeout, poll)
	require.Equal(t, 1, d.advance("10h")["orders"])
	require.Equal(t, 1, d.advance("2h")["orders"])
	require.Equal(t, []string{"in time", "carried"}, d.values("orders"))
	require.Equal(t, []string{"in time", "carried", "", "carried"}, d.values("orders-delay")[:4], "the empty one is the request for verdicts")
}
