//go:build compat

package compat

import (
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
)

// Release 1.1.0 finds the sources' checkpoints beside those of the schedules, which it neither uses nor withdraws.
func TestScheduleCheckpointThatARollbackLeftBehindRepeatsNoRun(t *testing.T) {
	eachRelease(t, only("1.1.0"), func(t *testing.T, release version) {
		d := deploy(t, 1, "").withSchedules()
		ticks := d.setTick(current, "all")
		s := d.start(current, "run")
		d.requireEveryTick(ticks)
		s.stop()
		d.awaitStored("progress", `^dsc1\{"group":"[^"]+-schedules".*"metadata":"scc1 [\w-]{22} \[\d+\] sch1\{`)

		s = d.start(release, "run")
		d.requireEveryTick(ticks)
		require.NotContains(t, s.degraded(), "progress")
		s.stop()
		written := time.UnixMilli(int64(d.scheduleCommit()["time"].(float64)))
		d.deleteGroup(d.name + "-schedules")
		await(t, "a run is missed", true, func() bool { return time.Since(written) > time.Second })

		s = d.start(current, "run")
		s.awaitGap()
		until := time.Now().Add(2 * time.Second).UnixMilli()
		seen := map[int64]bool{}
		d.awaitRecord(ticks, "a new run", func(r *kgo.Record) bool {
			at, err := strconv.ParseInt(header(r, "schedule-time"), 10, 64)
			require.NoError(t, err)
			require.False(t, seen[at], "the run at %d is repeated", at)
			seen[at] = true
			return at > until
		})
		s.stop()

		d.deleteGroup(d.name)
		s = d.start(release, "run")
		s.awaitHold(true) // Only the source's checkpoint says that this young log has had deliveries.
		s.stop()
	})
}
