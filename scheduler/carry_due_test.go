package scheduler

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/delay"
	"delay-scheduler/internal/kafkaio"
	"delay-scheduler/internal/offset"
)

// addRejectedCopies appends enough copies of cancelled records to make the carrier cautious.
func (l *verifier) addRejectedCopies() {
	l.metadataLimit = offset.MinProgressLimit
	for range 2 * l.metadataLimit / charactersPerRejection {
		original := l.add("order", time.Hour)
		l.cancel("order", original)
		l.topic.land([]delay.Record{l.copyOf(original)})
	}
}

// The carrier passes over a record that seems about to be sent. That must not use up the time for an outage.
func TestUnsentDueRecordSurvivesLongOutage(t *testing.T) {
	const retention = 100 * time.Second
	for name, block := range map[string]func(*verifier, *fakeLimiter){
		"failing transactions": func(w *verifier, _ *fakeLimiter) {
			w.group.transact(func(records int) (f txnOutcome) {
				if records > 0 {
					f.err = kafkaio.ErrUnavailable
				}
				return f
			})
		},
		"paused target and many rejected copies": func(w *verifier, limits *fakeLimiter) {
			limits.set("a", Limit{Paused: true})
			w.addRejectedCopies()
		},
	} {
		t.Run(name, func(t *testing.T) {
			withCarry(t, retention, func(_ *testing.T, w *verifier) {
				limits := w.limits()
				w.add("", time.Second)
				block(w, limits)
				w.start()
				w.after(retention * 57 / 100)
				w.crash()
				w.after(retention * 45 / 100)
				limits.set("a", Limit{})
				w.group.transact(nil)
				w.start()
				w.finish(time.Minute)
			})
		})
	}
}

// A copy is rejected if its original is sent first, and every commit must list the rejected copies.
func TestCarryingADrainingBacklogLeavesRoomInCommits(t *testing.T) {
	slow(t)
	withCarry(t, 10*time.Minute, func(t *testing.T, w *verifier) {
		r := rand.New(rand.NewPCG(1, 2))
		w.metadataLimit = offset.MinProgressLimit
		w.limits().set("a", Limit{Rate: 3000})
		w.topic.appendWith(appendOutcome{lands: 30 * time.Millisecond})
		if w.exactlyOnce { // Long enough for a transaction to commit first.
			w.topic.appendWith(appendOutcome{lands: 200 * time.Millisecond})
		}
		w.add("", 11*time.Minute) // Its copy keeps the watermark below the others.
		for range 20_000 {
			w.add("", time.Duration(r.IntN(60_000))*time.Millisecond)
		}
		w.after(8 * time.Minute)
		w.start()
		w.after(time.Minute)
		require.Empty(t, w.s.Troubles())
		w.crashAndRestart(0)
		w.finish(3 * time.Minute)
	})
}

func TestSendingWaitsBrieflyForCopiesOfDueRecords(t *testing.T) {
	slow(t)
	for name, c := range map[string]struct{ append, late time.Duration }{
		"quick appends": {50 * time.Millisecond, 50 * time.Millisecond},
		"slow appends":  {8 * time.Second, carryTimeout + maxSleep},
	} {
		t.Run(name, func(t *testing.T) {
			withCarry(t, time.Hour, func(t *testing.T, w *verifier) {
				w.limits().set("a", Limit{Paused: true})
				w.topic.appendWith(appendOutcome{lands: c.append})
				for range 2000 {
					w.add("", time.Second)
				}
				w.addRejectedCopies()
				w.after(40 * time.Minute)
				for i := range 500 {
					w.put(delayHeaders("b", time.Duration(1+i)*20*time.Millisecond)...)
				}
				w.start()
				w.after(time.Minute)
				require.Greater(t, w.topic.appended().copies, 2000)
				require.Len(t, w.lateness(), 500)
				for _, late := range w.lateness() {
					require.LessOrEqual(t, late, (c.late + transactionInterval).Milliseconds())
				}
			})
		})
	}
}

// One batch is appended at a time, so slow brokers limit the batches in a second, and only larger ones can keep up.
func TestCarryKeepsUpWithSlowAppends(t *testing.T) {
	slow(t)
	const retention = 30 * time.Second
	for name, earliest := range map[string]time.Duration{"all wait": retention + time.Second, "some fall due meanwhile": retention / 2} {
		t.Run(name, func(t *testing.T) {
			withCarry(t, retention, func(t *testing.T, w *verifier) {
				r := rand.New(rand.NewPCG(1, 2))
				w.limit = 4 * small
				w.topic.fetchSize = 5000
				w.topic.appendWith(appendOutcome{lands: time.Second})
				for range 20_000 {
					w.add("", earliest+time.Duration(r.Int64N((40*time.Second-earliest).Milliseconds()))*time.Millisecond)
				}
				w.start()
				w.after(retention - time.Second)
				require.Empty(t, w.s.Troubles())
				w.after(1500 * time.Millisecond)
				w.crashes = append(w.crashes, nowMilli())
				w.crash()
				w.after(time.Second)
				w.start()
				w.finish(retention)
			})
		})
	}
}

// Slow commits let the lease lapse again and again. A read that began afresh each time would never end.
func TestCarryKeepsItsReadThroughLapsesOfTheLease(t *testing.T) {
	withCarry(t, 2*time.Minute, func(t *testing.T, w *verifier) {
		t.Cleanup(func() { w.after(time.Minute) }) // Let the fake's slow reads finish.
		w.add("", 3*time.Minute)
		w.start()
		w.after(45 * time.Second)
		w.topic.set(func(f *recallFaults) { f.wait = 10 * time.Second })
		for range 6 {
			w.group.refuse(kafkaio.ErrUnavailable)
			w.after(11 * time.Second)
			w.group.refuse(nil)
			w.after(time.Second)
		}
		require.Positive(t, w.topic.appended().copies)
		w.topic.set(func(f *recallFaults) { f.wait = 0 })
		w.crashAndRestart(0)
		w.finish(2 * time.Minute)
	})
}

