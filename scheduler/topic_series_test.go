package scheduler

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func (w *harness) countTopicSeries() (n int) {
	families, err := w.reg.Gather()
	require.NoError(w.t, err)
	for _, f := range families {
		for _, m := range f.GetMetric() {
			for _, l := range m.GetLabel() {
				if l.GetName() == "topic" {
					n++
				}
			}
		}
	}
	return n
}

func TestSeriesOfDroppedTopicGoAfterAMinute(t *testing.T) {
	for name, drop := range map[string]func(*harness){
		"deleted":    deleteSource,
		"unassigned": func(w *harness) { w.rebalanceGroup(time.Second, false) },
	} {
		t.Run(name, func(t *testing.T) {
			withHarness(t, func(t *testing.T, w *harness) {
				w.topic.add("a", time.Second)
				w.start()
				w.after(5 * time.Second)
				all := w.countTopicSeries()
				w.after(3 * time.Minute)
				require.Equal(t, all, w.countTopicSeries())

				drop(w)
				w.after(45 * time.Second)
				require.NotZero(t, w.countTopicSeries())
				w.after(20 * time.Second)
				require.Zero(t, w.countTopicSeries())

				w.group.refuse(nil)
				w.rebalanceGroup(time.Second, true)
				w.after(3 * time.Minute)
				require.Equal(t, all, w.countTopicSeries())
			})
		})
	}
}
