//go:build compat

package compat

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
)

func TestReleaseWithoutCalendarDaysRefusesThem(t *testing.T) {
	eachRelease(t, only("1.1.0"), func(t *testing.T, release version) {
		d := deploy(t, 1, "").exactlyOnce().withSchedules()
		file := filepath.Join(t.TempDir(), "schedules.yaml")
		require.NoError(t, os.WriteFile(file, fmt.Appendf(nil,
			"schedules: [{name: kept, target: %s, every: 7d, zone: Europe/Berlin, start: 2090-01-02}]", d.name), 0o600))
		set := func(name, every string) {
			d.cli(current, "schedules", "set", name, "--target", d.name, "--every", every, "--zone", "Europe/Berlin", "--start", "2090-01-02", "--yes")
		}
		listed := func(v version) map[string]string {
			type listing struct {
				Schedules []struct{ Name, State, Every string }
			}
			all := map[string]string{}
			for _, s := range decode[listing](t, d.cli(v, "schedules", "list", "-o", "json")).Schedules {
				all[s.Name] = s.State + " " + s.Every
			}
			delete(all, "tick-all")
			return all
		}

		ticks := d.setTick(release, "all")
		d.cli(release, "schedules", "apply", "-f", file, "--yes")
		s := d.start(release, "run")
		d.requireEveryTick(ticks)
		start := time.Now().Add(2*time.Second).UTC().AddDate(0, 0, -7)
		d.register("early", "schedule-every", "7 calendar days", "schedule-zone", "UTC", "schedule-start", strconv.FormatInt(start.UnixMilli(), 10))
		d.requireDelivered(d.name+"-dlq", []string{"early"})
		_, count := d.lastRuns(ticks)
		require.Zero(t, count["early"])
		s.stop()

		s = d.start(current, "run")
		d.cli(current, "schedules", "apply", "-f", file, "--yes")
		set("new", "1w")
		set("converted", "168h")
		set("converted", "7 calendar days")
		_, count = d.lastRuns(ticks)
		require.Zero(t, count["early"], "an upgrade does not make up for runs")
		const days, hours = "active 7 calendar days", "active 168h"
		require.Equal(t, map[string]string{"kept": hours, "early": days, "new": days, "converted": days}, listed(current))
		s.stop()

		// The rollback neither returns to the elapsed time, nor dead-letters what the current version has read.
		d.start(release, "run")
		d.requireEveryTick(ticks)
		require.Equal(t, map[string]string{"kept": hours, "early": "invalid ", "new": "invalid ", "converted": "invalid "}, listed(release))
		d.requireDelivered(d.name+"-dlq", []string{"early"})

		// A conversion that the release reads first is a refused change, and the schedule goes on.
		set("kept", "7 calendar days")
		d.awaitRecord(d.name+"-dlq", "the conversion", func(r *kgo.Record) bool { return string(r.Key) == "kept" })
		d.requireEveryTick(ticks)
		require.Equal(t, hours, listed(release)["kept"])

		// The step of the upgrade page for a rollback.
		set("new", "168h")
		require.Equal(t, hours, listed(release)["new"])
	})
}
