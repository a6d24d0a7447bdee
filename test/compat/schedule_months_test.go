//go:build compat

package compat

import (
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
)

func TestMonthsThatAReleaseRefusedRunAfterUpgrade(t *testing.T) {
	eachRelease(t, only("1.0.0"), func(t *testing.T, release version) {
		d := release.deploy(t, 1, "").exactlyOnce().withSchedules()
		monthly := func(name string, in time.Duration) {
			start := d.now().Add(in).UTC().AddDate(-4, 0, 0)
			d.register(name, "schedule-every", "1mo", "schedule-zone", "UTC", "schedule-start", strconv.FormatInt(start.UnixMilli(), 10))
		}
		var ticks string
		d.stored(release, func() {
			ticks = d.setTick(release, "all")
			s := d.start(release, "run")
			d.requireEveryTick(ticks)
			monthly("early", 2*time.Second)
			d.requireDelivered(d.name+"-dlq", []string{"early"})
			_, count := d.lastRuns(ticks)
			require.Zero(t, count["early"])
			s.stop()
		}, &ticks)

		s := d.start(current, "run")
		d.register("replaced", "schedule-cron", "* * * * * *")
		d.awaitRecord(d.name, "a run of the cron expression", func(r *kgo.Record) bool { return string(r.Key) == "replaced" })
		monthly("replaced", 7*24*time.Hour)
		_, before := d.lastRuns(ticks)
		require.Zero(t, before["early"], "an upgrade does not make up for runs")
		require.Equal(t, map[string]string{"tick-all": "active", "early": "active", "replaced": "active"}, d.scheduleStates(current))
		require.Regexp(t, `replaced +active +every 1mo`, d.cli(current, "schedules", "list", "--limit", "0"))
		s.stop()
		d.requireDelivered(d.name+"-dlq", []string{"early"})
	})
}
