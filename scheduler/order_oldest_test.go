package scheduler

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestBacklogInDueOrderAlwaysReportsItsOldestRecord(t *testing.T) {
	for name, hinder := range map[string]func(*fakeOut){
		"slow target":    func(o *fakeOut) { o.slow["a"] = time.Second },
		"failing target": func(o *fakeOut) { o.refuse["a"] = true },
	} {
		t.Run(name, func(t *testing.T) {
			withStoppedScheduler(t, false, func(t *testing.T, w *harness) {
				const old = scatteredRecords / 4
				w.source.DueOrder = true
				w.out.capacity = 10
				hinder(w.out)
				hourAgo := time.Now().UnixMilli()
				for i := range old {
					w.topic.putLarge(1200, append(delayHeaders("a", 0), header("delay-name", fmt.Sprint("old", i)))...)
				}
				w.after(time.Hour)
				dues := w.addNamedBacklog()
				w.start()
				w.after(5 * time.Second)
				require.Equal(t, hourAgo, w.status().OldestOverdue)

				w.topic.fetchTime = 100 * time.Millisecond // The next payloads stay evicted for a while.
				for i := range old {
					w.topic.cancel(fmt.Sprint("old", i))
				}
				for range 100 {
					w.after(100 * time.Millisecond)
					require.NotZero(t, w.status().OldestOverdue)
				}
				require.GreaterOrEqual(t, w.status().OldestOverdue, slices.Min(dues), "a cancelled record is reported")
			})
		})
	}
}
