package scheduler

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/delay"
	"delay-scheduler/internal/offset/evidence"
	"delay-scheduler/internal/testing/testseed"
)

// misreadDay is what a little-endian day is as big-endian.
const misreadDay = 6039045 * time.Millisecond

func (w *harness) addAmbiguous() int64 {
	return w.topic.put(header("target-topic", "a"), header("delay-ms", "\x00\x5c\x26\x05"))
}

// startWithOrder keeps the fingerprint, as the service does. The commits of delay.BigEndian are those of release 1.0.0.
func (w *harness) startWithOrder(order delay.Integers) {
	w.rules = new(*w.rules)
	w.rules.Integers = order
	w.start()
	w.after(5 * time.Second)
}

func TestFirstStartRefusesAmbiguousDelaysInWholeLog(t *testing.T) {
	withHarness(t, func(t *testing.T, w *harness) {
		want := []int64{w.addAmbiguous()}
		w.startWithOrder(delay.AutoOrder)
		w.stopCleanly()
		want = append(want, w.addAmbiguous())
		w.startWithOrder(delay.AutoOrder)
		require.Equal(t, want, w.sentTo("dlq"))
	})
}

func TestAcceptedDelayStaysPendingAfterChangeToAuto(t *testing.T) {
	withHarness(t, func(t *testing.T, w *harness) {
		w.startWithOrder(delay.BigEndian)
		accepted := []int64{w.addAmbiguous(), w.topic.put(delayHeaders("a", 0)...)}
		w.after(5 * time.Second)
		w.stopCleanly()
		accepted = append(accepted, w.addAmbiguous())
		w.startWithOrder(delay.AutoOrder)
		w.crash()
		refused := []int64{w.addAmbiguous()}
		w.startWithOrder(delay.AutoOrder)
		w.after(misreadDay + time.Minute)

		require.ElementsMatch(t, accepted, w.sentTo("a"))
		require.Equal(t, refused, w.sentTo("dlq"))
	})
}

func TestLostCommitRefusesNoAcceptedDelay(t *testing.T) {
	for name, lose := range map[string]func(*harness, *evidence.Traces){
		"expired": (*harness).expireCommit,
		"deleted": func(w *harness, traces *evidence.Traces) { w.group.replace(noCommit, traces) },
	} {
		t.Run(name, func(t *testing.T) {
			withHarness(t, func(t *testing.T, w *harness) {
				accepted := []int64{w.addAmbiguous()}
				w.startWithOrder(delay.BigEndian)
				w.stopCleanly()
				w.startWithOrder(delay.AutoOrder)
				lose(w, w.stopWithCheckpoint())
				refused := []int64{w.addAmbiguous()}
				w.startWithOrder(delay.AutoOrder)
				if w.held() != nil {
					require.True(t, w.decide(0))
				}
				w.after(misreadDay + time.Minute)

				require.Equal(t, accepted, w.sentTo("a"))
				require.Equal(t, refused, w.sentTo("dlq"))
			})
		})
	}
}

// Each record ends once, as the setting under which it was first read decides.
func TestAmbiguousDelaysEndOnceUnderChangingSettings(t *testing.T) {
	slow(t)
	for run := range uint64(8) {
		t.Run(fmt.Sprint(run), func(t *testing.T) {
			withHarness(t, func(t *testing.T, w *harness) {
				r := rand.New(rand.NewPCG(testseed.Get(t), run))
				w.exactlyOnce = run&1 != 0
				if run&2 != 0 {
					w.carrying(40 * time.Minute)
				}
				want := map[string][]int64{}
				add := func(target string, at int64) { want[target] = append(want[target], at) }
				for range 12 {
					order, target := delay.BigEndian, "a"
					if r.IntN(3) > 0 {
						order, target = delay.AutoOrder, "dlq"
					}
					w.startWithOrder(order)
					for range 3 {
						add(target, w.addAmbiguous())
						add("a", w.topic.put(delayHeaders("a", time.Duration(r.IntN(2))*time.Hour)...))
					}
					w.after(time.Duration(1+r.IntN(25)) * time.Minute)
					w.stopCleanly()
				}
				w.startWithOrder(delay.AutoOrder)
				w.after(misreadDay + time.Minute)

				require.ElementsMatch(t, want["a"], w.firstOffsets("a"))
				require.ElementsMatch(t, want["dlq"], w.firstOffsets("dlq"))
			})
		})
	}
}
