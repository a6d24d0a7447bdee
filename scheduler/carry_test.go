package scheduler

import (
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/delay"
	"delay-scheduler/internal/kafkaio"
)

// withCarry runs a test in both delivery modes, on a topic with the given retention. The scheduler is not started yet.
func withCarry(t *testing.T, retention time.Duration, f func(t *testing.T, w *verifier)) {
	t.Helper()
	for _, mode := range []string{"at-least-once", "exactly-once"} {
		t.Run(mode, func(t *testing.T) {
			withHarness(t, func(t *testing.T, w *harness) {
				w.in2003()
				w.exactlyOnce, w.out.ordered = mode == "exactly-once", true
				w.carrying(retention)
				f(t, newVerifier(w))
			})
		})
	}
}

// add appends a record for the target a, and returns its offset. name may be empty.
func (l *verifier) add(name string, wait time.Duration) int64 {
	headers := append(delayHeaders("a", wait), header("trace", "kept"))
	if name != "" {
		headers = append(headers, header("delay-name", name))
	}
	l.put(headers...)
	return l.topic.logEnd() - 1
}

// cancel appends a cancel for name. first is the offset at which the cancelled record was originally produced.
func (l *verifier) cancel(name string, first int64) {
	l.topic.cancel(name)
	l.records[first].byNameAt = nowMilli()
}

// finish lets time pass, and checks every guarantee.
func (l *verifier) finish(d time.Duration) {
	l.t.Helper()
	l.after(d)
	st := l.status()
	require.Zero(l.t, st.Pending, "%+v", st)
	require.Zero(l.t, st.Gone)
	l.verify()
}

func TestDelayOutlivesRetention(t *testing.T) {
	withCarry(t, 15*time.Second, func(t *testing.T, w *verifier) {
		w.topic.appends.createTime = w.exactlyOnce
		first := w.add("", 5*time.Minute)
		w.add("order", 4*time.Minute)
		w.start()
		for range 10 {
			w.after(13 * time.Second)
			w.crash()
			w.after(7 * time.Second)
			w.start()
		}
		require.NotContains(t, w.topic.positions(first), first)
		require.Empty(t, w.s.Troubles())
		w.finish(2 * time.Minute)
		for _, late := range w.lateness() {
			require.LessOrEqual(t, late, transactionInterval.Milliseconds())
		}
	})
}

func TestRecordIsCarriedAtHalfRetention(t *testing.T) {
	withCarry(t, 10*time.Minute, func(t *testing.T, w *verifier) {
		staying := w.add("", 20*time.Minute)
		w.add("", time.Second)
		w.start()
		w.after(20 * time.Second)
		leaving := w.add("", 5*time.Minute-time.Second)
		w.after(40 * time.Second)
		younger := w.add("", 20*time.Minute)
		w.after(4*time.Minute - time.Second)
		require.Zero(t, w.topic.appended().copies)
		w.after(30 * time.Second)
		require.Len(t, w.topic.positions(leaving), 1)
		require.Len(t, w.topic.positions(staying), 2)
		require.Equal(t, younger, w.status().Committed, "the original no longer pins the watermark")
		require.Equal(t, 2, w.status().Pending)
		require.EqualValues(t, 1, w.counted("delay_scheduler_carried_total"))
		w.finish(20 * time.Minute)
	})
}

func TestIdlePartitionStillCarriesRecords(t *testing.T) {
	withCarry(t, 30*time.Second, func(t *testing.T, w *verifier) {
		w.beside = newFakeTopic()
		w.start()
		w.s.Quiesce(t.Context())
		w.claimBeside(1) // Commits of b-delay renew the shared lease, so a-delay need not wake for that.
		first := w.add("", 24*time.Hour)
		for range 100 {
			w.beside.add("b", 0)
			w.after(time.Second)
			require.NotEmpty(t, w.topic.positions(first))
		}
	})
}

func TestRecordsForPausedOrFailingTargetAreCarried(t *testing.T) {
	withCarry(t, 20*time.Second, func(_ *testing.T, w *verifier) {
		limits := w.limits()
		limits.set("a", Limit{Paused: true})
		w.out.refuse["b"], w.out.refuse["dlq"] = true, true
		w.add("", time.Second)
		w.put(delayHeaders("b", time.Second)...)
		w.put(header("target-topic", "a"), header("delay-ms", "soon"))
		w.start()
		w.after(time.Minute)
		w.crashAndRestart(time.Minute)
		limits.set("a", Limit{})
		w.allWell()
		w.finish(time.Minute)
	})
}

