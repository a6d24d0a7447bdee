//go:build compat

package compat

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"delay-scheduler/internal/base/wait"
	"delay-scheduler/internal/testing/testkafka"
)

func TestUpgradeFromLastReleaseDeliversEachRecordOnce(t *testing.T) {
	eachDelivery(t, lastRelease, rolledPartitions, func(_ *testing.T, d *deployment, release version) { d.roll(release, current) })
}

func TestRollbackToLastReleaseDeliversEachRecordOnce(t *testing.T) {
	eachDelivery(t, lastRelease, rolledPartitions, func(_ *testing.T, d *deployment, release version) { d.roll(current, release) })
}

// rolledPartitions gives each of three members two partitions, with the one of the retry topic.
const rolledPartitions = 5

// roll restarts three members, one at a time, as the next version. Records fall due all the time, a backlog waits behind a
// pause, and a schedule runs.
func (d *deployment) roll(from, to version) {
	t := d.t
	d = d.withSchedules()
	paused := d.name + "-paused"
	d.broker.CreateTopic(paused, 1, nil)
	d.cli(from, "targets", "pause", paused)
	ticks := d.setTick(from, "all")
	want, backlog := d.scatter(paused, paused, paused)
	members := []*server{d.start(from, "run"), d.start(from, "run"), d.start(from, "run")}
	d.requireDelivered(d.name, want)
	d.awaitRecords(3)
	d.requireEveryTick(ticks)

	stopLoad := d.load("load", rolledPartitions)
	d.awaitWork(len(members))
	for i, old := range members {
		old.requireMetadataAccepted()
		old.stop()
		d.awaitWork(len(members) - 1)
		members[i] = d.start(to, "run")
		await(t, "the new member has a delay partition", true, func() bool { return members[i].pending() > 0 })
		d.awaitWork(len(members))
	}
	want = append(want, stopLoad()...)
	d.requireDelivered(d.name, want)
	d.requireEveryTick(ticks)
	d.requireDelivered(paused, nil)
	for _, s := range members {
		s.awaitProgress("exact")
	}
	d.awaitRecords(3) // those with the backlog

	d.changeTarget(to, len(members), "resume", paused)
	d.requireDelivered(paused, backlog)
	for _, s := range members {
		require.NotContains(t, s.degraded(), "held")
		s.requireMetadataAccepted()
	}
	for _, s := range members {
		s.stop()
	}
	d.requireDelivered(d.name, want)
	d.requireDelivered(paused, backlog)
	d.requireDelivered(d.name+"-dlq", nil)
}

// awaitWork waits until the group has so many members, and they deliver.
func (d *deployment) awaitWork(members int) {
	d.t.Helper()
	d.awaitMembers(d.name, members)
	delivered := d.endOf(d.name)
	await(d.t, "more records are delivered", true, func() bool { return d.endOf(d.name) > delivered+200 })
}

// load writes 200 records a second with delays of up to 2 s, until stop is called. stop returns their values.
func (d *deployment) load(name string, partitions int) (stop func() []string) {
	client := testkafka.Client(d.t, d.broker, kgo.RecordPartitioner(kgo.ManualPartitioner()))
	ctx, cancel := context.WithCancel(d.t.Context())
	var written []string
	var err error
	var writer sync.WaitGroup
	d.t.Cleanup(writer.Wait)
	writer.Go(func() {
		for err == nil && wait.Sleep(ctx, 50*time.Millisecond) {
			var records []*kgo.Record
			for i := len(written); len(records) < 10; i++ {
				records = append(records, d.delayed(i%partitions, fmt.Sprint(name, "-", i), time.Duration(i*37%2000)*time.Millisecond))
			}
			err = client.ProduceSync(d.t.Context(), records...).FirstErr()
			written = append(written, values(records)...)
		}
	})
	return func() []string {
		cancel()
		writer.Wait()
		require.NoError(d.t, err)
		return written
	}
}

// changingFacts matches the values of /v1/group that depend on the time of the request, and texts that may be reworded. The due
// ranges have one step more than in 1.0.0, so only their totals are compared.
var changingFacts = regexp.MustCompile(`^\.time |_seconds |\.last_minute\.|\.due\.\w+\.(start|counts)|\.(title|text|summary|remedy) `)

// Each member knows the other's partitions only from its status reports.
func TestMixedVersionGroupSharesStatusReports(t *testing.T) {
	eachRelease(t, lastRelease, func(t *testing.T, release version) {
		const partitions = 4
		d := deploy(t, partitions, "")
		d.cli(release, "targets", "pause", d.name)
		pending := len(d.pendingIn(partitions))
		limited := len(d.wave("paused", partitions))
		old := d.start(release, "run")
		d.awaitStored("status", `^\{"v":1,`)
		s := d.start(current, "run")
		awaitShared(old, s, pending+limited)

		view := func(member *server) []string {
			facts := contents("", decode[any](t, member.get("/v1/group")))
			return slices.DeleteFunc(facts, changingFacts.MatchString)
		}
		want := []string{
			".complete = true", `.members[0].state = "reporting"`, `.members[1].state = "reporting"`, ".targets[0].paused = true",
			fmt.Sprint(".totals.pending = ", pending+limited), fmt.Sprint(".totals.limited = ", limited), fmt.Sprint(".due.day.total = ", pending),
		}
		await(t, "values that either member's view lacks", "", func() string {
			was := view(old)
			return missing(want, was) + missing(was, view(s))
		})
	})
}
