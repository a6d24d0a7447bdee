package scheduler

import (
	"fmt"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/delay"
	"delay-scheduler/internal/offset"
)

// withExactCarry is like withCarry, but only with the progress topic.
func withExactCarry(t *testing.T, f func(t *testing.T, w *verifier)) {
	t.Helper()
	for _, exactlyOnce := range []bool{false, true} {
		t.Run(fmt.Sprint("exactly-once ", exactlyOnce), func(t *testing.T) {
			withHarness(t, func(t *testing.T, w *harness) {
				w.in2003()
				w.exactlyOnce, w.out.ordered = exactlyOnce, true
				w.carrying(time.Hour)
				f(t, newVerifier(w))
			})
		})
	}
}

// startWithHeldCopies starts a scheduler on a log that has only copies of held records, named "0", "1" and so on. It returns the
// first offset. A hold after a loss of progress covers records that are not due, so such copies may have any delay.
func (l *verifier) startWithHeldCopies(delays ...time.Duration) int64 {
	var copies []delay.Record
	for i, wait := range delays {
		copies = append(copies, l.heldCopy(strconv.Itoa(i), wait))
	}
	return l.startWith(copies)
}

// heldCopy appends a record, and returns the copy that carry would make of it during a hold.
func (l *verifier) heldCopy(name string, wait time.Duration) delay.Record {
	return l.heldCopyOf(l.add(name, wait))
}

func (l *verifier) heldCopyOf(at int64) delay.Record {
	original := l.recordAt(at)
	held := delay.HeldCopyOf(&original, l.group.topicID)
	return delay.Record{Topic: held.Topic, Key: held.Key, Value: held.Value, Headers: held.Headers, Timestamp: nowMilli()}
}

// startWith starts a scheduler on a log that has only these copies, and returns the first offset.
func (l *verifier) startWith(copies []delay.Record) int64 {
	first := l.topic.logEnd()
	l.topic.land(copies)
	l.topic.cut(first)
	l.start()
	l.after(2 * time.Second)
	return first
}

func TestTruncationAfterDecisionHoldsNoDeliveredCopy(t *testing.T) {
	for name, then := range map[string]func(w *verifier){
		"running": func(*verifier) {},
		"restart": func(w *verifier) { w.crashAndRestart(5 * time.Second) },
	} {
		t.Run(name, func(t *testing.T) {
			withExactCarry(t, func(t *testing.T, w *verifier) {
				first := w.startWithHeldCopies(0, time.Minute, 0)
				require.True(t, w.decide(0))
				w.after(2 * time.Second)
				w.topic.truncate(w.land(w.copyOf(first + 1)))
				w.after(5 * time.Second)
				then(w)

				require.EqualValues(t, 1, w.held().Records)
				require.True(t, w.decide(0))
				w.after(2 * time.Minute)
				w.verify()
			})
		})
	}
}

// The overdue copy is listed as complete, as a delivered one is.
func TestTruncationHoldsOverdueCopyWhoseReplacementItRemoves(t *testing.T) {
	withExactCarry(t, func(t *testing.T, w *verifier) {
		first := w.startWithHeldCopies(3*time.Minute, 20*time.Second)
		require.True(t, w.decide(0))
		w.after(2 * time.Second)
		end := w.topic.logEnd()
		w.land(w.copyOf(first), w.copyOf(first+1))
		w.truncateOnceOverdue(end, "a")

		require.EqualValues(t, 2, w.held().Records)
		require.True(t, w.decide(0))
		w.after(3 * time.Minute)
		require.Len(t, w.sentTo("a"), 2)
	})
}

func TestTruncationHoldsOverdueMirroredCopyWhoseReplacementItRemoves(t *testing.T) {
	withExactCarry(t, func(t *testing.T, w *verifier) {
		w.start()
		at := w.land(mirroredCopy(20 * time.Second))
		require.True(t, w.decide(0))
		w.after(2 * time.Second)
		w.truncateOnceOverdue(w.land(w.copyOf(at)), "b")

		require.True(t, w.decide(0))
		w.after(time.Minute)
		require.Len(t, w.sentTo("b"), 1)
	})
}

