package scheduler

import (
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// The backlog takes 8 MiB. A reader that never waits needs backlogReadTime for it, at 5,000 records a second.
const (
	backlogRecords  = 6000
	backlogReadTime = (backlogRecords/50 + 1) * 10 * time.Millisecond
	// A target takes 100 records at a time. With this time for each 100, it has 5/8 of the reader's speed.
	fastAck = 32 * time.Millisecond
	// backlogDelay is long enough to read and commit three such backlogs before any record is due.
	backlogDelay = 5 * time.Second
)

// outage is a stopped scheduler, for which a backlog becomes overdue.
type outage struct {
	*harness

	// readBefore: the scheduler read the backlog and committed it as pending. Otherwise it is written during the stop.
	readBefore bool
}

// withOutage runs a test in both modes and for both kinds of outage. The target "a" needs the time ack for 100 records.
func withOutage(t *testing.T, ack time.Duration, f func(t *testing.T, w outage)) {
	t.Helper()
	for name, readBefore := range map[string]bool{"read before": true, "written during": false} {
		t.Run(name, func(t *testing.T) {
			withBothModes(t, func(t *testing.T, w *harness) {
				if testing.Short() && readBefore == w.exactlyOnce {
					t.Skip("the quick tests run each kind of outage in one mode")
				}
				w.stopForOutage(ack)
				f(t, outage{harness: w, readBefore: readBefore})
			})
		})
	}
}

func (w *harness) stopForOutage(ack time.Duration) {
	w.limit = 10 << 20
	w.topic.fetchSize = 50
	w.topic.fetchTime = 10 * time.Millisecond
	w.out.slow["a"] = ack
	w.out.capacity = 100
	w.group.transact(func(records int) txnOutcome { return txnOutcome{decided: ack * time.Duration(records) / 100} })
	w.start()
	w.after(5 * time.Second)
	w.stopCleanly()
}

func (w *harness) addBacklog() {
	for i := range backlogRecords {
		w.topic.putLarge(1200, delayHeaders("a", backlogDelay+time.Duration(i*7919%1000)*time.Millisecond)...)
	}
}

// commitAsPending runs the scheduler until it has read all records, and stops it before one is due.
func (w *harness) commitAsPending() {
	w.t.Helper()
	w.start()
	w.after(backlogDelay - time.Second)
	require.Equal(w.t, w.topic.logEnd(), w.readPosition())
	w.stopCleanly()
	require.Empty(w.t, w.out.all())
}

// startOverdue starts the scheduler when all records are due, and returns that time.
func (w outage) startOverdue() time.Time {
	w.t.Helper()
	if w.readBefore {
		w.commitAsPending()
	}
	w.after(backlogDelay + 2*time.Second)
	w.start()
	return time.Now()
}

// readPosition returns the next offset to read, which the status shows only after a delay.
func (w *harness) readPosition() int64 {
	next := make(chan int64)
	w.s.all()[0].do(func(p *partition) { next <- p.store.Offsets().Next() })
	return <-next
}

func (w *harness) sentAt(offset int64) time.Time {
	w.t.Helper()
	all := w.out.all()
	i := slices.IndexFunc(all, func(s sent) bool { return s.offset == offset })
	require.GreaterOrEqual(w.t, i, 0, "offset %d was not sent", offset)
	return all[i].at
}

func TestOverdueBacklogIsReadOnce(t *testing.T) {
	withOutage(t, fastAck, func(t *testing.T, w outage) {
		w.limit = 2 << 20
		w.addBacklog()
		timer := w.topic.add("b", backlogDelay)
		began := w.startOverdue()
		w.after(10 * time.Second)
		w.once(backlogRecords + 1)
		require.Zero(t, w.status().ReadBack)
		require.LessOrEqual(t, w.sentAt(timer).Sub(began), 2*backlogReadTime)
	})
}

// withLargeBatches runs a test on a backlog of which the budget holds only two batches, and then little else.
func withLargeBatches(t *testing.T, f func(t *testing.T, w outage)) {
	t.Helper()
	withOutage(t, fastAck, func(t *testing.T, w outage) {
		w.limit = 1 << 20
		w.topic.fetchSize = 250
		w.topic.fetchTime = 50 * time.Millisecond
		w.addBacklog()
		f(t, w)
	})
}

func TestReaderWaitsForSenderIfNextBatchDoesNotFit(t *testing.T) {
	withLargeBatches(t, func(t *testing.T, w outage) {
		w.startOverdue()
		w.after(time.Minute)
		w.once(backlogRecords)
		require.Less(t, w.status().ReadBack, int64(backlogRecords/10))
	})
}

func TestClosedStreamIsOpenedWhenWaitEnds(t *testing.T) {
	for name, end := range map[string]func(outage, *fakeLimiter){
		"pause":     func(_ outage, limits *fakeLimiter) { limits.set("a", Limit{Paused: true}) },
		"rebalance": func(w outage, _ *fakeLimiter) { w.rebalanceGroup(time.Second, true) },
		"restart":   func(w outage, _ *fakeLimiter) { w.restart(false) },
	} {
		t.Run(name, func(t *testing.T) {
			withLargeBatches(t, func(t *testing.T, w outage) {
				limits := w.limits()
				timer := w.topic.add("b", backlogDelay)
				began := w.startOverdue()
				for !w.s.ask(w.s.all()[0], func(p *partition) bool { return p.reader.backpressure.waiting && p.reader.stream == nil }) {
					require.Less(t, time.Since(began), backlogReadTime, "the stream was never closed")
					w.after(time.Millisecond)
				}
				end(w, limits)
				w.after(4 * backlogReadTime)
				require.Equal(t, []int64{timer}, w.sentTo("b"))
				limits.set("a", Limit{})
				w.after(time.Minute)
				w.once(backlogRecords + 1)
			})
		})
	}
}

func TestReaderKeepsAQuarterOfItsSpeed(t *testing.T) {
	withOutage(t, 2*fastAck, func(t *testing.T, w outage) {
		w.addBacklog()
		timer := w.topic.add("b", backlogDelay)
		w.startOverdue()
		w.after(4 * backlogReadTime)
		require.Greater(t, w.readPosition(), timer)
		w.after(time.Minute)
		w.once(backlogRecords + 1)
	})
}

func TestReaderDoesNotWaitForRestrictedTarget(t *testing.T) {
	slow(t)
	for name, c := range map[string]struct {
		ack     time.Duration
		limit   Limit
		failing bool
	}{
		"slow":    {ack: 100 * time.Millisecond},
		"limited": {ack: time.Millisecond, limit: Limit{Rate: 3000}},
		"paused":  {ack: fastAck, limit: Limit{Paused: true}},
		"failing": {ack: fastAck, failing: true},
	} {
		t.Run(name, func(t *testing.T) {
			withOutage(t, c.ack, func(t *testing.T, w outage) {
				w.limits().set("a", c.limit)
				w.out.set(func() { w.out.refuse["a"] = c.failing })
				w.addBacklog()
				timer := w.topic.add("b", backlogDelay)
				began := w.startOverdue()
				w.after(backlogReadTime)
				require.Greater(t, w.readPosition(), timer)
				w.after(time.Second)
				require.LessOrEqual(t, w.sentAt(timer).Sub(began), backlogReadTime)
			})
		})
	}
}

func TestNamedBacklogDrainsAndItsCancelsWin(t *testing.T) {
	withOutage(t, fastAck, func(t *testing.T, w outage) {
		const cancelled = 40
		w.limit = 2 << 20
		for i := range backlogRecords {
			w.topic.putLarge(1200, append(delayHeaders("a", backlogDelay+time.Second), header("delay-name", strconv.Itoa(i)))...)
		}
		for i := range cancelled {
			w.topic.cancel(strconv.Itoa(i))
		}
		w.startOverdue()
		w.after(time.Minute)
		w.once(backlogRecords - cancelled)
		require.EqualValues(t, cancelled, slices.Min(w.out.offsets()))
	})
}

func TestReaderDoesNotWaitWhileNamedRecordNeedsIt(t *testing.T) {
	withOutage(t, 2*fastAck, func(t *testing.T, w outage) {
		w.topic.addNamed("timer", "b", backlogDelay)
		w.addBacklog()
		w.startOverdue()
		w.after(backlogReadTime)
		require.EqualValues(t, backlogRecords+1, w.readPosition())
	})
}

func TestReaderStopsWaitingWhenSendingStops(t *testing.T) {
	for name, stop := range map[string]func(outage, *fakeLimiter){
		"rebalance": func(w outage, _ *fakeLimiter) { w.s.Release(w.t.Context()) },
		"pause": func(w outage, limits *fakeLimiter) {
			limits.set("a", Limit{Paused: true})
			w.after(2 * fastAck)
		},
		"no answer": func(w outage, _ *fakeLimiter) {
			w.out.set(func() { w.out.slow["a"] = 3 * time.Second })
			w.group.transactOnce(txnOutcome{decided: 3 * time.Second})
			w.after(600 * time.Millisecond)
		},
	} {
		t.Run(name, func(t *testing.T) {
			withOutage(t, 2*fastAck, func(t *testing.T, w outage) {
				limits := w.limits()
				w.addBacklog()
				w.startOverdue()
				w.after(backlogReadTime * 2 / 3)
				require.Less(t, w.readPosition(), int64(backlogRecords*6/10), "the reader has not waited")
				stop(w, limits)
				left := backlogRecords - w.readPosition()
				w.after(backlogReadTime * time.Duration(left) / backlogRecords)
				require.EqualValues(t, backlogRecords, w.readPosition())
				w.after(5 * time.Second)
			})
		})
	}
}

// Kafka could delete an unread record before it is carried.
func TestReaderDoesNotWaitUnderCarry(t *testing.T) {
	withOutage(t, 2*fastAck, func(t *testing.T, w outage) {
		w.carrying(time.Hour)
		w.addBacklog()
		w.startOverdue()
		w.after(backlogReadTime)
		require.EqualValues(t, backlogRecords, w.readPosition())
	})
}

func TestBacklogLeavesHeadroomOnlyWhileItIsRead(t *testing.T) {
	withOutage(t, 100*time.Millisecond, func(t *testing.T, w outage) {
		w.limit = 7 << 20 // Without headroom, this holds all payloads that the target has not taken yet.
		w.addBacklog()
		w.startOverdue()
		w.after(time.Minute)
		w.once(backlogRecords)
		require.Positive(t, w.status().ReadBack)
		require.Less(t, w.s.parts.Budget.Used(), int64(w.limit/10))
	})
}
