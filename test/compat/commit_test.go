//go:build compat

package compat

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/internal/testkafka"
)

// bothWays runs a test as an upgrade and as a rollback.
func bothWays(t *testing.T, test func(t *testing.T, from, to version)) {
	t.Parallel()
	t.Run("upgrade", func(t *testing.T) { t.Parallel(); test(t, release, current) })
	t.Run("rollback", func(t *testing.T) { t.Parallel(); test(t, current, release) })
}

func (s *server) requireMetadataAccepted() {
	s.t.Helper()
	require.Contains(s.t, s.get("/metrics"), "\ndelay_scheduler_commit_metadata_refused_total 0\n")
}

// The commit has a hold, completions above a pending record, and a target that is behind.
func TestCommitIsReadWhole(t *testing.T) {
	bothWays(t, func(t *testing.T, from, to version) {
		d := deploy(t, 1, "")
		var held []string
		for i := range 3 {
			r := d.delayed(0, fmt.Sprint("held-", i), time.Hour)
			r.Timestamp = time.Now().AddDate(0, 0, -30) // older than the broker keeps commits
			held = append(held, d.produce(r)...)
		}
		s := d.start(from, "run")
		isHeld := func() bool { return slices.Contains(s.degraded(), "held") }
		await(t, "the hold", true, isHeld)
		absent := d.name + "-absent"
		d.produce(d.delayed(0, "pending", time.Hour), d.record("-delay", 0, "waiting", "target-topic", absent, "delay-ms", "0"))
		want := d.wave("before", 1)
		d.requireDelivered(d.name, want)
		s.stop()

		show := func(v version) []string {
			return contents("", decode[any](t, d.cli(v, "offsets", "show", "--topic", d.name+"-delay", "-o", "json")))
		}
		shown := show(release)
		require.Subset(t, shown, []string{"[0].committed = 0", "[0].held.below = 3", "[0].counted.pending = 5", "[0].counted.done = 100"})
		requireKept(t, shown, show(current))

		testkafka.Need(t).CreateTopic(absent, 1, nil)
		s = d.start(to, "run")
		await(t, "the hold", true, isHeld)
		want = append(want, d.wave("after", 1)...)
		d.requireDelivered(d.name, want)
		d.requireDelivered(absent, []string{"waiting"})
		s.requireMetadataAccepted()

		// The decision is stored data too, so the other version writes it.
		d.cli(from, "offsets", "accept", "--overdue", "send", "--yes", "--wait", timeout.String())
		await(t, "pending records", 1, s.pending)
		s.stop()
		d.requireDelivered(d.name, append(want, held...))
	})
}

// The first member leads the group, so each version assigns partitions to the other.
// Nothing falls due during a rebalance, where even equal members may repeat a chunk.
func TestMixedGroupLosesAndRepeatsNothing(t *testing.T) {
	bothWays(t, func(t *testing.T, from, to version) {
		const partitions = 4
		d := deploy(t, partitions, "")
		first := d.start(from, "run")
		// These pin each commit at 0, so only its metadata prevents repeats.
		absent := d.name + "-absent"
		var waiting, want []string
		for p := range partitions {
			waiting = append(waiting, d.produce(d.record("-delay", p, fmt.Sprint("waiting-", p), "target-topic", absent, "delay-ms", "0"))...)
		}
		deliver := func(wave string) {
			t.Helper()
			want = append(want, d.wave(wave, partitions)...)
			d.requireDelivered(d.name, want)
		}
		deliver("first")

		second := d.start(to, "run")
		await(t, "both members have delay partitions", true, func() bool {
			a, b := first.pending(), second.pending()
			return a > 0 && b > 0 && a+b == partitions
		})
		deliver("both")
		first.requireMetadataAccepted()

		first.stop()
		await(t, "pending records", partitions, second.pending)
		deliver("second")
		testkafka.Need(t).CreateTopic(absent, 1, nil)
		await(t, "pending records", 0, second.pending)
		second.requireMetadataAccepted()
		second.stop()
		d.requireDelivered(d.name, want)
		d.requireDelivered(absent, waiting)
	})
}
