package scheduler

import (
	"cmp"
	"errors"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/delay"
	"delay-scheduler/internal/kafkaio"
)

const (
	orders      = 600
	ordersFetch = 100 * time.Millisecond // for 50 records, so reading the timers of all orders takes 2.4 s
)

// withDueOrder runs a test on a running scheduler whose source keeps due order, in each delivery mode.
func withDueOrder(t *testing.T, f func(t *testing.T, w *harness)) {
	t.Helper()
	for name, exactlyOnce := range map[string]bool{"at-least-once": false, "exactly-once": true} {
		t.Run(name, func(t *testing.T) {
			withHarness(t, func(t *testing.T, w *harness) {
				w.startInDueOrder(exactlyOnce)
				f(t, w)
			})
		})
	}
}

// withEachOrder is like withHarness, for each value of sources[].overdue_order.
func withEachOrder(t *testing.T, f func(t *testing.T, w *harness)) {
	t.Helper()
	for _, order := range []string{"due", "log"} {
		t.Run(order, func(t *testing.T) {
			withHarness(t, func(t *testing.T, w *harness) {
				w.source.DueOrder = order == "due"
				f(t, w)
			})
		})
	}
}

func (w *harness) startInDueOrder(exactlyOnce bool) {
	w.in2003()
	w.source.DueOrder = true
	w.exactlyOnce = exactlyOnce
	w.topic.fetchSize = 50
	w.topic.fetchTime = ordersFetch
	w.start()
	w.after(5 * time.Second)
}

// addOrders appends each order's close, and then its earlier reminder. They are due from 20 s and 10 s after a time.
func (w *harness) addOrders(from time.Time, size int) {
	for _, wait := range []time.Duration{20 * time.Second, 10 * time.Second} {
		for i := range orders {
			w.topic.putEdited(from.UnixMilli(), func(r *delay.Record) {
				r.Headers = delayHeaders("a", wait+time.Duration(i*7%orders)*time.Millisecond)
				r.Value = make([]byte, size)
			})
		}
	}
}

// addFuture appends timers for tomorrow that take the given time to read.
func (w *harness) addFuture(readTime time.Duration) {
	for range int(readTime/ordersFetch) * w.topic.fetchSize {
		w.topic.add("tomorrow", 24*time.Hour)
	}
}

// requireSentInDueOrder requires that n records were sent, each once and in due order.
func (w *harness) requireSentInDueOrder(n int) {
	w.t.Helper()
	w.noneEarly()
	all := w.out.all()
	require.Equal(w.t, n, len(all))
	w.requireAscending(all, func(s sent) string { return s.target })
}

// requireAscending requires that the due times, and then the offsets, rise within each queue.
func (w *harness) requireAscending(all []sent, queueOf func(sent) string) {
	w.t.Helper()
	last := map[string]sent{}
	for _, s := range all {
		before, ok := last[queueOf(s)]
		if ok && cmp.Or(cmp.Compare(s.due, before.due), cmp.Compare(s.offset, before.offset)) <= 0 {
			w.t.Fatalf("offset %d, due at %d, went to %s at %d after offset %d, due at %d", s.offset, s.due, s.target, s.at.UnixMilli(), before.offset, before.due)
		}
		last[queueOf(s)] = s
	}
}

// firstSendAfterStart starts the scheduler, and returns how long it takes to send anything.
func (w *harness) firstSendAfterStart() time.Duration {
	began := time.Now()
	w.start()
	w.after(time.Minute)
	require.NotEmpty(w.t, w.out.all())
	return w.out.all()[0].at.Sub(began)
}

// requireAbout allows for one fetch and one transaction.
func requireAbout(t *testing.T, want, got time.Duration) {
	t.Helper()
	require.GreaterOrEqual(t, got, want)
	require.LessOrEqual(t, got, want+2*ordersFetch+transactionInterval)
}

func TestOverdueRecordsLeaveInDueOrderAfterRestart(t *testing.T) {
	for name, size := range map[string]int{"within memory": 10, "beyond memory": 3000} {
		t.Run(name, func(t *testing.T) {
			withDueOrder(t, func(t *testing.T, w *harness) {
				w.stopCleanly()
				w.limit = 512 << 10
				w.addOrders(time.Now(), size)
				w.after(time.Minute)
				w.start()
				w.after(time.Minute)
				w.requireSentInDueOrder(2 * orders)
			})
		})
	}
}

