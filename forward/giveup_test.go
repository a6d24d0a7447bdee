package forward

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/bucket"
	"delay-scheduler/delay"
)

var refusalKinds = map[string]func(t *topic, on bool){
	"missing":   func(t *topic, on bool) { t.missing = on },
	"forbidden": func(t *topic, on bool) { t.forbidden = on },
}

// eachRefusal runs a test with a target named late, which refuses records until fix is called.
func eachRefusal(t *testing.T, test func(t *testing.T, w *world, fix func())) {
	for name, refuse := range refusalKinds {
		t.Run(name, func(t *testing.T) {
			inBubble(t, Options{GiveUpAfter: time.Minute}, []string{"late", "a-dlq"}, func(w *world) {
				w.cluster.set("late", func(t *topic) { refuse(t, true) })
				test(w.t, w, func() { w.cluster.set("late", func(t *topic) { refuse(t, false) }) })
			})
		})
	}
}

// hold takes a target's records away from the owner, as a pause does, and returns a function that gives them back.
func (o *owner) hold(target string) (release func()) {
	var held []bucket.Entry
	synctest.Wait()
	o.do(func() { held, o.pending[target] = o.pending[target], nil })
	return func() { o.send(target, held...) }
}

func TestPortReportsParkedTargetUntilItIsGivenUpOrWorks(t *testing.T) {
	for _, givenUp := range []bool{false, true} {
		eachRefusal(t, func(t *testing.T, w *world, fix func()) {
			o := w.owner("a-delay", 0)
			parked := func() (is bool) {
				o.do(func() { is = o.port.Parked("late") })
				return is
			}
			require.False(t, parked())
			o.send("late", entries(0, 1, 5)...)
			pass(5 * time.Second)
			o.hold("late")
			require.True(t, parked())
			if !givenUp {
				fix()
			}
			pass(2 * time.Minute)
			require.False(t, parked())
		})
	}
}

func TestF67_PausedTimeDoesNotCountTowardsGivingUpOnTarget(t *testing.T) {
	eachRefusal(t, func(t *testing.T, w *world, _ func()) {
		var paused atomic.Bool
		w.f.UsePauses(func(string) bool { return paused.Load() })
		o := w.owner("a-delay", 0)
		o.send("late", entries(0, 20, 5)...)
		pass(5 * time.Second)
		paused.Store(true)
		release := o.hold("late")
		pass(58 * time.Second)
		require.False(t, w.lane("late").GivenUp)
		paused.Store(false)
		release()
		pass(59 * time.Second)
		require.Zero(t, o.outcome(delay.DeadLettered))
		pass(13 * time.Second)
		require.Equal(t, 20, o.outcome(delay.DeadLettered))
	})
}

func TestRecordsWaitForExemptTargetWhileItIsReportedAsFailing(t *testing.T) {
	for _, wasGivenUp := range []bool{false, true} {
		eachRefusal(t, func(t *testing.T, w *world, fix func()) {
			o := w.owner("a-delay", 0)
			dead := 0
			if wasGivenUp {
				o.send("late", entry(0, 5))
				pass(2 * time.Minute)
				dead = 1
			}
			w.f.mu.Lock()
			w.f.opts.WaitsFor = func(target string) bool { return target == "late" }
			w.f.mu.Unlock()
			o.send("late", entries(1, 20, 5)...)
			for range 600 {
				pass(time.Second)
				require.Len(t, w.f.Degraded(), 1)
				require.False(t, w.lane("late").GivenUp)
			}
			fix()
			pass(11 * time.Second)
			require.Equal(t, 20, o.outcome(delay.Sent))
			require.Equal(t, dead, o.outcome(delay.DeadLettered))
			require.Empty(t, w.f.Degraded())
		})
	}
}

func TestPauseRestartsWaitBeforeGivingUpOnMissingTarget(t *testing.T) {
	inBubble(t, Options{GiveUpAfter: time.Minute}, []string{"a-dlq"}, func(w *world) {
		var paused atomic.Bool
		w.f.UsePauses(func(string) bool { return paused.Load() })
		o := w.owner("a-delay", 0)
		o.do(func() { o.port.Expect("late") })
		pass(30 * time.Second)
		synctest.Wait()
		w.f.mu.Lock()
		require.True(t, w.f.lanes.evict())
		w.f.mu.Unlock()
		paused.Store(true)
		pass(35 * time.Second)
		paused.Store(false)
		o.send("late", entry(0, 5))
		pass(59 * time.Second)
		require.Zero(t, o.outcome(delay.DeadLettered))
	})
}

func TestF67_TargetIsRecheckedBeforeDeadLettering(t *testing.T) {
	eachRefusal(t, func(t *testing.T, w *world, fix func()) {
		o := w.owner("a-delay", 0)
		o.send("late", entry(0, 5))
		pass(75 * time.Second)
		require.Equal(t, 1, o.outcome(delay.DeadLettered))
		// Lengthen the backoff, so that no regular probe notices the fix.
		w.f.mu.Lock()
		w.f.opts.ProbeMax = time.Hour
		w.f.mu.Unlock()
		pass(20 * time.Second)
		o.send("late", entry(1, 5))
		synctest.Wait()
		require.Equal(t, 2, o.outcome(delay.DeadLettered))

		fix()
		pass(answerLife + time.Millisecond)
		o.send("late", entries(2, 20, 5)...)
		synctest.Wait()
		require.Equal(t, 20, o.outcome(delay.Sent))
	})
}

func TestNoDeadLetterWhileMetadataRequestHangs(t *testing.T) {
	inBubble(t, Options{GiveUpAfter: time.Minute}, []string{"a-dlq"}, func(w *world) {
		o := w.owner("a-delay", 0)
		o.send("late", entry(0, 5))
		pass(2 * time.Minute)
		answer := make(chan struct{})
		w.cluster.mu.Lock()
		w.cluster.hangs = answer
		w.cluster.mu.Unlock()
		pass(2 * answerLife)
		o.send("late", entry(1, 5))
		pass(time.Minute)
		require.Equal(t, 1, o.outcome(delay.DeadLettered))
		close(answer)
		pass(11 * time.Second)
		require.Equal(t, 2, o.outcome(delay.DeadLettered))
	})
}
