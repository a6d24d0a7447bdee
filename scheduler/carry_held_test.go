package scheduler

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/delay"
	"delay-scheduler/internal/offset"
)

// startHeld starts a scheduler that holds n overdue records and a malformed one, at the offsets 0 to n.
func (l *verifier) startHeld(n int) {
	l.addNamed(n, time.Second)
	l.put(header("target-topic", "a"), header("delay-ms", "soon"))
	l.group.keptFor = time.Second
	l.after(2 * time.Second)
	l.start()
	l.after(2 * time.Second)
	require.EqualValues(l.t, n+1, l.held().Records)
}

func TestCopyingHeldRecordsDoesNotReleaseThem(t *testing.T) {
	for name, since := range map[string]func(h Held) int64{
		"send": func(Held) int64 { return 0 },
		"drop": func(h Held) int64 { return h.Due + 1 },
	} {
		t.Run(name, func(t *testing.T) {
			withCarry(t, 20*time.Second, func(t *testing.T, w *verifier) {
				w.startHeld(100)
				began := *w.held()
				w.cancel("0", 0)
				var free []int64
				for range 4 {
					// This record is as overdue as the held ones, but must be sent, because it is written after the hold began.
					free = append(free, w.topic.putAt(began.Due-1000, delayHeaders("b", 0)...))
					w.topic.change(func() { w.topic.records[len(w.topic.records)-1].AppendTime = false })
					w.after(17 * time.Second)
					w.crashAndRestart(2 * time.Second)
				}
				w.cancel("1", 1)
				w.after(2 * time.Second)
				require.Greater(t, w.topic.logStart(), began.Below)
				require.Equal(t, &Held{Records: 99, From: began.From, Below: began.Below, Due: began.Due}, w.held())
				require.Equal(t, free, w.offsets())

				require.True(t, w.decide(since(began)))
				w.after(2 * time.Second)
				w.crashAndRestart(time.Minute)
				require.Empty(t, w.s.Troubles())
				require.Equal(t, w.topic.logEnd(), w.status().Committed)
				require.Equal(t, free, w.sentTo("b"))
				if name == "drop" {
					require.Equal(t, free, w.offsets())
					return
				}
				require.Len(t, w.sentTo("a"), 98)
				require.IsIncreasing(t, w.firstOffsets("a"))
				require.Len(t, w.sentTo("dlq"), 1)
			})
		})
	}
}

func TestCopiesReleasedFromHoldAreSentOnce(t *testing.T) {
	withCarry(t, 20*time.Second, func(_ *testing.T, w *verifier) {
		w.startHeld(100)
		w.after(30 * time.Second)
		w.limits().set("a", Limit{Rate: 2})
		w.crashAndRestart(time.Second)
		require.True(w.t, w.decide(0))
		for range 4 {
			w.after(7 * time.Second)
			<-w.stopping(time.Second)
			w.crashAndRestart(0)
		}
		w.finish(time.Minute)
	})
}

func TestCopyAppendedAfterHeldOriginalWasSentIsIgnored(t *testing.T) {
	withCarry(t, time.Minute, func(t *testing.T, w *verifier) {
		w.topic.appendWith(appendOutcome{lands: 5 * time.Second})
		w.startHeld(3)
		w.after(27 * time.Second)
		require.Equal(t, 1, w.topic.appended().calls)
		require.True(t, w.decide(0))
		w.finish(10 * time.Second)
		require.Empty(t, w.s.Troubles())
	})
}

func TestLogTruncationAfterOffsetsAcceptHoldsNoRecordAgain(t *testing.T) {
	withCarry(t, time.Minute, func(t *testing.T, w *verifier) {
		w.startHeld(3)
		w.after(30 * time.Second)
		require.True(t, w.decide(0))
		w.add("", 2*time.Minute)
		end := w.topic.logEnd()
		w.after(35 * time.Second)
		w.topic.truncate(end)
		w.after(5 * time.Second)
		require.Nil(t, w.held())
		w.crashAndRestart(0)
		w.finish(2 * time.Minute)
	})
}

func TestCarriedHeldRecordsStayHeldAfterGroupOffsetIsLost(t *testing.T) {
	withCarry(t, 20*time.Second, func(t *testing.T, w *verifier) {
		w.startHeld(3)
		w.after(30 * time.Second)
		w.crash()
		w.group.offset, w.group.metadata, w.group.keptFor = -1, "", 0
		w.start()
		w.after(time.Minute)
		require.Empty(t, w.offsets())
		require.True(t, w.decide(0))
		w.finish(5 * time.Second)
	})
}

