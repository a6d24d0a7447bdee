package cli

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/internal/testing/testcli"
	"delay-scheduler/service/admin/provision"
	"delay-scheduler/service/app"
	"delay-scheduler/service/cluster/preflight"
)

func TestRetentionIsPlannedForAtMost90DaysIfLongerDelaysAreCarried(t *testing.T) {
	t.Parallel()
	brokers := broker(t)
	for _, c := range []struct {
		source, flags string
		days          int64
	}{
		{"max_delay: 1830d", "", 97},
		{"max_delay: 30d", "", 37},
		{"max_delay: 1830d, carry: false", "", 1837},
		{"max_delay: 1830d", " --max-delay 400d", 407},
		{"max_delay: 1830d", " --max-delay 90d", 97},
	} {
		file := "sources: [{topics: [orders-delay], " + c.source + "}]"
		want := fmt.Sprint(c.days * oneDay.Milliseconds())
		flags := "--topic orders --partitions 1 --replication 1 -o json --brokers " + brokers + c.flags
		plan := testcli.Parse[preflight.TopicPlan](t, testcli.RequireOK(t, topicsCommand(t, file, "plan", flags)))
		require.Equal(t, want, plan.Topics[1].Configs["retention.ms"], "%+v", c)
		require.NotContains(t, strings.Join(plan.Notes, "\n"), "max_delay")

		list := exportList(t, file, "--topic orders"+c.flags)
		i := slices.IndexFunc(list.Topics, func(t provision.Topic) bool { return t.Name == "orders-delay" })
		require.Equal(t, want, list.Topics[i].Configs["retention.ms"], "%+v", c)
	}
}

func TestLowestSafeRetentionCovers90DaysAndEveryPendingDelay(t *testing.T) {
	t.Parallel()
	a := newAged(t, 97*oneDay)
	require.Equal(t, (1837 * oneDay).Milliseconds(), a.await(a.config("max_delay: 1830d, carry: false"), isSafe).LowestSafe)
	config := a.config("max_delay: 1830d")
	require.Equal(t, (97 * oneDay).Milliseconds(), a.await(config, isSafe).LowestSafe)

	a.pending(0, 365*oneDay)
	start(t, "run", "-c", config)

	require.Equal(t, (372 * oneDay).Milliseconds(), a.await(config, isSafe).LowestSafe)
	require.Contains(t, a.retention(config).Stdout, "need not be raised")
}

func TestDevAcceptsDelaysOfFiveYears(t *testing.T) {
	t.Parallel()
	c, err := app.DevOptions{}.Config()
	require.NoError(t, err)
	require.Equal(t, []time.Duration{1830 * oneDay, 90 * oneDay}, []time.Duration{c.Sources[0].MaxDelay, c.Sources[1].MaxDelay})
}
