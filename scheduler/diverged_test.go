package scheduler

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/delay"
)

// runWithout runs a scheduler for a while with some targets paused, and returns its last commit.
func (w *harness) runWithout(limits *fakeLimiter, paused ...string) storedCommit {
	for _, target := range paused {
		limits.set(target, Limit{Paused: true})
	}
	w.start()
	w.after(5 * time.Second)
	w.stopCleanly()
	for _, target := range paused {
		limits.set(target, Limit{})
	}
	return w.group.save()
}

// withThreeRecords begins with a record that is not due and a due one for each of the targets a and b.
func withThreeRecords(t *testing.T, f func(t *testing.T, w *harness, limits *fakeLimiter)) {
	t.Helper()
	withHarness(t, func(t *testing.T, w *harness) {
		w.topic.add("c", time.Hour)
		w.topic.add("a", 0)
		w.topic.add("b", 0)
		f(t, w, w.limits())
	})
}

func TestRecordThatOnlyADivergedGroupSentIsHeld(t *testing.T) {
	for _, targets := range [][2]string{{"a", "b"}, {"b", "a"}} {
		t.Run("we sent to "+targets[0], func(t *testing.T) {
			withThreeRecords(t, func(t *testing.T, w *harness, limits *fakeLimiter) {
				common := w.runWithout(limits, "a", "b")
				theirs := w.runWithout(limits, targets[0])
				w.group.replace(common, nil)
				ours := w.runWithout(limits, targets[1])

				w.group.replace(ours, theirs.ofOtherGroup())
				w.start()
				w.after(5 * time.Second)

				require.ElementsMatch(t, []int64{1, 2}, w.offsets())
				require.Contains(t, w.trouble(DegradedHeld), `"other" has continued`)
				require.EqualValues(t, 1, w.held().Records)

				require.True(t, w.decide(time.Now().UnixMilli()))
				w.after(5 * time.Second)
				w.crashAndRestart(2 * time.Hour)
				require.Nil(t, w.held())
				w.once(3)
			})
		})
	}
}

func TestRecordThatADivergedGroupSentByOtherRulesIsHeld(t *testing.T) {
	for name, afterwards := range map[string]func(w *harness){
		"one run":   func(*harness) {},
		"restarted": func(w *harness) { w.runWithout(w.limits(), "b") },
	} {
		t.Run(name, func(t *testing.T) {
			withThreeRecords(t, func(t *testing.T, w *harness, limits *fakeLimiter) {
				common := w.runWithout(limits, "a", "b")
				undo := w.editRules(func(r *delay.Rules) { r.MaxHops++ })
				w.runWithout(limits, "b")
				afterwards(w)
				theirs := w.group.save()
				undo()
				w.group.replace(common, nil)
				ours := w.runWithout(w.limits(), "a")

				w.group.replace(ours, theirs.ofOtherGroup())
				w.start()
				w.after(5 * time.Second)

				require.Equal(t, []int64{1, 2}, w.offsets())
				require.EqualValues(t, 1, w.held().Records)
			})
		})
	}
}

func TestGroupThatContinuedFromALeftoverOneHoldsNothing(t *testing.T) {
	histories := map[string]func(w *harness, limits *fakeLimiter){
		"renamed":   func(*harness, *fakeLimiter) {},
		"continued": func(w *harness, limits *fakeLimiter) { w.topic.add("b", 0); w.runWithout(limits, "a") },
		"rolled back and upgraded": func(w *harness, limits *fakeLimiter) {
			w.topic.add("b", 0)
			w.runWithout(limits, "a")
			w.predictCommit()
			w.runWithout(limits, "a")
		},
	}
	for name, history := range histories {
		for suffix, truncated := range map[string]bool{"": false, ", then truncated": true} {
			t.Run(name+suffix, func(t *testing.T) {
				withThreeRecords(t, func(t *testing.T, w *harness, limits *fakeLimiter) {
					leftover := w.runWithout(limits, "a")
					w.group.replace(leftover, leftover.ofOtherGroup())
					history(w, limits)
					waiting := []int64{1}
					if truncated { // A pending record takes the offset that the leftover group lists as complete.
						w.topic.truncate(2)
						waiting = append(waiting, w.topic.add("a", 0))
						w.topic.add("b", 0)
						w.topic.add("b", 0)
						w.runWithout(limits, "a")
					}

					w.start()
					w.after(5 * time.Second)

					require.Nil(t, w.held())
					require.Equal(t, waiting, w.sentTo("a"))
				})
			})
		}
	}
}

