package scheduler

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"delay-scheduler/internal/kafkaio"

	"github.com/stretchr/testify/require"
)

// fakeBrokerClock is a Witness whose brokers may be ahead of synctest's clock.
type fakeBrokerClock struct {
	w     *harness
	ahead atomic.Int64
	fail  error
	// old, if set, is a stale broker timestamp to report. It is later than the time of every commit.
	old   time.Time
	asked atomic.Int32
}

func (w *harness) addBrokerClock(ahead time.Duration) *fakeBrokerClock {
	f := &fakeBrokerClock{w: w}
	f.ahead.Store(int64(ahead))
	w.brokerClock = f
	return f
}

// Stamped implements Witness.
func (f *fakeBrokerClock) Stamped(context.Context) (time.Time, error) {
	f.asked.Add(1)
	f.w.group.mu.Lock()
	defer f.w.group.mu.Unlock()
	if !f.old.IsZero() {
		return f.old, f.fail
	}
	return f.w.group.stamped.Add(time.Duration(f.ahead.Load())), f.fail
}

func TestClockJumpIsTrustedIfBrokersAgree(t *testing.T) {
	withHarness(t, func(t *testing.T, w *harness) {
		brokerClock := w.addBrokerClock(3 * time.Hour)
		w.start()
		w.topic.add("a", 2*time.Hour)
		w.after(time.Hour)
		require.Zero(t, brokerClock.asked.Load(), "there is nothing to ask")
		w.clock.stepBy(3 * time.Hour)
		w.after(5 * time.Second)
		require.Len(t, w.out.all(), 1)
		require.Empty(t, w.s.Troubles())
		w.noneEarly()
		asked := brokerClock.asked.Load()
		w.after(time.Hour)
		require.Equal(t, asked, brokerClock.asked.Load(), "asked for nothing")
	})
}

func TestClockJumpIsIgnoredIfBrokersDisagree(t *testing.T) {
	withHarness(t, func(t *testing.T, w *harness) {
		brokerClock := w.addBrokerClock(0)
		w.start()
		w.topic.add("a", 2*time.Hour)
		w.after(time.Second)
		w.clock.stepBy(3 * time.Hour)
		w.after(10 * time.Second)
		require.Equal(t, []kafkaio.Trouble{{Reason: degradedJump, Subject: "clock", Detail: "wall time jumped ahead by 3h0m0s, and the brokers' clocks did not: the jump is ignored; set this machine's clock"}}, w.s.Troubles())
		w.after(time.Hour)
		require.Empty(t, w.out.all())
		require.Less(t, brokerClock.asked.Load(), int32(130), "twice a minute is enough")
		w.clock.stepBy(-3 * time.Hour)
		w.after(time.Second)
		require.Empty(t, w.s.Troubles())
		w.after(time.Hour)
		require.Len(t, w.out.all(), 1)
		w.noneEarly()
	})
}

func TestFrozenBrokerTimestampCannotConfirmLocalClockJump(t *testing.T) {
	withHarness(t, func(t *testing.T, w *harness) {
		// The brokers report a stale timestamp, which happens to match this machine's clock after the jump.
		w.addBrokerClock(0).old = time.Now().Add(3 * time.Hour)
		w.start()
		w.topic.add("a", 2*time.Hour)
		w.after(time.Second)
		w.clock.stepBy(3 * time.Hour)
		w.after(time.Hour)
		require.Empty(t, w.out.all())
	})
}

func TestFailureToReadBrokerClockShowsInHealth(t *testing.T) {
	withHarness(t, func(t *testing.T, w *harness) {
		w.addBrokerClock(3 * time.Hour).fail = errors.New("not allowed")
		w.start()
		w.topic.add("a", 20*time.Second)
		w.after(time.Second)
		w.clock.stepBy(3 * time.Hour)
		w.after(5 * time.Second)
		require.Contains(t, w.s.Troubles()[0].Detail, "cannot read the brokers' time: not allowed")
		w.after(20 * time.Second)
		require.Len(t, w.out.all(), 1)
	})
}

// A paused virtual machine notices the pause only as a jump of its wall clock.
func TestClockJumpStopsSendingUntilCommit(t *testing.T) {
	for name, jump := range map[string]Jump{"hold": JumpHold, "send": JumpSend} {
		t.Run(name, func(t *testing.T) {
			withHarness(t, func(t *testing.T, w *harness) {
				w.jump = jump
				w.start()
				w.topic.add("a", 2*time.Second)
				w.after(2*time.Second - 10*time.Millisecond)
				w.clock.stepBy(3 * time.Hour)
				w.group.next() // Another member owns the partition.
				w.after(5 * time.Second)
				require.Empty(t, w.out.all(), "a zombie sent")
			})
		})
	}
}