func TestOverdueRecordsLeaveInDueOrderWithoutRestart(t *testing.T) {
	slow(t)
	hide := func(w *harness) { w.topic.change(func() { w.topic.openAt = w.topic.end }) }
	show := func(w *harness) {
		w.topic.change(func() { w.topic.openAt = 0 })
		w.topic.skip(1)
	}
	for name, outage := range map[string]func(w *harness){
		"open transaction": func(w *harness) {
			hide(w)
			w.addOrders(time.Now(), 10)
			w.after(time.Minute)
			show(w)
		},
		"leader away": func(w *harness) {
			hide(w)
			w.topic.notify(kafkaio.Batch{Err: errors.New("no leader")})
			w.addOrders(time.Now(), 10)
			w.after(time.Minute)
			show(w)
		},
		"frozen": func(w *harness) {
			w.addOrders(time.Now(), 10)
			w.after(3 * ordersFetch)
			w.clock.suspend(time.Minute)
		},
		"pause": func(w *harness) {
			w.limiter.(*fakeLimiter).set("a", Limit{Paused: true})
			w.addOrders(time.Now(), 3000)
			w.after(time.Minute)
			w.limiter.(*fakeLimiter).set("a", Limit{})
		},
		"failing target": func(w *harness) {
			w.out.set(func() { w.out.refuse["a"] = true })
			w.addOrders(time.Now(), 3000)
			w.after(time.Minute)
			w.out.set(func() { w.out.refuse["a"] = false })
		},
	} {
		t.Run(name, func(t *testing.T) {
			withDueOrder(t, func(t *testing.T, w *harness) {
				w.stopCleanly()
				w.limit = 512 << 10
				w.limits()
				w.topic.add("tomorrow", 24*time.Hour)
				w.start()
				w.after(5 * time.Second)
				outage(w)
				w.after(time.Minute)
				w.requireSentInDueOrder(2 * orders)
			})
		})
	}
}

// The stream knows nothing of the outage, and the commit succeeds before any fetch.
func TestRecordsReadBeforeAnInterruptionWaitForThoseWrittenDuringIt(t *testing.T) {
	withDueOrder(t, func(t *testing.T, w *harness) {
		closing := w.topic.add("a", 30*time.Second)
		w.after(time.Second)
		w.topic.change(func() { w.topic.openAt = w.topic.end })
		w.group.refuse(kafkaio.ErrUnavailable)
		reminder := w.topic.add("a", 20*time.Second)
		w.after(time.Minute)
		w.topic.change(func() { w.topic.openAt = 0 }) // It wakes no stream.
		w.group.refuse(nil)
		w.after(time.Minute)
		require.Equal(t, []int64{reminder, closing}, w.out.offsets())
	})
}

func TestWaitForDueOrderIsBounded(t *testing.T) {
	slow(t)
	const readTime = 20 * time.Second
	expiring := func(in time.Duration) delay.Header {
		return header("delay-expires-at", strconv.FormatInt(time.Now().Add(in).UnixMilli(), 10))
	}
	hourAgo := func() int64 { return time.Now().Add(-time.Hour).UnixMilli() }
	for name, c := range map[string]struct {
		prepare func(w *harness)
		waits   time.Duration
	}{
		"deployment":   {func(w *harness) { w.topic.addOld("a", time.Second, 0) }, leastOrderWait},
		"short outage": {func(w *harness) { w.topic.addOld("a", 7*time.Second, 0) }, 7 * time.Second},
		"long outage":  {func(w *harness) { w.topic.addOld("a", time.Hour, 0) }, readTime},
		"log order": {func(w *harness) {
			w.source.DueOrder = false
			w.topic.addOld("a", time.Hour, 0)
		}, 0},
		"dead letter": {func(w *harness) { w.topic.putAt(hourAgo()) }, leastOrderWait},
		"paused target": {func(w *harness) {
			w.limits().set("b", Limit{Paused: true})
			w.topic.addOld("b", time.Hour, 0)
			w.topic.addOld("a", time.Second, 0)
		}, leastOrderWait},
		"near expiry": {func(w *harness) {
			w.topic.putAt(hourAgo(), append(delayHeaders("a", 0), expiring(3*time.Second))...)
		}, 0},
		"later expiry": {func(w *harness) {
			w.topic.putAt(hourAgo(), append(delayHeaders("a", 0), expiring(expiryMargin+9*time.Second))...)
		}, 4500 * time.Millisecond},
		"max_lateness": {func(w *harness) {
			w.rules.MaxLateness = time.Hour + 3*time.Second
			w.topic.addOld("a", time.Hour, 0)
		}, 0},
		"past expiry": {func(w *harness) {
			w.topic.putAt(hourAgo(), append(delayHeaders("a", 0), expiring(-time.Minute))...)
		}, readTime},
	} {
		t.Run(name, func(t *testing.T) {
			withHarness(t, func(t *testing.T, w *harness) {
				w.startInDueOrder(false)
				w.stopCleanly()
				c.prepare(w)
				w.addFuture(readTime)
				requireAbout(t, c.waits, w.firstSendAfterStart())
			})
		})
	}
}

