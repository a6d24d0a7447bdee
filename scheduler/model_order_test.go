package scheduler

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/delay"
	"delay-scheduler/internal/testing/testseed"
)

// orderModel generates only what keeps the promise of due order: no record has a deadline, the index has room, and reading the log
// takes less than leastOrderWait and than any delay.
type orderModel struct {
	*harness

	r      *rand.Rand
	limits *fakeLimiter
}

func (m *orderModel) millis(below int) time.Duration {
	return time.Duration(m.r.IntN(below)) * time.Millisecond
}

func (m *orderModel) produce(n int) {
	for range n {
		headers := delayHeaders(oneOf(m.r, "a", "a", "b"), leastOrderWait+m.millis(20_000).Truncate(10*time.Millisecond))
		if m.r.IntN(10) == 0 {
			headers = append(headers, header("delay-name", fmt.Sprint(m.topic.logEnd())))
		}
		m.topic.putLarge(m.r.IntN(2000), headers...)
	}
}

func (m *orderModel) disturb() {
	target := oneOf(m.r, "a", "b")
	switch event := m.r.IntN(20); {
	case event < 3:
		if event > 0 {
			<-m.stopping(time.Minute)
		}
		m.crash()
		m.produce(m.r.IntN(500))
		m.after(m.millis(40_000))
		m.start()
	case event < 4:
		m.rebalanceGroup(m.millis(3000), true)
	case event < 5:
		m.rebalanceGroup(time.Minute, false)
		m.produce(m.r.IntN(500))
		m.after(m.millis(20_000))
		m.regain()
	case event < 9:
		m.limits.set(target, oneOf(m.r, Limit{}, Limit{}, Limit{Paused: true}, Limit{Rate: 50}))
	case event < 13:
		refuse, bounce := m.r.IntN(3) == 0, m.r.IntN(3)
		m.out.set(func() { m.out.refuse[target], m.out.bounce[target] = refuse, bounce })
	case event < 15:
		m.isolate(oneOf(m.r, nil, []delay.Part{{Index: m.r.Int32N(3), Of: 3}})...)
	}
}

// verify compares first deliveries, because a crash may repeat earlier ones. Only records with the same key share a target partition.
func (m *orderModel) verify() {
	seen := map[int64]bool{}
	first := slices.DeleteFunc(m.out.all(), func(s sent) bool {
		repeated := seen[s.offset]
		seen[s.offset] = true
		return repeated
	})
	require.EqualValues(m.t, m.topic.logEnd(), len(first))
	m.noneEarly()
	m.requireAscending(first, func(s sent) string { return s.target + "/" + string(s.message.Key()) })
}

func TestDueOrderSurvivesRandomFaults(t *testing.T) {
	slow(t)
	for seed := range testseed.Range(t, *seeds) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			withHarness(t, func(t *testing.T, w *harness) {
				r := rand.New(rand.NewPCG(seed, 28))
				m := &orderModel{harness: w, r: r, limits: w.limits()}
				w.drawThresholds(seed)
				w.maybeFaultyCache(seed)
				w.source.DueOrder = true
				w.exactlyOnce, w.out.ordered = seed%2 == 1, true
				w.topic.keys, w.limit = 4, oneOf[int64](r, 512<<10, 1<<20, 64<<20)
				w.topic.fetchTime, w.topic.recall.wait, w.out.ack = m.millis(50), m.millis(100), time.Millisecond+m.millis(300)
				w.start()
				for range 40 {
					m.produce(r.IntN(100))
					m.disturb()
					w.after(m.millis(2000))
				}
				w.allWell()
				m.limits.set("a", Limit{})
				m.limits.set("b", Limit{})
				w.after(10 * time.Minute)
				m.verify()
				require.Zero(t, w.s.parts.Budget.Used())
			})
		})
	}
}
