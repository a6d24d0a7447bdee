package scheduler

import (
	"math/rand/v2"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/delay"
)

// wrongRules are ways to refuse a record for the target "a" with a delay above a second.
var wrongRules = map[string]func(*delay.Rules){
	"allow":         func(r *delay.Rules) { r.Allow = []string{"b"} },
	"deny":          func(r *delay.Rules) { r.Deny = []string{"a"} },
	"max_delay":     func(r *delay.Rules) { r.MaxDelay = time.Second },
	"allow_sources": func(r *delay.Rules) { r.IsSource = func(topic string) bool { return topic == "a" } },
	"max_hops": func(r *delay.Rules) {
		r.IsSource = func(topic string) bool { return topic == "a" }
		r.AllowSources = true
		r.MaxHops = 0
	},
}

// refusalsBit is set in the fingerprint of edited rules.
const refusalsBit = 1 << 40

// editRules changes the rules of the next process.
func (w *harness) editRules(edit func(*delay.Rules)) (undo func()) {
	right := w.rules
	w.rules = new(*right)
	edit(w.rules)
	w.source.Fingerprint ^= refusalsBit
	return func() {
		w.rules = right
		w.source.Fingerprint ^= refusalsBit
	}
}

// deploy lets the process commit, and replaces it by one with other rules.
func (w *harness) deploy(edit func(*delay.Rules)) (rollBack func()) {
	restart := func(change func()) {
		w.after(5 * time.Second)
		w.stopCleanly()
		change()
		w.start()
		w.after(5 * time.Second)
	}
	var undo func()
	restart(func() { undo = w.editRules(edit) })
	return func() { restart(undo) }
}

func TestPendingRecordsOutlastWrongRules(t *testing.T) {
	for name, edit := range wrongRules {
		t.Run(name, func(t *testing.T) {
			withBothModes(t, func(t *testing.T, w *harness) {
				due := nowMilli() + time.Minute.Milliseconds()
				kept := w.topic.addNamed("kept", "a", time.Minute)
				w.topic.addNamed("during", "a", time.Minute)
				w.topic.addNamed("after", "a", time.Minute)
				w.start()

				rollBack := w.deploy(edit)
				require.Empty(t, w.offsets())
				require.Equal(t, 3, w.status().Refused)
				w.topic.cancel("during")
				fresh := w.topic.add("a", time.Minute)
				w.after(5 * time.Second)
				require.Equal(t, []int64{fresh}, w.sentTo("dlq"))
				require.Equal(t, 2, w.status().Refused)
				w.crashAndRestart(5 * time.Second)
				rollBack()
				require.Zero(t, w.status().Refused)
				w.topic.cancel("after")
				w.after(time.Minute)

				require.Equal(t, []int64{kept}, w.sentTo("a"))
				require.InDelta(t, due, w.out.all()[1].at.UnixMilli(), 100)
				w.once(2)
			})
		})
	}
}

func TestRecordThatIsStillRefusedIsDeadLetteredWhenDue(t *testing.T) {
	withBothModes(t, func(t *testing.T, w *harness) {
		const n = 3000
		w.limit = small / 2
		for range n {
			w.topic.add("a", 5*time.Minute)
		}
		w.start()
		w.deploy(wrongRules["deny"])
		w.after(4 * time.Minute)
		require.Zero(t, len(w.offsets()))

		w.after(2 * time.Minute)

		require.Len(t, w.sentTo("dlq"), n)
		w.once(n)
		for _, s := range w.out.all() {
			require.Equal(t, `TARGET_REFUSED: when due: target-topic "a" is refused by targets.deny a`, s.message.Refusal().Error())
		}
		require.Positive(t, w.count(w.s.metrics.refetched))
		require.Zero(t, w.count(w.s.metrics.truncated))
		require.Zero(t, w.status().Refused)
		w.out.set(func() { require.Empty(t, w.out.expected, "a refused target was looked up") })
	})
}

func TestRefusedPendingRecordIsCarried(t *testing.T) {
	withBothModes(t, func(t *testing.T, w *harness) {
		w.carrying(time.Minute)
		kept := w.topic.add("a", 5*time.Minute)
		w.topic.addNamed("cancelled", "a", 5*time.Minute)
		w.start()
		rollBack := w.deploy(wrongRules["max_delay"])
		w.after(3 * time.Minute)
		require.Empty(t, w.offsets())
		require.Equal(t, 2, w.status().Refused)
		require.NotContains(t, w.topic.positions(kept), kept)
		w.topic.cancel("cancelled")
		rollBack()
		w.after(3 * time.Minute)
		require.Equal(t, []int64{kept}, w.firstOffsets("a"))
		w.once(1)
	})
}

