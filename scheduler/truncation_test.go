package scheduler

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

// What was done under an offset says nothing of the record that is there after the log was
// cut and has grown again.
func TestNewRecordOfACutLogIsSentThoughItsOffsetWasDone(t *testing.T) {
	inBubble(t, func(t *testing.T, w *workbench) {
		w.limit = small
		w.topic.add("a", 2*time.Hour) // so that what is done above it has to be known
		w.scatter(3000, 20*time.Second, 21*time.Second)
		last := w.topic.add("a", 20*time.Minute)
		w.start()
		w.after(30 * time.Second)
		require.Len(t, w.out.all(), 3000)
		w.topic.replace(2000, "b", 5*time.Second)
		w.topic.replace(2500, "b", 5*time.Second)
		w.topic.mu.Lock()
		w.topic.records[2500].Timestamp -= time.Minute.Milliseconds() // due before what was done last
		w.topic.mu.Unlock()
		w.topic.replace(last, "b", 40*time.Second)
		w.after(30 * time.Minute)
		left := map[int64]int{}
		for _, s := range w.out.all() {
			if s.target == "b" {
				left[s.offset]++
			}
		}
		require.Equal(t, map[int64]int{2000: 1, 2500: 1, last: 1}, left)
		w.noneEarly()
	})
}

// What a lost partition had done is remembered by offset, and after its log was cut there are
// other records under those.
func TestNewRecordOfACutLogIsSentThoughItsOffsetIsRememberedAsDone(t *testing.T) {
	for name, tt := range map[string]struct {
		regained bool          // the log is cut once the partition has come back
		flying   time.Duration // how long what was sent last is not answered
	}{
		"cut after the partition came back":                 {regained: true},
		"cut and the partition lost before it is read anew": {flying: time.Hour},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(t *testing.T, w *workbench) {
				for range 100 {
					w.topic.add("a", time.Second)
				}
				w.start()
				w.group.refuse(ErrUnavailable)
				w.after(3 * time.Second)
				require.Len(t, w.out.all(), 100)
				if tt.regained {
					w.lose()
					w.group.refuse(nil)
					w.regain()
				}
				w.out.set(func() { w.out.ack = tt.flying })
				w.topic.add("a", 0)
				w.after(time.Second)
				w.topic.truncate(50)
				synctest.Wait()
				for range 100 {
					w.topic.add("b", time.Hour)
				}
				w.after(time.Second)
				w.lose()
				w.group.refuse(nil)
				w.regain()
				w.after(2 * time.Hour)
				left := map[int64]int{}
				for _, s := range w.out.all() {
					if s.target == "b" {
						left[s.offset]++
					}
				}
				require.Len(t, left, 100, "new records were taken for old ones")
			})
		})
	}
}

// Nobody says that a log was cut while another process had the partition, which may not have
// noticed either.
func TestNewRecordOfALogThatWasCutWhileThePartitionWasAwayIsSent(t *testing.T) {
	inBubble(t, func(t *testing.T, w *workbench) {
		for range 100 {
			w.topic.add("a", time.Second)
		}
		w.start()
		w.group.refuse(ErrUnavailable)
		w.after(3 * time.Second)
		require.Len(t, w.out.all(), 100)
		w.lose()
		w.group.refuse(nil)
		w.topic.truncate(50)
		for range 100 {
			w.topic.add("b", time.Second)
		}
		w.regain()
		w.after(time.Minute)
		require.Len(t, w.out.all(), 200, "new records were taken for old ones, or old ones sent again")
	})
}

// A stop may come before the partition is read anew. Its last commit has to know of the cut:
// the next process has no way to find out.
func TestStopAfterALogWasCutLeavesItsNewRecordsToTheNextProcess(t *testing.T) {
	inBubble(t, func(t *testing.T, w *workbench) {
		for range 100 {
			w.topic.add("a", time.Second)
		}
		w.start()
		w.after(5 * time.Second)
		w.out.set(func() { w.out.silent = true })
		w.topic.add("a", 0) // in flight, so that reading anew has to wait
		w.after(2 * time.Second)
		w.topic.truncate(50)
		synctest.Wait()
		for range 100 {
			w.topic.add("b", time.Minute)
		}
		ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
		defer cancel()
		w.s.Drain(ctx)
		w.s.Stop()
		w.out.set(func() { w.out.silent = false })
		w.start()
		w.after(2 * time.Minute)
		left := map[int64]int{}
		for _, s := range w.out.all() {
			if s.target == "b" {
				left[s.offset]++
			}
		}
		require.Len(t, left, 100)
	})
}
