package forward

import (
	"fmt"
	"maps"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/delay"
)

func TestTargetIsReportedWithoutGapsWhileItsRecordsFail(t *testing.T) {
	eachRefusal(t, func(t *testing.T, w *world, fix func()) {
		gauges := newFailingTargets(w.f)
		o := w.owner("a-delay", 0)
		for i := range int64(40) {
			if i%10 == 0 {
				o.send("late", entries(i, 1, 5)...)
			}
			pass(13 * time.Second)
			require.Len(t, w.f.Degraded(), 1, "after %v", w.boot())
			targets, sources := gauges.read()
			require.Equal(t, map[string]bool{"late": true}, targets)
			waits := int64(o.outcome(delay.DeadLettered)) <= i/10
			require.Equal(t, waits, sources["a-delay"], "after %v", w.boot())
		}
		require.Positive(t, o.outcome(delay.DeadLettered))

		fix()
		pass(11 * time.Second)
		o.send("late", entries(40, 1, 5)...)
		pass(time.Second)
		targets, sources := gauges.read()
		require.Empty(t, targets)
		require.Empty(t, sources)
		require.Empty(t, w.f.Degraded())
	})
}

func TestInventedTargetsAreBoundedAndHideNoRealOne(t *testing.T) {
	inBubble(t, Options{}, []string{"real"}, func(w *world) {
		gauges := newFailingTargets(w.f)
		o := w.owner("a-delay", 0)
		o.send("real", entries(0, 1, 5)...)
		p := w.open("b-delay", 0)
		seen := map[string]bool{}
		for i := range 2 * maxTargetLabels {
			p.Expect(fmt.Sprint("invented", i))
			pass(time.Second)
			targets, _ := gauges.read()
			maps.Copy(seen, targets)
		}
		require.Len(t, seen, maxUnprovenLabels+1)
		require.Contains(t, seen, otherTargets)

		w.cluster.set("real", func(t *topic) { t.forbidden = true })
		o.send("real", entries(1, 1, 5)...)
		pass(time.Second)
		targets, _ := gauges.read()
		require.Contains(t, targets, "real")
	})
}