func TestRecordCarriedOnAnotherClusterWaitsForOffsetsAccept(t *testing.T) {
	withCarry(t, 20*time.Second, func(t *testing.T, w *verifier) {
		w.start()
		w.land(copied(&delay.Record{
			Topic: "a-delay", Offset: 700, Timestamp: nowMilli(), Value: []byte("foreign"), Headers: delayHeaders("a", 30*time.Second),
		}, offset.TopicID{9}))
		w.after(45 * time.Second)
		w.crashAndRestart(45 * time.Second)
		require.Empty(t, w.offsets())
		require.True(t, w.decide(0))
		w.after(5 * time.Second)
		require.Len(t, w.sentTo("a"), 1)
	})
}

// changeRules leaves a predicted commit and changes the source's rules, so that the partition cannot tell that offset 1 was delivered. The record at
// offset 0 is pending under any rules.
func (l *verifier) changeRules() {
	l.exactlyOnce, l.out.ordered = true, true
	l.ladder(time.Second)
	l.add("", 3*time.Minute)
	l.put(header("target-topic", "a"))
	l.start()
	l.after(3 * time.Second)
	l.crash()
	l.predictCommit()
	l.ladder(2 * time.Second)
}

func TestNewRecordsOutliveRetentionAfterDelaySettingsChange(t *testing.T) {
	withHarness(t, func(t *testing.T, h *harness) {
		h.in2003()
		h.carrying(20 * time.Second)
		w := newVerifier(h)
		w.changeRules()
		w.start()
		w.addNamed(100, 3*time.Minute)
		raced := w.add("x", 3*time.Minute)
		late := w.copyOf(raced)
		w.cancel("x", raced)
		w.after(12 * time.Second)
		w.land(late)
		require.Len(t, w.topic.positions(1), 1, "a record that may be delivered has no copy")
		w.after(10 * time.Second)
		require.True(t, w.degraded(degradedRulesChanged))
		require.Greater(t, w.topic.logStart(), raced+1)

		w.ladder(time.Second)
		w.crashAndRestart(0)
		w.finish(4 * time.Minute)
	})
}

// The original was delivered before the source's rules changed, so its copy must not be delivered.
func TestCarriedCopyOfPossiblySentRecordIsNotSent(t *testing.T) {
	withHarness(t, func(t *testing.T, h *harness) {
		h.in2003()
		h.carrying(time.Minute)
		w := newVerifier(h)
		w.changeRules()
		w.topic.land([]delay.Record{w.copyOf(1)})
		w.start()
		w.after(35 * time.Second)
		require.True(t, w.degraded(degradedRulesChanged))
		require.Len(t, w.topic.positions(0), 2, "other records are still carried")
		w.ladder(time.Second)
		w.crashAndRestart(0)
		w.finish(4 * time.Minute)
	})
}

func TestTruncationDuringHold(t *testing.T) {
	// holdOne delivers one record, and holds the next after an expired commit.
	holdOne := func(w *verifier) {
		w.add("", 0)
		w.add("", 5*time.Second)
		w.start()
		w.after(3 * time.Second)
		traces := w.latestCheckpoint()
		w.crash()
		w.expireCommit(traces)
		w.after(3 * time.Second)
		w.start()
		w.after(2 * time.Second)
	}
	t.Run("holds no delivered record", func(t *testing.T) {
		withCheckpoints(t, func(t *testing.T, w *verifier) {
			w.add("", time.Minute)
			holdOne(w)
			end := w.topic.logEnd()
			w.topic.cancel("unused")
			w.after(2 * time.Second)
			w.topic.truncate(end)
			w.after(5 * time.Second)
			w.crashAndRestart(2 * time.Second)
			w.sendHeld(1)
			w.finish(time.Minute)
		})
	})
	for name, between := range map[string]func(*verifier){
		"holds a record whose replacement is truncated": func(*verifier) {},
		"does so after a restart":                       func(w *verifier) { w.crashAndRestart(2 * time.Second) },
	} {
		t.Run(name, func(t *testing.T) {
			withCheckpoints(t, func(t *testing.T, w *verifier) {
				w.startHeld(3)
				end := w.add("1", time.Minute)
				w.after(2 * time.Second)
				between(w)
				w.topic.truncate(end)
				w.after(5 * time.Second)
				w.sendHeld(4)
				w.after(time.Second)
				require.Equal(t, []int64{0, 1, 2}, w.firstOffsets("a"))
			})
		})
	}
	t.Run("holds the originals of truncated copies", func(t *testing.T) {
		withCarry(t, time.Minute, func(t *testing.T, w *verifier) {
			w.startHeld(3)
			end := w.topic.logEnd()
			w.after(30 * time.Second)
			require.Greater(t, w.topic.logEnd(), end)
			w.topic.truncate(end)
			w.after(5 * time.Second)
			w.sendHeld(4)
			w.after(10 * time.Second)
			w.verify()
		})
	})
}