func TestWaitResumesForOlderRecordLaterInTheLog(t *testing.T) {
	withDueOrder(t, func(t *testing.T, w *harness) {
		w.stopCleanly()
		w.addFuture(2 * leastOrderWait)
		w.addOrders(time.Now(), 10)
		w.after(time.Minute)
		w.start()
		w.after(time.Minute)
		w.requireSentInDueOrder(2 * orders)
	})
}

func TestNeitherNewRecordsNorOpenTransactionProlongTheWait(t *testing.T) {
	for name, meanwhile := range map[string]func(w *harness){
		"traffic": func(w *harness) { afterFunc(2*ordersFetch, func() { w.addFuture(20 * time.Second) }) },
		"open transaction": func(w *harness) {
			w.topic.change(func() { w.topic.openAt = w.topic.end })
			w.addFuture(time.Second)
		},
	} {
		t.Run(name, func(t *testing.T) {
			withDueOrder(t, func(t *testing.T, w *harness) {
				w.stopCleanly()
				w.topic.addOld("a", time.Hour, 0)
				w.addFuture(time.Second)
				meanwhile(w)
				requireAbout(t, time.Second, w.firstSendAfterStart())
			})
		})
	}
}

func TestFailingFetchEndsTheWait(t *testing.T) {
	withDueOrder(t, func(t *testing.T, w *harness) {
		w.stopCleanly()
		w.topic.addOld("a", time.Hour, 0)
		w.addFuture(10 * time.Second)
		w.start()
		w.after(time.Second + ordersFetch/2)
		require.Empty(t, w.out.all())
		w.topic.last.Close()
		w.topic.notify(kafkaio.Batch{Err: errors.New("no leader")})
		w.after(time.Second)
		w.requireSentInDueOrder(1)
	})
}

func TestFullIndexEndsTheWait(t *testing.T) {
	slow(t)
	withDueOrder(t, func(t *testing.T, w *harness) {
		const records = 60_000
		w.stopCleanly()
		w.limit = 256 << 10
		w.topic.change(func() { w.topic.fetchSize = 500 })
		w.scatter(records, time.Second, time.Hour)
		w.after(2 * time.Hour)
		w.start()
		w.after(10 * time.Minute)
		require.Positive(t, w.count(w.s.metrics.stalls))
		w.once(records)
	})
}

func TestWaitContinuesThroughRebalances(t *testing.T) {
	for name, mine := range map[string]bool{"kept": true, "moved": false} {
		t.Run(name, func(t *testing.T) {
			withDueOrder(t, func(t *testing.T, w *harness) {
				w.stopCleanly()
				w.addOrders(time.Now(), 10)
				w.after(time.Minute)
				w.start()
				w.after(time.Second)
				w.rebalanceGroup(time.Second, mine)
				if !mine {
					w.regain()
				}
				w.after(time.Minute)
				w.requireSentInDueOrder(2 * orders)
			})
		})
	}
}

func TestStatusDuringTheWaitShowsTheOldestRecordThatCouldBeSent(t *testing.T) {
	withDueOrder(t, func(t *testing.T, w *harness) {
		w.stopCleanly()
		w.limits().set("b", Limit{Paused: true})
		w.topic.put() // a dead letter
		w.topic.addOld("b", 24*time.Hour, 0)
		oldest := time.Now().Add(-time.Hour).UnixMilli()
		w.topic.addOld("a", time.Hour, 0)
		w.addFuture(20 * time.Second)
		w.start()
		w.after(15 * time.Second)
		st := w.status()
		require.True(t, st.Rebuilding)
		require.Positive(t, st.Overdue)
		require.Equal(t, oldest, st.OldestOverdue)
		require.Contains(t, st.Fetch, "due order")
		require.Empty(t, w.s.Troubles())
	})
}