func TestRefusedPendingRecordSurvivesTruncationOfItsCopy(t *testing.T) {
	withBothModes(t, func(t *testing.T, w *harness) {
		w.carrying(2 * time.Minute)
		timer := w.topic.add("a", 3*time.Minute)
		w.start()
		rollBack := w.deploy(wrongRules["deny"])
		w.after(55 * time.Second)
		w.topic.truncate(w.topic.positions(timer)[1])
		rollBack()
		w.after(3 * time.Minute)
		require.Equal(t, []int64{timer}, w.firstOffsets("a"))
		w.once(1)
	})
}

func TestRefusedPendingRecordSurvivesTruncationAndCrash(t *testing.T) {
	for name, crash := range map[string]func(w *harness, truncate func()){
		"before the truncation": func(w *harness, truncate func()) {
			w.crash()
			truncate()
			w.start()
		},
		"while the log is read again": func(w *harness, truncate func()) {
			truncate()
			w.after(3 * time.Second)
			w.crashAndRestart(3 * time.Second)
			w.crashAndRestart(0)
		},
	} {
		t.Run(name, func(t *testing.T) {
			withBothModes(t, func(t *testing.T, w *harness) {
				const delivered = 20
				w.carrying(2 * time.Minute)
				for range delivered {
					w.topic.add("b", 0)
				}
				timer := w.topic.add("a", 3*time.Minute)
				w.start()
				rollBack := w.deploy(wrongRules["deny"])
				w.after(55 * time.Second)
				w.topic.change(func() {
					w.topic.fetchSize = 1
					w.topic.fetchTime = time.Second
				})
				crash(w, func() { w.topic.truncate(w.topic.positions(timer)[1]) })
				w.after(25 * time.Second)
				rollBack()
				w.after(3 * time.Minute)
				require.Equal(t, []int64{timer}, w.firstOffsets("a"))
				w.once(delivered + 1)
			})
		})
	}
}

func TestRefusalIsDeferredWithinNinetyDaysOrMaxDelay(t *testing.T) {
	const day = 24 * time.Hour
	for rule, deadLetters := range map[string][]int64{"max_delay": {1}, "deny": nil} {
		withHarness(t, func(t *testing.T, w *harness) {
			w.rules.MaxDelay = 365 * day
			w.topic.add("a", 90*day)
			w.topic.add("a", 90*day+time.Millisecond)
			w.start()
			w.deploy(wrongRules[rule])
			require.Equal(t, deadLetters, w.sentTo("dlq"), rule)
		})
	}
}

// The record that expires before it is due makes the first owner read the partition again.
func TestReadingAgainDefersNoNewRefusal(t *testing.T) {
	withBothModes(t, func(t *testing.T, w *harness) {
		w.rules.Deny = []string{"b"}
		w.out.refuse["dlq"] = true
		w.topic.add("b", time.Hour)
		w.topic.addExpiring(time.Hour, time.Minute)
		w.start()
		w.after(10 * time.Second)
		w.allWell()
		w.after(20 * time.Second)
		require.Len(t, w.sentTo("dlq"), 2)
	})
}

func TestDecisionOnHoldDropsNoTimerThatWrongRulesRefuse(t *testing.T) {
	withBothModes(t, func(t *testing.T, w *harness) {
		w.group.keptFor = time.Second
		timer := w.topic.addOld("a", time.Hour, time.Hour+time.Minute)
		w.topic.addOld("a", time.Hour, time.Minute)
		w.start()
		rollBack := w.deploy(wrongRules["deny"])
		require.EqualValues(t, 1, w.held().Records)
		require.True(t, w.decide(nowMilli()))
		rollBack()
		w.after(time.Minute)
		require.Equal(t, []int64{timer}, w.sentTo("a"))
		w.once(1)
	})
}