func TestGroupThatOnlyDeadLetteredByOtherRulesHoldsNothing(t *testing.T) {
	withHarness(t, func(t *testing.T, w *harness) {
		limits := w.limits()
		w.topic.add("b", time.Hour)
		far := w.topic.add("c", time.Hour)
		timer := w.topic.add("a", time.Minute)
		done := w.topic.add("a", 8*time.Second)
		undo := w.editRules(func(r *delay.Rules) { r.Allow = []string{"a", "b"} })
		theirs := w.runWithout(limits)
		undo()
		require.Equal(t, []int64{far}, w.sentTo("dlq"))
		w.group.replace(noCommit, nil)
		ours := w.runWithout(limits)
		w.after(2 * time.Minute)

		w.group.replace(ours, theirs.ofOtherGroup())
		w.start()
		w.after(5 * time.Second)

		require.Nil(t, w.held())
		require.Equal(t, []int64{done, timer}, w.sentTo("a"))
	})
}

// A dead letter of the other group widens the hold over an earlier record, which that group has sent after its last commit.
func TestCopyDoesNotEscapeHoldThatARecordWidens(t *testing.T) {
	for name, fetchSize := range map[string]int{"one fetch": 500, "a fetch for each record": 1} {
		t.Run(name, func(t *testing.T) {
			withHarness(t, func(t *testing.T, w *harness) {
				w.topic.fetchSize = fetchSize
				w.topic.add("c", time.Hour)
				w.topic.add("b", 0)
				original := w.topic.add("a", time.Minute)
				ours := w.runWithout(w.limits())
				w.topic.put(header("target-topic", "a"), header("delay-ms", "soon"))
				theirs := w.runWithout(w.limits())
				w.start()
				w.after(time.Minute)
				w.crash()
				w.land(w.copyOf(original))

				w.group.replace(ours, theirs.ofOtherGroup())
				w.start()
				w.after(5 * time.Second)

				require.Equal(t, []int64{original}, w.sentTo("a"))
				require.EqualValues(t, 2, w.held().Records)
				require.True(t, w.decide(time.Now().UnixMilli()))
				w.after(5 * time.Second)
				w.crashAndRestart(2 * time.Hour)
				w.once(4)
			})
		})
	}
}

func TestRecordBeyondAFullIndexWidensHoldOverEarlierOneAndItsCopy(t *testing.T) {
	slow(t)
	withHarness(t, func(t *testing.T, w *harness) {
		w.topic.add("b", 0)
		original := w.topic.add("a", time.Minute)
		for range 20_000 {
			w.topic.add("c", time.Hour)
		}
		ours := w.runWithout(w.limits())
		w.topic.put(header("target-topic", "a"), header("delay-ms", "soon"))
		theirs := w.runWithout(w.limits())
		w.start()
		w.after(time.Minute)
		w.crash()
		w.land(w.copyOf(original))
		w.group.replace(ours, theirs.ofOtherGroup())
		w.limit = small / 8
		w.start()
		w.after(5 * time.Second)
		require.Positive(t, w.count(w.s.metrics.stalls))
		w.after(2 * time.Hour)

		require.Equal(t, []int64{original}, w.sentTo("a"))
		require.Len(t, w.sentTo("dlq"), 1)
		require.EqualValues(t, 2, w.held().Records)
	})
}
