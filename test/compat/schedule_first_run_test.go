//go:build compat

package compat

import (
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestFirstRunThatReleaseSkippedIsNotShownAsLastRun(t *testing.T) {
	eachRelease(t, only("1.1.0"), func(t *testing.T, release version) {
		d := release.deploy(t, 1, "").exactlyOnce().withSchedules()
		var ticks string
		join := func(name string, ago time.Duration) {
			d.produce(d.record("-schedule", 0, name, "target-topic", d.name, "schedule-every", "720h",
				"schedule-start", strconv.FormatInt(d.now().Add(-ago).UnixMilli(), 10)))
			d.requireEveryTick(ticks)
		}
		lastRuns := func() map[string]string {
			type listing struct {
				Schedules []struct {
					Name    string
					LastRun string `json:"last_run"`
					Unknown bool   `json:"last_run_unknown"`
				}
			}
			all := map[string]string{}
			for _, s := range decode[listing](t, d.cli(current, "schedules", "list", "-o", "json")).Schedules {
				if s.LastRun != "" {
					all[s.Name] = "ran"
				} else if s.Unknown {
					all[s.Name] = "unknown"
				}
			}
			delete(all, "tick-all")
			return all
		}

		d.stored(release, func() {
			ticks = d.setTick(release, "all")
			s := d.start(release, "run")
			d.requireEveryTick(ticks)
			join("prompt", time.Second)
			join("skipped", 5*time.Minute)
			s.stop()
		}, &ticks)
		require.Equal(t, map[string]string{"prompt": "ran", "skipped": "unknown"}, lastRuns())

		s := d.start(current, "run")
		join("late", 5*time.Minute)
		d.requireDelivered(d.name, []string{"prompt", "late"})
		s.stop()
		require.Equal(t, map[string]string{"prompt": "ran", "skipped": "unknown", "late": "ran"}, lastRuns())
	})
}
