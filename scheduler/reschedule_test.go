package scheduler

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/delay"
	"delay-scheduler/internal/offset"
)

// change is a release or reschedule, as its client sees it. Times are in epoch ms.
type change struct {
	offset, due, writtenAt int64 // of the copy
	acceptedAt, rejectedAt int64 // when a commit told the verdict
}

func (w *harness) appendOwn(out delay.Outgoing) int64 {
	return w.topic.putEdited(nowMilli(), func(r *delay.Record) { r.Key, r.Value, r.Headers = out.Key, out.Value, out.Headers })
}

func (w *harness) requestVerdicts() int64 { return w.appendOwn(delay.VerdictRequest("a-delay")) }

func (w *harness) committedSet() *offset.Set {
	at, metadata, _ := w.group.committed()
	set, _ := offset.Decode(metadata, w.group.topicID, at) // Without a usable commit, a client has no answer.
	return set
}

// ask appends a verdict request, and requires an answer sooner than the commit interval.
func (w *harness) ask() {
	w.t.Helper()
	request := w.requestVerdicts()
	w.after(10 * time.Millisecond)
	require.True(w.t, w.committedSet().Answers(request))
}

func (w *harness) recordAt(at int64) (rec delay.Record) {
	w.topic.change(func() {
		rec = w.topic.records[slices.IndexFunc(w.topic.records, func(r delay.Record) bool { return r.Offset == at })]
	})
	return rec
}

// writeChange appends a copy of rec that is due after wait.
func (l *verifier) writeChange(rec delay.Record, wait time.Duration) *change {
	c := &change{due: nowMilli() + wait.Milliseconds(), writtenAt: nowMilli(), acceptedAt: notEver, rejectedAt: notEver}
	c.offset = l.appendOwn(delay.RescheduledCopyOf(&rec, l.group.topicID, c.due))
	produced := l.records[firstOffset(rec.Value)]
	produced.changes = append(produced.changes, c)
	return c
}

// accepted reads a change's verdict from a commit, and remembers when it was first told.
func (c *change) accepted(set *offset.Set) bool {
	switch v, known := set.VerdictOn(c.offset); {
	case !known:
	case v == offset.CopyAccepted:
		c.acceptedAt = min(c.acceptedAt, nowMilli())
	default:
		c.rejectedAt = min(c.rejectedAt, nowMilli())
	}
	return c.acceptedAt != notEver
}

// reschedule changes the record at an offset as a client does, and reports whether the owner accepted that.
func (l *verifier) reschedule(at int64, wait time.Duration) bool {
	l.t.Helper()
	l.ask()
	c := l.writeChange(l.recordAt(at), wait)
	l.ask()
	return c.accepted(l.committedSet())
}

// withChanges runs a test in both delivery modes, on a source that does not carry.
func withChanges(t *testing.T, f func(t *testing.T, w *verifier)) {
	t.Helper()
	withCarry(t, 0, func(t *testing.T, w *verifier) {
		w.source.Carry = false
		f(t, w)
	})
}

func TestRescheduledRetryRecordReachesItsOriginalTopicOnce(t *testing.T) {
	withChanges(t, func(t *testing.T, w *verifier) {
		w.rules.Retry, w.policy, w.rules.MaxLateness = true, doubling{3, 24 * time.Hour}, time.Second
		w.put(header("original-topic", "a"), header("retry-attempt", "4"), header("retry-excused", "2"))
		w.start()
		w.after(time.Minute)
		require.True(t, w.reschedule(0, 0))
		w.after(time.Second)
		require.Equal(t, []int64{0}, w.firstOffsets("a"))
		require.Zero(t, w.count(w.s.metrics.unmatched.WithLabelValues("a-delay")))
		w.crashAndRestart(2 * time.Second)
		require.Equal(t, w.topic.logEnd(), w.status().Committed)
		require.True(t, w.records[0].changes[0].accepted(w.committedSet()))
		w.finish(time.Minute)
	})
}

