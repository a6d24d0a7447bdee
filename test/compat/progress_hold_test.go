//go:build compat

package compat

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"delay-scheduler/internal/offset"
)

func (s *server) awaitHold(held bool) {
	s.t.Helper()
	await(s.t, "the hold", held, func() bool { return slices.Contains(s.degraded(), "held") })
}

func (d *deployment) accept(v version, decision string) {
	d.t.Helper()
	d.cli(v, "offsets", "accept", "--overdue", decision, "--yes", "--wait", timeout.String())
}

// requireRollbackHolds requires that the given number of commits are exact, and cause a hold without their progress records.
func (d *deployment) requireRollbackHolds(partitions int) {
	d.t.Helper()
	require.Equal(d.t, partitions, d.commits(func(p *offset.ProgressInfo) bool { return p != nil && p.RollbackHolds }))
}

// Release 1.0.0 allowed a rollback to a release without the progress topic, which then commits an ordinary hold. An operator
// must still decide on it after the next upgrade.
func TestHoldFromRollbackSurvivesNextUpgrade(t *testing.T) {
	eachDelivery(t, only("0.2.0"), 1, func(t *testing.T, d *deployment, release version) {
		target := d.name + "-backlog"
		var backlog []string
		d.stored(release, func() {
			var want []string
			want, backlog = d.scatter(target) // more overdue records than a commit can list as exceptions
			s := d.start(otherRelease(t, "1.0.0"), "run")
			d.requireDelivered(d.name, want)
			d.awaitRecords(1)
			s.stop()
			d.requireRollbackHolds(1)
			d.broker.CreateTopic(target, 1, nil)

			s = d.start(release, "run")
			s.awaitHold(true)
			d.deliver(want, "rolled-back", 1)
			s.stop()
			d.emptyTarget()
		}, &backlog)

		s := d.start(current, "run")
		s.awaitHold(true)
		s.awaitProgress("exact")
		d.deliver(nil, "after", 1)
		d.requireDelivered(target, nil)
		d.accept(current, "send")
		d.requireDelivered(target, backlog)
		s.stop()
	})
}
