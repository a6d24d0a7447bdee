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
)

// Release 1.1.0 takes 7d for 168 hours, and refuses calendar days.
func TestCalendarDaysSurviveUpgradeAndRollback(t *testing.T) {
	eachMove(t, since("1.1.0"), func(t *testing.T, from, to version) {
		d := from.deploy(t, 1, "").exactlyOnce().withSchedules()
		file := filepath.Join(t.TempDir(), "schedules.yaml")
		require.NoError(t, os.WriteFile(file, fmt.Appendf(nil,
			"schedules: [{name: kept, target: %s, every: 7d, zone: Europe/Berlin, start: 2090-01-02}]", d.name), 0o600))
		kept, runs, refused := "7 calendar days", 1, []string{}
		if !from.since("1.2.0") {
			kept, runs, refused = "168h", 0, []string{"early"}
		}
		var ticks string
		d.stored(from, func() {
			ticks = d.setTick(from, "all")
			d.cli(from, "schedules", "apply", "-f", file, "--yes")
			s := d.start(from, "run")
			d.requireEveryTick(ticks)
			start := d.now().Add(2*time.Second).UTC().AddDate(0, 0, -7)
			d.register("early", "schedule-every", "7 calendar days", "schedule-zone", "UTC", "schedule-start", strconv.FormatInt(start.UnixMilli(), 10))
			d.lastRuns(ticks)
			s.stop()
		}, &ticks)

		s := d.start(to, "run")
		d.cli(to, "schedules", "apply", "-f", file, "--yes")
		_, count := d.lastRuns(ticks)
		require.Equal(t, runs, count["early"], "a change of version neither repeats a run nor makes up for one")
		s.stop()
		d.requireDelivered(d.name+"-dlq", refused)
		type schedule struct{ Name, State, Every string }
		listed := decode[struct{ Schedules []schedule }](t, d.cli(to, "schedules", "list", "-o", "json")).Schedules
		require.Subset(t, listed, []schedule{{"kept", "active", kept}, {"early", "active", "7 calendar days"}})
	})
}