// The session timeout is 10 s. Each commit succeeds, but its answer comes when the lease of 7 s has just ended.
func TestCarryGoesOnWhileCommitsAreTooSlowForTheLease(t *testing.T) {
	const retention = 2 * time.Minute
	withCarry(t, retention, func(t *testing.T, w *verifier) {
		t.Cleanup(func() { w.after(time.Minute) }) // Let the last slow commit end.
		commitsTake := func(d time.Duration) {
			w.group.transact(func(int) txnOutcome { return txnOutcome{answered: d} })
			w.group.mu.Lock()
			defer w.group.mu.Unlock()
			w.group.answerAfter = d
		}
		w.add("", 2*retention)
		w.start()
		w.after(retention / 4)
		commitsTake(7100 * time.Millisecond)
		w.after(retention / 2)
		require.Equal(t, 1, w.topic.appended().copies)
		commitsTake(0)
		w.after(10 * time.Second)
		w.crashAndRestart(0)
		w.finish(2 * retention)
	})
}

// Another member may own the partition by then, and would have to reject the copies of what it sends.
func TestNothingIsCarriedOnceTheGroupMayHaveReassignedThePartition(t *testing.T) {
	const retention = 2 * time.Minute
	withCarry(t, retention, func(t *testing.T, w *verifier) {
		w.add("", 2*retention)
		w.start()
		w.after(retention/2 - 10*time.Second - time.Millisecond)
		w.group.refuse(kafkaio.ErrUnavailable)
		w.after(retention / 4)
		require.Zero(t, w.topic.appended().copies)
		w.group.refuse(nil)
		w.finish(2 * retention)
	})
}

// A record may be in flight when its turn comes, and come back. It cannot wait for a round that ends only after its deletion.
func TestLongRoundReturnsToRecordThatItLeftBehind(t *testing.T) {
	const retention = time.Minute
	withCarry(t, retention, func(t *testing.T, w *verifier) {
		w.topic.fetchSize = 1
		w.add("", 2*retention)
		w.start()
		for range 50 {
			w.after(retention / 100)
			w.add("", 2*retention)
		}
		first := true
		w.topic.mu.Lock()
		w.topic.appends.script = func() appendOutcome {
			defer func() { first = false }()
			if first {
				return appendOutcome{err: kafkaio.ErrCopyRefused}
			}
			return appendOutcome{lands: 700 * time.Millisecond}
		}
		w.topic.mu.Unlock()
		w.after(retention/2 + time.Second)
		w.topic.appendWith(appendOutcome{})
		w.crashAndRestart(0)
		w.finish(2 * retention)
	})
}

// Each pass reads the whole log, so it must bring a memory-full although records leave their places in the backlog meanwhile.
func TestBacklogDrainsWhileItsRecordsAreCarriedOrCancelled(t *testing.T) {
	slow(t)
	for name, c := range map[string]struct {
		retention time.Duration
		dueOrder  bool
		cancels   int // in a second
		// least is how many records are sent within these seconds of the resume. A pass for each gap would send far fewer.
		least, seconds int
	}{
		"carried, due order": {retention: 30 * time.Second, dueOrder: true, least: 14_000, seconds: 26},
		"carried, log order": {retention: 30 * time.Second, least: 14_000, seconds: 26},
		"cancelled":          {retention: time.Hour, dueOrder: true, cancels: 100, least: 7500, seconds: 6},
	} {
		t.Run(name, func(t *testing.T) {
			withHarness(t, func(t *testing.T, h *harness) {
				h.in2003()
				h.out.ordered = true
				h.carrying(c.retention)
				w := newVerifier(h)
				t.Cleanup(func() { w.after(time.Minute) }) // Let the fake's slow reads finish.
				w.limit = 3 << 20
				w.source.DueOrder = c.dueOrder
				w.topic.fetchSize = 4000
				w.topic.appendWith(appendOutcome{lands: 250 * time.Millisecond})
				w.topic.set(func(f *recallFaults) { f.wait = 400 * time.Millisecond })
				limits := w.limits()
				w.start()
				r := rand.New(rand.NewPCG(1, 2))
				var named []int64
				for second := range 60 + c.seconds {
					paused := second < 60
					limits.set("a", Limit{Paused: paused})
					for range 300 {
						headers := append(delayHeaders("a", time.Duration(r.IntN(60_000))*time.Millisecond), header("trace", strings.Repeat("x", 200)))
						if c.cancels > 0 {
							named = append(named, w.topic.logEnd())
							headers = append(headers, header("delay-name", fmt.Sprint(w.topic.logEnd())))
						}
						w.put(headers...)
					}
					for n := 0; n < c.cancels && !paused; n++ {
						i := r.IntN(len(named))
						w.cancel(fmt.Sprint(named[i]), named[i])
						named = slices.Delete(named, i, i+1)
					}
					w.after(time.Second)
				}
				require.Greater(t, len(w.out.all()), c.least)
				w.finish(2 * time.Minute)
				byDue := func(a, b sent) int { return cmp.Compare(a.due, b.due) }
				require.True(t, !c.dueOrder || slices.IsSortedFunc(w.out.all(), byDue))
			})
		})
	}
}
