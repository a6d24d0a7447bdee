//go:build compat

package compat

import (
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
)

// register writes a schedule as an application does. Its runs go to the deployment's target.
func (d *deployment) register(name string, headers ...string) {
	d.t.Helper()
	d.produce(d.record("-schedule", 0, name, append([]string{"target-topic", d.name}, headers...)...))
}

func (d *deployment) scheduleStates(v version) map[string]string {
	d.t.Helper()
	type listing struct {
		Schedules []struct{ Name, State string }
	}
	states := map[string]string{}
	for _, s := range decode[listing](d.t, d.cli(v, "schedules", "list", "-o", "json")).Schedules {
		states[s.Name] = s.State
	}
	return states
}

// lastRuns waits for the next ticks, and returns when each schedule has last run and how often.
func (d *deployment) lastRuns(ticks string) (last map[string]int64, count map[string]int) {
	d.t.Helper()
	d.requireEveryTick(ticks)
	d.requireEveryTick(ticks)
	last, count = map[string]int64{}, map[string]int{}
	for _, r := range d.committedRecords(d.name) {
		at, err := strconv.ParseInt(header(r, "schedule-time"), 10, 64)
		require.NoError(d.t, err)
		last[string(r.Key)] = max(last[string(r.Key)], at)
		count[string(r.Key)]++
		require.False(d.t, slices.ContainsFunc(r.Headers, func(h kgo.RecordHeader) bool { return h.Key == "delay-change" }))
	}
	return last, count
}

func TestRepairsAndFirstRunsSurviveUpgrade(t *testing.T) {
	eachRelease(t, only("1.0.0"), func(t *testing.T, release version) {
		d := release.deploy(t, 2, "").exactlyOnce().withSchedules()
		every := []string{"schedule-every", "1s"}
		typo := []string{"schedule-cron", "0 24 * * *"}
		monthly := func() []string {
			return []string{"schedule-every", "30d", "schedule-start", strconv.FormatInt(d.now().UnixMilli()-1000, 10)}
		}
		var ticks string
		var before int64
		d.stored(release, func() {
			ticks = d.setTick(release, "all")
			d.broker.CreateTopic(d.name+"-typo", 1, nil)
			d.register("typo", append(every, "target-topic", d.name+"-typo")...)
			d.register("paused", every...)
			d.cli(release, "schedules", "pause", "paused", "--yes")
			old := d.start(release, "run")
			d.requireEveryTick(ticks)
			d.register("stopped", every...)
			d.register("stopped", typo...)
			d.register("skipped", monthly()...)
			d.requireEveryTick(ticks)
			before = time.Now().UnixMilli()
			d.requireEveryTick(ticks)
			old.stop()
		}, &ticks, &before)

		s := d.start(current, "run")
		d.requireEveryTick(ticks)
		d.register("paused", every...)
		d.register("typo", typo...)
		d.register("invoice", monthly()...)
		want := map[string]string{
			"tick-all": "active", "paused": "paused", "typo": "active", "stopped": "invalid", "skipped": "active", "invoice": "active",
		}
		requireKept := func() {
			t.Helper()
			last, count := d.lastRuns(ticks)
			require.Less(t, last["stopped"], before)
			require.Equal(t, []int{0, 0, 1}, []int{count["paused"], count["skipped"], count["invoice"]})
			d.requireEveryTick(d.name + "-typo")
			require.Equal(t, want, d.scheduleStates(current))
		}
		requireKept()

		s.stop()
		d.start(current, "run")
		requireKept()
		require.Contains(t, d.cli(current, "schedules", "show", "typo"), "was refused")
		d.requireDelivered(d.name+"-dlq", []string{"stopped", "typo"})

		d.cli(current, "schedules", "resume", "paused", "--yes")
		d.register("paused", every...)
		d.awaitRecord(d.name, "a run after the resume", func(r *kgo.Record) bool { return string(r.Key) == "paused" })
		require.Equal(t, "active", d.scheduleStates(current)["paused"])
	})
}
