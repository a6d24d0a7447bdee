package scheduler

import (
	"testing"
	"time"

	"delay-scheduler/internal/kafkaio"

	"github.com/stretchr/testify/require"
)

// lowerRetention deletes all older records at once, and reports the new retention to the scheduler a little later.
func (w *harness) lowerRetention(to time.Duration) {
	w.topic.change(func() { w.topic.retention = to })
	w.topic.notify(kafkaio.Batch{LogStart: w.topic.logStart()})
	w.after(time.Second)
	w.reportRetention(to)
}

func TestRecordsDeletedByRetentionAreReappendedFromMemory(t *testing.T) {
	slow(t)
	withCarry(t, time.Hour, func(t *testing.T, w *verifier) {
		limits := w.limits()
		limits.set("b", Limit{Paused: true})
		w.addNamed(3000, 20*time.Minute)
		w.put(delayHeaders("b", time.Second)...)
		w.start()
		w.after(2 * time.Second)
		w.land(w.copyOf(5))
		w.cancel("7", 7)
		w.after(10 * time.Minute)
		w.lowerRetention(5 * time.Minute)
		require.Equal(t, w.topic.logEnd(), w.topic.logStart())
		w.after(5 * time.Second)
		w.crashAndRestart(0)
		limits.set("b", Limit{})
		w.finish(15 * time.Minute)
		require.Zero(t, w.counted("delay_scheduler_lost_offsets_total"))
	})
}

// The copies and new records need memory too, and an evicted payload could not be refetched.
func TestPayloadsAreNotEvictedOnceKafkaHasDeletedThem(t *testing.T) {
	slow(t)
	withCarry(t, time.Hour, func(t *testing.T, w *verifier) {
		const n = 6000
		for i := range n {
			w.add("", 20*time.Minute+time.Duration(i)*time.Millisecond)
		}
		w.start()
		w.after(2 * time.Second)
		w.limit = w.status().Bytes * 11 / 10
		w.crashAndRestart(10 * time.Minute)
		require.Zero(t, w.status().Far)
		w.topic.appendWith(appendOutcome{lands: 200 * time.Millisecond})
		w.lowerRetention(5 * time.Minute)
		w.after(time.Second)
		for range n {
			w.add("", time.Minute)
		}
		w.after(20 * time.Second)
		w.crashAndRestart(0)
		w.finish(15 * time.Minute)
	})
}

// Young records may be deleted by retention.bytes. Copying them at once would grow the log and cause the next deletion.
func TestRecordDeletedLongBeforeRetentionIsNotCarriedAtOnce(t *testing.T) {
	withCarry(t, time.Hour, func(t *testing.T, w *verifier) {
		w.add("", 2*time.Hour)
		w.start()
		w.after(time.Minute)
		w.topic.cut(1)
		w.topic.notify(kafkaio.Batch{LogStart: 1})
		w.after(time.Minute)
		require.Zero(t, w.topic.appended().calls)
	})
}
