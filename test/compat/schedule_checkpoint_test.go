//go:build compat

package compat

import (
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
)

// Release 1.2.0 allowed a rollback to 1.1.0, which neither uses nor withdraws the checkpoints of the schedules.
func TestScheduleCheckpointThatARollbackLeftBehindRepeatsNoRun(t *testing.T) {
	eachRelease(t, only("1.1.0"), func(t *testing.T, release version) {
		d := release.deploy(t, 1, "").withSchedules()
		var ticks string
		d.stored(release, func() {
			ticks = d.setTick(release, "all")
			for _, v := range []version{otherRelease(t, "1.2.0"), release} {
				s := d.start(v, "run")
				d.requireEveryTick(ticks)
				s.stop()
			}
		}, &ticks)
		d.awaitStored("progress", `^dsc1\{"group":"[^"]+-schedules".*"metadata":"scc1 [\w-]{22} \[\d+\] sch1\{`)
		written := time.UnixMilli(int64(d.scheduleCommit()["time"].(float64)))
		d.deleteGroup(d.name + "-schedules")
		await(t, "a run is missed", true, func() bool { return d.now().Sub(written) > time.Second })

		s := d.start(current, "run")
		s.awaitGap()
		until := d.now().Add(2 * time.Second).UnixMilli()
		seen := map[int64]bool{}
		d.awaitRecord(ticks, "a new run", func(r *kgo.Record) bool {
			at, err := strconv.ParseInt(header(r, "schedule-time"), 10, 64)
			require.NoError(t, err)
			require.False(t, seen[at], "the run at %d is repeated", at)
			seen[at] = true
			return at > until
		})
		s.stop()
	})
}