func TestOverdueRecordCanBePostponed(t *testing.T) {
	for cause, block := range map[string]func(*verifier, *fakeLimiter){
		"paused":  func(_ *verifier, l *fakeLimiter) { l.set("a", Limit{Paused: true}) },
		"limited": func(_ *verifier, l *fakeLimiter) { l.set("a", Limit{Rate: 1e-12}) },
		"failing": func(w *verifier, _ *fakeLimiter) { w.out.refuse["a"] = true },
	} {
		t.Run(cause, func(t *testing.T) {
			withChanges(t, func(t *testing.T, w *verifier) {
				limits := w.limits()
				block(w, limits)
				w.rules.MaxLateness = 30 * time.Second
				w.add("", time.Minute) // It pins the watermark, so a restart meets the original again.
				original := w.add("", time.Second)
				w.start()
				w.after(5 * time.Second)
				require.True(t, w.reschedule(original, time.Minute))
				limits.set("a", Limit{})
				w.allWell()
				w.after(5 * time.Second)
				w.crashAndRestart(5 * time.Second)
				require.Empty(t, w.out.all())
				w.finish(time.Minute)
				require.Equal(t, []int64{0, original}, w.firstOffsets("a"))
			})
		})
	}
}

func TestRecordBeingProducedCannotBePostponed(t *testing.T) {
	withChanges(t, func(t *testing.T, w *verifier) {
		w.out.ack = time.Second
		w.group.transactOnce(txnOutcome{decided: time.Second})
		original := w.add("", 2*time.Second)
		w.start()
		w.after(time.Second)
		w.ask()
		w.after(time.Second + 2*transactionInterval)
		c := w.writeChange(w.recordAt(original), time.Minute)
		w.after(3 * time.Second)
		require.False(t, c.accepted(w.committedSet()))
		require.Equal(t, []int64{original}, w.offsets())
		w.finish(2 * time.Minute)
	})
}

func TestDueRecordCanBePostponedUntilItsTransactionStarts(t *testing.T) {
	withChanges(t, func(t *testing.T, w *verifier) {
		w.exactlyOnce = true
		original, other := w.add("", 2*time.Second), w.add("", 2*time.Second)
		w.start()
		w.after(time.Second)
		w.ask()
		w.after(time.Second)
		require.Equal(t, 2, w.out.ports[0].InFlight())
		c := w.writeChange(w.recordAt(original), time.Minute)
		w.ask()
		require.True(t, c.accepted(w.committedSet()))
		w.after(time.Second)
		require.Equal(t, []int64{other}, w.offsets())
		w.finish(time.Minute)
	})
}

// The next owner sends the original before it reads the copy. It must know that no earlier owner has accepted that copy.
func TestNewOwnerRejectsRescheduleOfSentRecord(t *testing.T) {
	withChanges(t, func(t *testing.T, w *verifier) {
		original := w.add("", 10*time.Second)
		w.start()
		w.after(2 * time.Second)
		w.ask()
		w.crashAndRestart(2 * time.Second)
		w.after(10 * time.Second)
		w.crash()
		c := w.writeChange(w.recordAt(original), time.Minute)
		w.start()
		w.ask()
		require.False(t, c.accepted(w.committedSet()))
		w.finish(2 * time.Minute)
	})
}

func TestCancelledOrAlreadyRescheduledOffsetCannotBeRescheduled(t *testing.T) {
	withChanges(t, func(t *testing.T, w *verifier) {
		before, after, twice := w.add("before", time.Minute), w.add("after", time.Minute), w.add("", time.Minute)
		w.start()
		w.after(2 * time.Second)
		w.cancel("before", before)
		require.False(t, w.reschedule(before, 0))
		require.True(t, w.reschedule(after, time.Second))
		w.cancel("after", after)
		require.True(t, w.reschedule(twice, 2*time.Minute))
		require.False(t, w.reschedule(twice, 0))
		w.after(2 * time.Second)
		w.crashAndRestart(0)
		w.finish(3 * time.Minute)
		require.Equal(t, []int64{twice}, w.firstOffsets("a"))
	})
}

func TestRescheduleIsRejectedIfRecordDidNotFitInIndex(t *testing.T) {
	slow(t)
	withChanges(t, func(t *testing.T, w *verifier) {
		w.overfill(time.Minute)
		unread := w.topic.logEnd() - 1
		request := w.requestVerdicts()
		w.after(2 * time.Second)
		require.True(t, w.committedSet().Answers(request))
		indexed, beyond := w.writeChange(w.recordAt(0), 2*time.Minute), w.writeChange(w.recordAt(unread), 2*time.Minute)
		request = w.requestVerdicts()
		w.after(3 * time.Second)
		require.True(t, w.committedSet().Answers(request))
		require.True(t, indexed.accepted(w.committedSet()))
		require.False(t, beyond.accepted(w.committedSet()))
		w.crashAndRestart(0)
		w.finish(3 * time.Minute)
	})
}

