package containers

import (
	"context"
	"fmt"
	"io"
	"regexp"
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/testcontainers/testcontainers-go"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

// The test is not parallel, because fast failover takes a member that waits for the processor for dead.
func TestFastFailoverMovesTheRecordsAndSchedulesOfADeadContainer(t *testing.T) {
	const members, schedules = 3, 9
	w := newWorld(t).in(t, "failover")
	admin := kadm.NewClient(w.client)
	_, err := admin.UpdatePartitions(t.Context(), members, w.topic("delay"))
	require.NoError(t, err)
	settings := map[string]*string{"cleanup.policy": new("compact"), "message.timestamp.type": new("LogAppendTime"), "min.compaction.lag.ms": new("604800000")}
	_, err = admin.CreateTopic(t.Context(), members, 1, settings, w.topic("schedule"))
	require.NoError(t, err)

	var group []testcontainers.Container
	for range members {
		group = append(group, w.startWith(map[string]string{"SCHEDULER_GROUP_FAST_FAILOVER": "true"}, "schedules: {topics: ["+w.topic("schedule")+"]}"))
	}
	for i := range schedules {
		code, _, err := group[0].Exec(t.Context(), []string{"scheduler", "schedules", "set", strconv.Itoa(i), "--target", w.topic("target"), "--every", "1s", "--yes"})
		require.NoError(t, err)
		require.Zero(t, code)
	}
	// A member evicts only after 10 s without a rebalance.
	before := w.read("target", func(all []*kgo.Record) bool { return len(all) >= 14*schedules })
	w.kill(group[0])

	for _, id := range []string{w.name, w.name + "-schedules"} {
		evicted := regexp.MustCompile(`evicted a silent member.*"group": ?"` + id + `"`)
		await(t, timeout, "an eviction from the group "+id, func(ctx context.Context) error {
			if log := logsOf(ctx, t, group[1:]); !evicted.Match(log) {
				return fmt.Errorf("the survivors' logs have none:\n%s", log)
			}
			return nil
		})
	}

	const afterKill = 6_000 // ms of runs
	first := scheduledAt(t, before[len(before)-1])
	late := map[string]int64{} // by run
	w.read("target", func(all []*kgo.Record) bool {
		for _, r := range all {
			at := scheduledAt(t, r)
			run := fmt.Sprint(string(r.Key), "@", at)
			if _, seen := late[run]; !seen && at > first && at <= first+afterKill {
				late[run] = r.Timestamp.UnixMilli() - at
			}
		}
		return len(late) == schedules*afterKill/1000
	})
	var latest int64
	for run, ms := range late {
		require.GreaterOrEqual(t, ms, int64(0), "run %s is early", run)
		latest = max(latest, ms)
	}
	t.Logf("all %d runs arrived, at most %d ms late", len(late), latest)
}

func scheduledAt(t *testing.T, r *kgo.Record) int64 {
	t.Helper()
	at, err := strconv.ParseInt(header(t, r, "schedule-time"), 10, 64)
	require.NoError(t, err)
	return at
}

func logsOf(ctx context.Context, t *testing.T, containers []testcontainers.Container) (all []byte) {
	t.Helper()
	for _, c := range containers {
		logs, err := c.Logs(ctx)
		require.NoError(t, err)
		text, err := io.ReadAll(logs)
		require.NoError(t, err)
		require.NoError(t, logs.Close())
		all = append(all, text...)
	}
	return all
}
