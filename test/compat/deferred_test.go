//go:build compat

package compat

import (
	"testing"

	"github.com/stretchr/testify/require"

	"delay-scheduler/internal/offset"
	"delay-scheduler/internal/testing/testkafka"
)

// restoreCommit returns what a new owner with unchanged rules knows from the commit of the first delay partition.
func (d *deployment) restoreCommit() *offset.Tracker {
	d.t.Helper()
	commit := testkafka.Committed(d.t, d.broker, d.name, d.name+"-delay")[0]
	set, err := offset.Decode(commit.Metadata, offset.TopicID{}, commit.Offset)
	require.NoError(d.t, err)
	tracker := offset.New(offset.Options{TopicID: set.TopicID, Start: set.Offset, Fingerprint: set.Fingerprint})
	tracker.Restore(set)
	return tracker
}

// requireChangeStored checks that the commit has the field with the offset at which the rules changed. Without the field, every
// record that may have been read under other rules could be deferred.
func (d *deployment) requireChangeStored(at int64) {
	d.t.Helper()
	tracker := d.restoreCommit()
	unread := d.endOf(d.name + "-delay")
	require.True(d.t, tracker.RulesMayHaveChanged(at), "the other fields imply the offset, so the commit need not store it")
	require.True(d.t, tracker.MayDefer(unread, at-1))
	require.False(d.t, tracker.MayDefer(unread, at))
}

// The commits of 0.6.0 lack the offset at which the rules changed, and must still be enough to keep a carried copy pending.
func TestRefusedRecordsStayPendingAfterUpgradeAndRollback(t *testing.T) {
	eachMove(t, since("0.6.0"), func(t *testing.T, from, to version) {
		d := from.deploy(t, 1, "").withSetting("carry: true")
		wrong := d.withSetting("targets: {allow: [staging-*]}")
		var want []string
		var changedAt int64
		d.stored(from, func() {
			d.halfRetained(1)
			d.produce(d.delayed(0, "recent", day))
			want = d.produce(d.delayed(0, "due", 0))
			d.finish(d.start(from, "run"))

			changedAt = d.endOf(d.name + "-delay")
			d.retain(day)
			s := wrong.start(from, "run")
			d.awaitCommitted(d.name, 1) // The oldest record was carried.
			d.finish(s)
		}, &want, &changedAt)
		if from.since("0.7.0") {
			d.requireChangeStored(changedAt)
		}
		for _, v := range []version{to, from.orCurrent()} {
			s := wrong.start(v, "run")
			d.awaitIdle(s)
			require.Empty(t, values(d.committedRecords(d.name+"-dlq")), v.name)
			s.awaitUnheld(2)
			s.stop()
		}

		s := d.start(to, "run")
		d.awaitIdle(s)
		d.changePending(to, "release", "--all")
		d.requireDelivered(d.name, append(want, "old", "recent"))
		s.stop()
	})
}

// Releases after 0.6.0 also commit which refusal waits for the DLQ.
func TestRefusedRecordsStayQueuedAfterUpgradeAndRollback(t *testing.T) {
	eachMove(t, since("0.6.0"), func(t *testing.T, from, to version) {
		const tooLong = 50 * day // Above 90 days a record is never deferred, so the commit would not describe it.
		d := from.deploy(t, 1, "").withSetting("max_delay: 5d")
		d.broker.DeleteTopic(d.name + "-dlq")
		var want, refused []string
		d.stored(from, func() {
			d.produce(d.delayed(0, "timer", day))
			refused = d.produce(d.delayed(0, "too-long", tooLong), d.delayed(0, "never-deferred", 500*day))
			s := d.start(from, "run")
			s.awaitProgress("exact")
			want = d.deliver(nil, "before", 1)
			s.stop()
		}, &want, &refused)
		if from.since("0.7.0") {
			require.True(t, d.restoreCommit().WasTooLong(1, tooLong.Milliseconds()), "the commit lacks the field")
		}

		d.broker.CreateTopic(d.name+"-dlq", 1, nil)
		s := d.start(to, "run")
		d.requireDelivered(d.name+"-dlq", refused)
		d.deliver(want, "after", 1)
		s.awaitUnheld(1)
		s.stop()
	})
}