func TestOwnerThatStartsAfterTruncationHoldsCopyWhoseCancelItRemoved(t *testing.T) {
	withExactCarry(t, func(t *testing.T, w *verifier) {
		w.start()
		original := w.recordAt(w.add("n", 5*time.Minute))
		w.topic.cancel("n")
		at := w.land(copied(&original, offset.TopicID{9}))
		end := w.land(w.heldCopyOf(at))
		w.topic.cancel("n")
		w.topic.add("c", 0)
		w.after(5 * time.Second)
		require.Nil(t, w.held())

		w.crash()
		w.topic.truncate(end)
		w.start()
		w.after(5 * time.Second)
		require.NotNil(t, w.held())
	})
}

// truncateOnceOverdue lets a target fail for 30 s, and then truncates the log.
func (l *verifier) truncateOnceOverdue(end int64, target string) {
	l.out.set(func() { l.out.refuse[target] = true })
	l.after(30 * time.Second)
	l.topic.truncate(end)
	l.after(5 * time.Second)
	l.out.set(func() { l.out.refuse[target] = false })
	require.NotNil(l.t, l.held())
}

func mirroredCopy(wait time.Duration) delay.Record {
	original := delay.Record{Topic: "a-delay", Offset: 700, Timestamp: nowMilli(), Value: []byte("foreign"), Headers: delayHeaders("b", wait)}
	return copied(&original, offset.TopicID{9})
}

// A completed copy proves no decision: this one was only cancelled.
func TestTruncatedCancelDoesNotReleaseHeldCopy(t *testing.T) {
	withExactCarry(t, func(t *testing.T, w *verifier) {
		w.startWithHeldCopies(time.Minute)
		end := w.topic.cancel("0")
		w.after(2 * time.Second)
		require.Nil(t, w.held())

		w.topic.truncate(end)
		w.after(2 * time.Minute)
		require.Empty(t, w.offsets())
		require.EqualValues(t, 1, w.held().Records)
	})
}

func TestTruncationAfterDecisionHoldsNoDeliveredMirroredCopy(t *testing.T) {
	withExactCarry(t, func(t *testing.T, w *verifier) {
		w.start()
		w.land(mirroredCopy(0))
		require.True(t, w.decide(0))
		w.after(2 * time.Second)
		other := w.add("", 10*time.Minute)
		w.after(2 * time.Second)
		require.Len(t, w.sentTo("b"), 1)

		w.topic.truncate(w.land(w.copyOf(other)))
		w.after(5 * time.Second)
		require.Nil(t, w.held())
		require.Len(t, w.sentTo("b"), 1)
	})
}

// A predicted commit cannot keep a copy complete under a hold, so the operator must see every copy that a decision would send.
func TestHoldAfterTruncationCountsEveryRecordThatItsDecisionSends(t *testing.T) {
	withCarry(t, time.Hour, func(t *testing.T, w *verifier) {
		pending := w.copyOf(w.topic.add("b", 30*time.Minute))
		first := w.startWith([]delay.Record{pending, w.heldCopy("", 0), w.heldCopy("", time.Minute)})
		require.True(t, w.decide(0))
		w.after(2 * time.Second)
		end := w.topic.logEnd()
		w.land(w.copyOf(first), w.copyOf(first+2))
		w.topic.truncate(end)
		w.after(5 * time.Second)
		require.NotNil(t, w.held())
		sent, held := len(w.sentTo("a")), w.held().Records

		require.True(t, w.decide(0))
		w.after(2 * time.Minute)
		require.EqualValues(t, held, len(w.sentTo("a"))-sent)
	})
}

func TestCopiesThatSurviveTruncationNeedNoHold(t *testing.T) {
	withCarry(t, time.Hour, func(t *testing.T, w *verifier) {
		pending := w.copyOf(w.topic.add("b", 30*time.Minute))
		first := w.startWith([]delay.Record{pending, w.heldCopy("", 0), w.heldCopy("", time.Minute)})
		require.True(t, w.decide(0))
		w.after(2 * time.Second)
		w.land(w.copyOf(first), w.copyOf(first+2))
		other := w.topic.add("c", 30*time.Minute)
		w.topic.change(func() { w.topic.fetchSize, w.topic.fetchTime = 1, 50*time.Millisecond })
		w.topic.truncate(w.land(w.copyOf(other)))
		w.after(2 * time.Minute)

		require.Nil(t, w.held())
		require.Len(t, w.sentTo("a"), 2)
	})
}
