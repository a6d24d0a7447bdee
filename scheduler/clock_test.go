package scheduler

import (
	"testing"
	"time"

	"delay-scheduler/internal/kafkaio"

	"github.com/stretchr/testify/require"
)

func TestClockJumpIsIgnoredUntilBrokerTimestampConfirmsIt(t *testing.T) {
	withHarness(t, func(t *testing.T, w *harness) {
		w.start()
		w.topic.add("a", 10*time.Second)
		w.topic.add("a", 2*time.Hour)
		w.after(time.Second)
		w.clock.stepBy(3 * time.Hour)
		w.after(9*time.Second - time.Millisecond)
		require.Empty(t, w.out.all(), "due by the new time alone")
		w.after(time.Millisecond)
		require.Equal(t, []int64{0}, w.out.offsets(), "due by both")
		w.after(time.Minute)
		require.Equal(t, []int64{0}, w.out.offsets())
		require.Equal(t, []kafkaio.Trouble{{Reason: degradedJump, Subject: "clock", Detail: "wall time jumped ahead by 3h0m0s: the jump is ignored until the brokers confirm it (clock.on_jump)"}}, w.s.Troubles())
		require.Zero(t, w.s.Partitions()[0].OldestOverdue)
		// A record from a broker whose clock made the same jump.
		w.topic.putAt(w.clock.wall().UnixMilli(), header("target-topic", "b"), header("delay-ms", "0"))
		w.after(2 * time.Second)
		require.Len(t, w.out.all(), 3)
		require.Empty(t, w.s.Troubles())
	})
}

func TestClockJumpSendsNewlyDueRecordsIfConfiguredTo(t *testing.T) {
	withHarness(t, func(t *testing.T, w *harness) {
		w.jump = JumpSend
		w.start()
		w.topic.add("a", 30*time.Minute)
		w.after(time.Second)
		w.clock.stepBy(time.Hour)
		w.after(time.Second)
		require.Equal(t, 1, len(w.out.all()))
		w.noneEarly()
	})
}

func TestClockStepBackDelaysRecordsByTheStep(t *testing.T) {
	withHarness(t, func(t *testing.T, w *harness) {
		w.start()
		w.topic.add("a", 10*time.Minute)
		w.after(time.Second)
		w.clock.stepBy(-time.Hour)
		w.after(69 * time.Minute)
		require.Zero(t, len(w.out.all()))
		w.after(time.Minute + 2*time.Second)
		require.Equal(t, 1, len(w.out.all()))
		w.noneEarly()
		require.Less(t, w.out.all()[0].at.UnixMilli()-w.out.all()[0].due, int64(1000))
	})
}

func TestSuspendedMachineSendsOnlyAfterCommit(t *testing.T) {
	withHarness(t, func(t *testing.T, w *harness) {
		w.start()
		w.topic.add("a", time.Hour)
		w.after(2 * time.Second)
		w.clock.suspend(2 * time.Hour) // the lease is long over
		w.group.next()                 // another member owns the partition
		w.after(5 * time.Second)
		require.Zero(t, len(w.out.all()), "a zombie sent")
		// The partition is assigned here again: the record is overdue and is sent at once.
		w.s.Quiesce(w.t.Context())
		w.s.Assign(w.group.next(), []kafkaio.Claim{w.group.claim()})
		w.after(2 * time.Second)
		require.Equal(t, 1, len(w.out.all()))
	})
}

func TestMachineSuspendIsNotTreatedAsClockJump(t *testing.T) {
	withHarness(t, func(t *testing.T, w *harness) {
		w.start()
		w.topic.add("a", time.Hour)
		w.after(2 * time.Second)
		w.clock.suspend(2 * time.Hour)
		w.after(2 * time.Second) // a commit succeeds, because this member is still in the group
		require.Equal(t, 1, len(w.out.all()))
		require.Empty(t, w.s.Troubles())
	})
}

func TestClockBehindEndsIfNoNewRecordShowsIt(t *testing.T) {
	withHarness(t, func(t *testing.T, w *harness) {
		w.start()
		w.topic.putAt(w.clock.wall().Add(time.Hour).UnixMilli(), header("target-topic", "b"), header("delay-ms", "0"))
		w.after(14 * time.Minute)
		require.True(t, w.degraded(degradedBehind))
		w.after(2 * time.Minute)
		require.False(t, w.degraded(degradedBehind))
	})
}