func TestRetryRecordCopiedByCarryKeepsItsDueTime(t *testing.T) {
	withCarry(t, 15*time.Second, func(_ *testing.T, w *verifier) {
		w.rules.Retry, w.policy, w.attempts = true, jittered{}, 3
		for range 20 {
			w.put(header("original-topic", "a"), header("retry-count", "2"))
		}
		w.start()
		w.after(40 * time.Second)
		w.crashAndRestart(0)
		w.crashes = append(w.crashes, nowMilli())
		w.finish(2 * time.Minute)
	})
}

func TestCarryKeepsOrderAndLimitsBatchSize(t *testing.T) {
	slow(t)
	const n = 6000
	withCarry(t, time.Minute, func(t *testing.T, w *verifier) {
		w.limit = 2 * small // Most are in the far tier.
		for range n {
			w.add("", 70*time.Second)
		}
		w.topic.appendWith(appendOutcome{lands: 20 * time.Millisecond})
		w.start()
		w.finish(80 * time.Second)
		require.True(t, slices.IsSorted(w.firstOffsets("a")))
		require.Equal(t, 2*n, w.topic.appended().copies)
		require.Less(t, w.topic.appended().largest, 500, "a batch must be smaller than a fetch")
	})
}

func TestCarryAppendsNoMoreCopiesUntilPreviousOnesAreRead(t *testing.T) {
	withCarry(t, time.Minute, func(t *testing.T, w *verifier) {
		for range 1000 {
			w.add("", 80*time.Second)
		}
		w.start()
		w.topic.change(func() { w.topic.openAt = w.topic.end })
		w.after(40 * time.Second)
		require.Equal(t, 1, w.topic.appended().calls)
		w.topic.change(func() { w.topic.openAt = 0 })
		w.after(5 * time.Second)
		require.Equal(t, 1000, w.topic.appended().copies)
		w.finish(time.Minute)
	})
}

func TestCarriedRecordCanBeCancelled(t *testing.T) {
	withCarry(t, 20*time.Second, func(t *testing.T, w *verifier) {
		cancelled, replaced, afterRestart := w.add("x", time.Minute), w.add("y", time.Minute), w.add("z", time.Minute)
		byPosition := w.add("", time.Minute)
		w.start()
		w.after(25 * time.Second)
		w.cancel("x", cancelled)
		replacement := w.add("y", time.Minute)
		w.records[replaced].byNameAt, w.records[byPosition].byPosition = nowMilli(), 1
		w.control(slices.Max(w.topic.positions(byPosition)))
		w.after(2 * time.Second)
		w.crashAndRestart(time.Second)
		w.cancel("z", afterRestart)
		w.finish(2 * time.Minute)
		require.Equal(t, []int64{replacement}, w.firstOffsets("a"))
	})
}

func TestCarryWaitsForACommitWithRoomForCopies(t *testing.T) {
	withCarry(t, time.Minute, func(t *testing.T, w *verifier) {
		w.add("", 2*time.Minute)
		w.after(40 * time.Second)
		w.group.refuse(kafkaio.ErrUnavailable)
		w.start()
		w.after(3 * time.Second)
		require.Zero(t, w.topic.appended().calls)
		w.group.refuse(nil)
		w.after(5 * time.Second)
		require.Equal(t, 1, w.topic.appended().copies)
		require.Equal(t, 3, w.commitVersion())
		require.Empty(t, w.s.Troubles())
		w.finish(2 * time.Minute)
	})
}

func TestNoCarryWhenDisabledOrRetentionUnlimited(t *testing.T) {
	for _, carry := range []bool{false, true} {
		withHarness(t, func(t *testing.T, w *harness) {
			if w.source.Carry = carry; !carry {
				w.retention = time.Minute
			}
			w.topic.add("a", 5*time.Minute)
			w.start()
			w.after(4 * time.Minute)
			require.Zero(t, w.topic.appended().calls)
			require.True(t, carry || w.commitVersion() == 1)
		})
	}
}

