package scheduler

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/delay"
	"delay-scheduler/internal/offset"
	"delay-scheduler/internal/testing/testseed"
)

// crashModel crashes a scheduler whose commits and searches work. It judges by the targets alone: each written value arrives, and
// only once unless it has waited through as many more crashes as a commit has periods, or was released after such a crash.
type crashModel struct {
	*harness

	r       *rand.Rand
	limiter *fakeLimiter
	written []int64
	due     map[string]int64 // the earliest, by value
	crashes []time.Time
}

func TestCrashesLoseAndRepeatNothingUnderRandomFaults(t *testing.T) {
	t.Parallel()
	for seed := range testseed.Range(t, *seeds) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			withHarness(t, func(_ *testing.T, w *harness) {
				w.drawThresholds(seed)
				m := &crashModel{harness: w, r: rand.New(rand.NewPCG(seed, 21)), limiter: w.limits(), due: map[string]int64{}}
				m.run(seed)
				m.judge()
			})
		})
	}
}

func (m *crashModel) millis(most int) time.Duration {
	return time.Duration(1+m.r.IntN(most)) * time.Millisecond
}

func (m *crashModel) run(seed uint64) {
	m.in2003()
	m.limit = []int64{small, 64 << 20}[m.r.IntN(2)]
	m.targets.takes, m.out.ack, m.group.answerAfter = m.millis(3000), m.millis(3000), m.millis(200)
	m.evictedAfter = time.Duration(seed%2) * 2 * time.Second
	m.carrying(time.Hour)
	m.start()
	for range 50 {
		m.write(m.r.IntN(150) * m.r.IntN(2))
		m.after(m.millis(2000))
		switch event := m.r.IntN(14); event {
		case 0, 1, 2:
			m.crashFor(m.millis([]int{500, 20_000}[m.r.IntN(2)]))
		case 3: // The second crash comes during the search, or just after it.
			m.crashFor(m.millis(500))
			m.after(m.millis(int(2 * m.targets.takes.Milliseconds())))
			m.crashFor(m.millis(500))
		case 4:
			m.stopCleanly()
			m.start()
		case 5:
			m.after(m.millis(100_000))
		case 6:
			m.limiter.set("b", []Limit{{}, {Rate: 100}, {Paused: true}}[m.r.IntN(3)])
		case 7, 8:
			m.copyRecent(event == 7)
		case 9:
			m.rebalanceGroup(m.millis(4000), true)
		}
	}
	m.limiter.set("b", Limit{})
	m.after(5 * time.Minute)
}

func (m *crashModel) write(n int) {
	for range n {
		wait := m.millis(20_000) * time.Duration(m.r.IntN(2))
		at := m.topic.add([]string{"a", "b"}[m.r.IntN(2)], wait)
		m.written = append(m.written, at)
		m.due[string(m.recordAt(at).Value)] = nowMilli() + wait.Milliseconds()
	}
}

func (m *crashModel) recent() []int64 { return m.written[max(len(m.written)-100, 0):] }

// copyRecent releases or carries some records, whether or not they are still pending.
func (m *crashModel) copyRecent(release bool) {
	for _, at := range m.recent() {
		if m.r.IntN(5) > 0 {
			continue
		}
		if rec := m.recordAt(at); release {
			m.appendOwn(delay.RescheduledCopyOf(&rec, m.group.topicID, nowMilli()))
			m.due[string(rec.Value)] = min(m.due[string(rec.Value)], nowMilli())
		} else {
			m.topic.land([]delay.Record{m.copyOf(at)})
		}
	}
}

// crashFor also puts records with the ids of recent ones into their targets: aborted, or with copied headers.
func (m *crashModel) crashFor(down time.Duration) {
	m.after(m.millis(300))
	m.crash()
	m.crashes = append(m.crashes, time.Now())
	for _, at := range m.recent() {
		rec := m.recordAt(at)
		similar := foreignRecord{aborted: m.r.IntN(2) == 0, Record: delay.Record{
			Topic: string(delay.Find(rec.Headers, "target-topic")), Timestamp: nowMilli(), Key: rec.Key, Value: rec.Value,
			Headers: []delay.Header{header("delay-id", delay.Identity("a-delay", 0, at, rec.Timestamp))},
		}}
		if !similar.aborted {
			similar.Value = strconv.AppendInt(nil, at, 10)
		}
		m.targets.set(func() { m.targets.foreign = append(m.targets.foreign, similar) })
	}
	m.after(down)
	m.start()
}

func (m *crashModel) judge() {
	arrived := map[string]sent{}
	for _, s := range m.out.all() {
		value := string(s.message.Value())
		require.NotEqual(m.t, "dlq", s.target)
		require.GreaterOrEqual(m.t, s.at.UnixMilli(), m.due[value], "%s is early", value)
		if first, again := arrived[value]; again {
			between := slices.DeleteFunc(slices.Clone(m.crashes), func(at time.Time) bool { return at.Before(first.at) || at.After(s.at) })
			releasedSince := len(between) > 0 && s.due != first.due && s.due >= between[0].UnixMilli()
			require.True(m.t, releasedSince || len(between) > offset.MaxPeriods, "%s is sent at %v (offset %d, due %d) and %v (offset %d, due %d); crashes: %v",
				value, first.at, first.offset, first.due, s.at, s.offset, s.due, between)
		}
		arrived[value] = s
	}
	require.Len(m.t, arrived, len(m.written))
	require.Zero(m.t, m.s.parts.Budget.Used())
	require.Zero(m.t, m.s.foundBytes.Load())
}
