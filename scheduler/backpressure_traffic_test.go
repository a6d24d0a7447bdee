package scheduler

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// addTraffic writes due records for the target "a" for a time.
func (w *harness) addTraffic(perSecond int, d time.Duration) {
	const step = 100 * time.Millisecond
	for range d / step {
		for range perSecond / int(time.Second/step) {
			w.topic.putLarge(1200, delayHeaders("a", 0)...)
		}
		w.after(step)
	}
}

// The reader can take 5,000 records a second, and the target 3,125.
func TestOverloadedTargetDoesNotDelayReading(t *testing.T) {
	slow(t)
	withBothModes(t, func(t *testing.T, w *harness) {
		const overload = 4 * time.Second
		w.stopForOutage(fastAck)
		w.limit = 4 << 20
		w.start()
		cancelled := w.topic.add("b", overload+time.Second)
		w.addTraffic(4800, overload)
		w.control(cancelled)
		timer := w.topic.add("b", time.Second)
		due := time.Now().Add(time.Second)
		w.after(10 * time.Second)

		type outcome struct{ timerIsLate, cancelLost bool }
		late := w.sentAt(timer).Sub(due)
		got := outcome{timerIsLate: late > 200*time.Millisecond, cancelLost: slices.Contains(w.out.offsets(), cancelled)}
		require.Equal(t, outcome{}, got, "the timer was %v late", late)
	})
}

func TestReaderCatchesUpWithTrafficInTwiceItsTime(t *testing.T) {
	slow(t)
	withOutage(t, fastAck, func(t *testing.T, w outage) {
		const traffic = 3000
		const withoutWaiting = backlogRecords * time.Second / (5000 - traffic)
		w.addBacklog()
		w.startOverdue()
		w.addTraffic(traffic, 2*withoutWaiting)
		timer := w.topic.add("b", 0)
		due := time.Now()
		w.after(10 * time.Second)
		require.Less(t, w.sentAt(timer).Sub(due), 200*time.Millisecond)
	})
}

func TestReaderStopsWaitingWhenTargetTurnsSlow(t *testing.T) {
	slow(t)
	withOutage(t, fastAck, func(t *testing.T, w outage) {
		const slowAck = 200 * time.Millisecond // a tenth of the reader's speed
		w.limit = 20 << 20
		for range 3 * backlogRecords {
			w.topic.putLarge(1200, delayHeaders("a", backlogDelay)...)
		}
		w.startOverdue()
		w.after(2 * time.Second)
		w.out.set(func() { w.out.slow["a"] = slowAck })
		w.group.transact(func(records int) txnOutcome { return txnOutcome{decided: slowAck * time.Duration(records) / 100} })
		w.after(time.Second)
		before := w.readPosition()
		w.after(500 * time.Millisecond)
		read := w.readPosition() - before
		w.after(time.Minute)
		require.Greater(t, read, int64(2250), "a reader that does not wait takes 2,500 records")
	})
}