func TestFailedCarryDegradesHealthUntilRetrySucceeds(t *testing.T) {
	withCarry(t, time.Minute, func(t *testing.T, w *verifier) {
		w.topic.appendWith(appendOutcome{err: errors.New("grant Write on the source topic")})
		w.add("", 2*time.Minute)
		w.start()
		w.after(45 * time.Second)
		require.Contains(t, w.degradedDetail(DegradedCarry), "grant Write")
		require.Positive(t, w.counted("delay_scheduler_carry_errors_total"))
		require.Less(t, w.topic.appended().calls, 100, "it backs off")
		w.topic.appendWith(appendOutcome{})
		w.after(12 * time.Second)
		require.Empty(t, w.s.Troubles())
		w.crashAndRestart(0)
		w.finish(2 * time.Minute)
	})
}

func TestRecordTooLargeToCarryDoesNotBlockCarryOfOthers(t *testing.T) {
	slow(t)
	withCarry(t, time.Minute, func(t *testing.T, w *verifier) {
		w.topic.appends.maxSize = 100
		large := w.topic.putLarge(200, delayHeaders("a", 100*time.Second)...)
		for range 1000 {
			w.add("", 100*time.Second)
		}
		w.start()
		for i := 0; i < 400 && w.topic.appended().calls == 0; i++ {
			w.after(100 * time.Millisecond)
		}
		w.after(500 * time.Millisecond)
		require.Equal(t, 1000, w.topic.appended().copies)
		w.after(25 * time.Second)
		require.Contains(t, w.degradedDetail(DegradedCarry), "max.message.bytes")
		require.Equal(t, 1001, w.status().Pending)
		w.after(time.Minute)
		require.Len(t, w.offsets(), 1001)
		require.Contains(t, w.offsets(), large, "its payload was in memory")
	})
}

func TestOriginalIsPendingAgainIfLogTruncationRemovesItsCopy(t *testing.T) {
	for _, when := range []string{"running", "down", "down and grown again"} {
		t.Run(when, func(t *testing.T) {
			withCarry(t, time.Minute, func(t *testing.T, w *verifier) {
				w.add("", 2*time.Minute)
				w.add("", time.Second) // This record is delivered, and lies between the other two.
				cancelled := w.add("x", 2*time.Minute)
				w.add("", 2*time.Minute)
				w.add("y", 2*time.Minute)
				w.cancel("x", cancelled)
				end := w.topic.logEnd()
				w.start()
				w.after(40 * time.Second)
				require.Equal(t, end, w.status().Committed)
				if when != "running" {
					w.crash()
				}
				w.topic.truncate(end + 1) // One copy is left.
				if when == "down and grown again" {
					for range 5 {
						w.add("", time.Second)
					}
				}
				if when != "running" {
					w.start()
				}
				w.after(10 * time.Second)
				w.crashAndRestart(0)
				w.finish(2 * time.Minute)
			})
		})
	}
}

func TestCopyAtTruncatedOffsetDoesNotInheritEarlierVerdict(t *testing.T) {
	withCarry(t, time.Hour, func(_ *testing.T, w *verifier) {
		delivered, pending := w.add("", time.Second), w.add("", time.Minute)
		stale, fresh := w.copyOf(delivered), w.copyOf(pending)
		w.start()
		w.after(3 * time.Second)
		end := w.topic.logEnd()
		w.topic.land([]delay.Record{stale, fresh})
		w.after(3 * time.Second)
		w.crash()
		w.topic.truncate(end)
		w.topic.land([]delay.Record{fresh, stale})
		w.start()
		w.finish(2 * time.Minute)
	})
}

// Commits without records succeed, as when the metadata has no room for the record.
func TestDueRecordIsCarriedWhileItsTransactionsKeepFailing(t *testing.T) {
	withTransactions(t, func(t *testing.T, h *harness) {
		h.carrying(time.Minute)
		w := newVerifier(h)
		w.group.transact(func(records int) (f txnOutcome) {
			if records > 0 {
				f.err = kafkaio.ErrUnavailable
			}
			return f
		})
		w.add("", time.Second)
		w.start()
		w.after(2 * time.Minute)
		require.Empty(t, w.offsets())
		w.group.transact(nil)
		w.crashAndRestart(0)
		w.finish(time.Minute)
	})
}