func TestHeldDeadLetterStaysHeldUnderUnchangedRules(t *testing.T) {
	withBothModes(t, func(t *testing.T, w *harness) {
		w.group.keptFor = time.Second
		w.editRules(wrongRules["deny"])
		w.topic.addOld("a", time.Hour, time.Hour+time.Minute)
		w.start()
		w.after(5 * time.Second)
		w.crashAndRestart(5 * time.Second)
		require.EqualValues(t, 1, w.held().Records)
		require.True(t, w.decide(nowMilli()))
		w.after(2 * time.Minute)
		require.Empty(t, w.offsets())
	})
}

func TestRestartUnderUnchangedRulesDefersNoRefusal(t *testing.T) {
	// With so many exceptions, a commit cannot describe its records by due time.
	scatteredBacklog := func(w *harness) {
		w.limits().set("paused", Limit{Paused: true})
		r := rand.New(rand.NewPCG(1, 1))
		for range 3000 {
			w.topic.add("paused", 0)
			w.topic.skip(r.Int64N(1000))
		}
	}
	for name, prepare := range map[string]func(*harness){
		"alone":   func(*harness) {},
		"carried": func(w *harness) { w.carrying(20 * time.Second) },
		"beside a paused backlog and an expired record": func(w *harness) {
			scatteredBacklog(w)
			w.topic.add("b", 0)
			w.topic.addExpiring(time.Hour, time.Minute)
		},
	} {
		t.Run(name, func(t *testing.T) {
			withBothModes(t, func(t *testing.T, w *harness) {
				w.rules.MaxDelay = time.Hour
				w.out.refuse["dlq"] = true
				refused := w.topic.add("a", 2*time.Hour)
				prepare(w)
				w.start()
				w.after(15 * time.Second)
				w.crashAndRestart(15 * time.Second)
				w.stopCleanly()
				w.start()
				w.after(time.Second)
				require.Zero(t, w.status().Refused)
				w.allWell()
				w.after(20 * time.Second)
				require.Contains(t, w.firstOffsets("dlq"), refused)
			})
		})
	}
}

// A timer from before the change is still pending, but says nothing about a later record.
func TestEarlierChangeOfRulesDefersNoLaterRefusal(t *testing.T) {
	withBothModes(t, func(t *testing.T, w *harness) {
		w.carrying(time.Minute)
		w.topic.add("a", time.Hour)
		w.start()
		w.deploy(wrongRules["deny"])
		w.out.set(func() { w.out.refuse["dlq"] = true })
		refused := w.topic.add("a", time.Hour)
		w.after(time.Minute)
		w.crashAndRestart(time.Second)
		w.allWell()
		w.after(20 * time.Second)
		require.Equal(t, []int64{refused}, w.firstOffsets("dlq"))
		require.Equal(t, 1, w.status().Refused)
	})
}

func TestCarriedDeadLetterStaysHeldAcrossRestart(t *testing.T) {
	withBothModes(t, func(t *testing.T, w *harness) {
		w.carrying(time.Minute)
		w.group.keptFor = time.Second
		w.editRules(wrongRules["deny"])
		refused := w.topic.addOld("a", 10*time.Second, 3*time.Minute)
		w.start()
		w.after(90 * time.Second)
		require.NotContains(t, w.topic.positions(refused), refused)
		w.crashAndRestart(5 * time.Second)
		require.EqualValues(t, 1, w.held().Records)
		require.True(t, w.decide(nowMilli()))
		w.after(2 * time.Minute)
		require.Empty(t, w.offsets())
	})
}

// The change may be the very one that corrects the name of the DLQ.
func TestChangeOfRulesDefersNoRecordThatWasTooLongBefore(t *testing.T) {
	for _, rule := range []string{"deny", "max_delay"} {
		t.Run(rule, func(t *testing.T) {
			withBothModes(t, func(t *testing.T, w *harness) {
				w.rules.MaxDelay = time.Hour
				w.out.refuse["dlq"] = true
				var refused []int64
				for _, target := range []string{"a", "b"} {
					refused = append(refused, w.topic.add(target, 2*time.Hour))
					w.topic.add("a", time.Hour)
				}
				w.start()
				w.deploy(wrongRules[rule])
				w.topic.add("a", time.Minute)
				w.after(5 * time.Second)
				w.crashAndRestart(time.Second)
				w.allWell()
				w.after(20 * time.Second)
				require.Subset(t, w.sentTo("dlq"), refused)
				require.Equal(t, 2, w.status().Refused)
			})
		})
	}
}