func TestPostponedRecordOutlivesRetention(t *testing.T) {
	withCarry(t, 20*time.Second, func(t *testing.T, w *verifier) {
		original := w.add("", 5*time.Second)
		w.start()
		w.after(4900 * time.Millisecond)
		require.True(t, w.reschedule(original, time.Minute))
		w.after(45 * time.Second)
		w.crashAndRestart(0)
		w.finish(time.Minute)
	})
}

// The truncation makes the owner read the log from its start, where the original looks pending because it is not due yet.
func TestTruncationDoesNotRepeatRescheduledRecord(t *testing.T) {
	withChanges(t, func(t *testing.T, w *verifier) {
		original := w.add("", time.Minute)
		w.start()
		w.after(2 * time.Second)
		require.True(t, w.reschedule(original, 0))
		w.after(2 * time.Second)
		w.crashAndRestart(2 * time.Second)
		end := w.topic.cancel("other")
		w.after(2 * time.Second)
		w.topic.truncate(end)
		w.finish(2 * time.Minute)
	})
}

// Kafka deletes the original while no scheduler runs, so only its due time could tell whether it was sent.
func TestPostponingSentRecordThatKafkaDeletedDoesNotResendIt(t *testing.T) {
	withChanges(t, func(t *testing.T, w *verifier) {
		pin, original := w.add("", time.Hour), w.add("", 3*time.Second)
		w.start()
		w.after(2 * time.Second)
		w.ask()
		w.after(4 * time.Second)
		w.crash()
		w.predictCommit()
		w.writeChange(w.recordAt(original), time.Minute)
		w.topic.cut(original + 1)
		delete(w.records, pin)
		w.start()
		w.after(2 * time.Minute)
		w.verify()
	})
}

// After a truncation, the owner must assume that the deleted records were pending.
func TestSentRecordCannotBeRescheduledAfterTruncation(t *testing.T) {
	withChanges(t, func(t *testing.T, w *verifier) {
		sent, other := w.add("", time.Second), w.add("", 3*time.Second)
		stale := w.recordAt(sent)
		w.start()
		w.after(5 * time.Second)
		w.ask()
		w.topic.cut(other)
		w.topic.truncate(w.land(w.copyOf(other)))
		w.after(2 * time.Second)
		c := w.writeChange(stale, time.Minute)
		w.ask()
		require.False(t, c.accepted(w.committedSet()))
		w.finish(2 * time.Minute)
	})
}

func TestCarrySavesPostponedRecordFromRetention(t *testing.T) {
	withCarry(t, time.Hour, func(t *testing.T, w *verifier) {
		original := w.add("", time.Minute)
		w.start()
		w.after(2 * time.Second)
		require.True(t, w.reschedule(original, 2*time.Minute))
		w.crash()
		w.topic.cut(w.topic.land([]delay.Record{w.copyOf(w.records[original].changes[0].offset)}) - 1)
		w.start()
		w.finish(3 * time.Minute)
	})
}

func TestPostponementSurvivesLostProgressTopicOrCommitMetadata(t *testing.T) {
	slow(t)
	for lost, lose := range map[string]func(*verifier){
		"records":  func(w *verifier) { w.loseProgress() },
		"metadata": func(w *verifier) { w.setMetadata(func(string) string { return "" }) },
	} {
		t.Run(lost, func(t *testing.T) {
			withChanges(t, func(t *testing.T, w *verifier) {
				w.metadataLimit = offset.MinProgressLimit
				original := w.add("", 10*time.Second)
				w.start()
				w.after(2 * time.Second)
				require.True(t, w.reschedule(original, time.Minute))
				for i := range 8000 {
					w.add("", time.Duration(i*i%11%2)*time.Minute)
				}
				w.after(15 * time.Second)
				w.stopCleanly()
				lose(w)
				w.forgot = nowMilli()
				w.start()
				w.finish(2 * time.Minute)
			})
		})
	}
}
