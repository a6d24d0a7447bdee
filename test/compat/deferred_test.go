//go:build compat

package compat

import (
	"testing"

	"github.com/stretchr/testify/require"
)

// Releases after 0.6.0 commit the offset at which the rules changed. 0.6.0 must read such a commit, and its own must be enough
// to keep a carried copy pending.
func TestRefusedRecordsStayPendingAfterUpgradeAndRollback(t *testing.T) {
	eachSupportedMove(t, since("0.6.0"), func(t *testing.T, from, to version) {
		d := deploy(t, 1, "").withSetting("carry: true")
		d.halfRetained(1)
		d.produce(d.delayed(0, "recent", day))
		want := d.produce(d.delayed(0, "due", 0))
		d.finish(d.start(from, "run"))

		wrong := d.withSetting("targets: {allow: [staging-*]}")
		d.retain(day)
		s := wrong.start(from, "run")
		d.awaitCommitted(d.name, 1) // The oldest record was carried.
		d.finish(s)
		for _, v := range []version{to, from} {
			s = wrong.start(v, "run")
			d.awaitIdle(s)
			require.Empty(t, values(d.committedRecords(d.name+"-dlq")), v.name)
			s.awaitUnheld(2)
			s.stop()
		}

		s = d.start(to, "run")
		d.awaitIdle(s)
		d.changePending(to, "release", "--all")
		d.requireDelivered(d.name, append(want, "old", "recent"))
		s.stop()
	})
}

// Releases after 0.6.0 also commit which refusal waits for the DLQ.
func TestRefusedRecordsStayQueuedAfterUpgradeAndRollback(t *testing.T) {
	eachSupportedMove(t, since("0.6.0"), func(t *testing.T, from, to version) {
		d := deploy(t, 1, "")
		d.broker.DeleteTopic(d.name + "-dlq")
		d.produce(d.delayed(0, "timer", day))
		refused := d.produce(d.delayed(0, "too-long", 500*day))
		s := d.start(from, "run")
		s.awaitProgress("exact")
		want := d.deliver(nil, "before", 1)
		s.stop()

		d.broker.CreateTopic(d.name+"-dlq", 1, nil)
		s = d.start(to, "run")
		d.requireDelivered(d.name+"-dlq", refused)
		d.deliver(want, "after", 1)
		s.awaitUnheld(1)
		s.stop()
	})
}
