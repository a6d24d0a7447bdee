package scheduler

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/internal/offset"
	"delay-scheduler/internal/testing/testseed"
)

var workloadSeeds = flag.Uint64("workload.seeds", 4, "runs of the workload model")

// doubling is a retry policy that a restart may change.
type doubling struct {
	attempts int32
	first    time.Duration
}

func (d doubling) Next(attempt int32, identity uint64, _, _ int64) (time.Duration, string) {
	if attempt > d.attempts {
		return 0, "enough"
	}
	return d.first<<attempt + time.Duration(identity%5000)*time.Millisecond, ""
}

// workloadModel generates workloads whose progress is hard to describe: many lagging targets, producers with
// skewed clocks, changing rules and small budgets. Processes only stop cleanly, except under exactly-once.
type workloadModel struct {
	*harness

	r       *rand.Rand
	limits  *fakeLimiter
	targets int
	records map[int64]bool // false: it may have been cancelled
	names   map[int]int64
}

func (m *workloadModel) millis(below int) time.Duration {
	return time.Duration(m.r.IntN(below)) * time.Millisecond
}

func (m *workloadModel) produce(n int) {
	for range n {
		target := m.r.IntN(m.targets)
		headers := delayHeaders(fmt.Sprint("t", target), m.millis([]int{1000, 20_000, 200_000}[m.r.IntN(3)]))
		if m.rules.Retry {
			headers = append(headers[:0], header("original-topic", fmt.Sprint("t", target)), header("retry-count", strconv.Itoa(1+m.r.IntN(6))))
		}
		name := m.r.IntN(20_000)
		switch {
		case name%100 == 0:
			headers = headers[1:] // It has no target.
		case name < 2000:
			headers = append(headers, header("delay-name", strconv.Itoa(name)))
		}
		skew := []int64{0, 0, -60_000, 10_000}[target%4]
		at := m.topic.putAt(nowMilli()+skew, headers...)
		if m.records[at] = true; name%100 != 0 && name < 2000 {
			if replaced, ok := m.names[name]; ok {
				m.records[replaced] = false
			}
			m.names[name] = at
		}
	}
}

func (m *workloadModel) changeRules() {
	rules := *m.rules
	rules.MaxDelay = []time.Duration{100 * time.Second, time.Hour}[m.r.IntN(2)]
	if m.rules = &rules; rules.Retry {
		m.policy = doubling{4 + m.r.Int32N(3), time.Second << m.r.IntN(3)}
	}
	m.source.Fingerprint = m.r.Uint64()
}

func (m *workloadModel) restart(clean bool) {
	if clean {
		<-m.stopping(30 * time.Second)
	}
	m.crash()
	if m.r.IntN(2) == 0 {
		m.changeRules()
	}
	m.produce(m.r.IntN(300))
	m.after(m.millis(5000))
	m.start()
}

// failProgressTopic makes the progress topic fail for less time than a stop waits.
func (m *workloadModel) failProgressTopic() {
	m.progress.change(func() { m.progress.lands = m.r.IntN(2) == 0 })
	m.progress.fail([]error{nil, errNoLeader}[m.r.IntN(2)], errNoLeader)
	afterFunc(m.millis(8000), func() { m.progress.fail(nil, nil) })
}

func (m *workloadModel) disturb() {
	target := fmt.Sprint("t", m.r.IntN(m.targets))
	switch event := m.r.IntN(40); {
	case event < 12:
		m.limits.set(target, []Limit{{}, {Paused: true}, {Paused: true}, {Rate: 5}}[m.r.IntN(4)])
	case event < 20:
		m.out.set(func() { m.out.refuse[target] = !m.out.refuse[target] })
	case event < 25:
		m.restart(true)
	case event < 27:
		m.restart(!m.exactlyOnce)
	case event < 29:
		m.rebalanceGroup(30*time.Second, true)
	case event < 31:
		m.rebalanceGroup(30*time.Second, false)
		m.regain()
	case event < 33:
		m.failProgressTopic()
	case event < 34: // Empty the progress topic. The owner notices within a minute and writes a new snapshot.
		m.progress.fail(nil, nil)
		m.after(10 * time.Second)
		m.progress.change(func() { m.progress.start = len(m.progress.values) })
		m.after(repeatEvery + 10*time.Second)
	}
}

func (m *workloadModel) verify() {
	m.noneEarly()
	m.requireIntact()
	sent := map[int64]bool{}
	for _, s := range m.out.all() {
		if sent[s.offset] {
			m.t.Fatalf("offset %d went to %s again at %v", s.offset, s.target, s.at)
		}
		if fault := m.latenessFault(s, s.due, notEver); fault != "" {
			m.t.Fatalf("offset %d went to %s at %d, but %s", s.offset, s.target, s.at.UnixMilli(), fault)
		}
		sent[s.offset] = true
	}
	for at, needed := range m.records {
		if needed && !sent[at] {
			m.t.Fatalf("offset %d is lost", at)
		}
	}
}

func (m *workloadModel) run() {
	m.records[m.topic.add("t0", 90*time.Second)] = true
	m.start()
	for range 100 {
		m.produce(m.r.IntN(250))
		m.disturb()
		m.after(time.Millisecond + m.millis(1000))
		require.False(m.t, m.degraded(degradedCommitFull) || m.degraded(degradedRulesChanged) || m.degraded(DegradedHeld), "%v", m.s.Troubles())
	}
	m.allWell()
	for i := range m.targets {
		m.limits.set(fmt.Sprint("t", i), Limit{})
	}
	for i := 0; i == 0 || m.status().Committed < m.topic.logEnd(); i++ {
		require.Less(m.t, i, 200, "no progress: %+v %v", m.status(), m.s.Troubles())
		m.after(10 * time.Second)
	}
	m.restart(true)
	m.after(time.Hour)
	m.verify()
}

func runWorkload(t *testing.T, w *harness, seed uint64) {
	t.Helper()
	w.in2003()
	w.maybeFaultyCache(seed)
	r := rand.New(rand.NewPCG(seed, 33))
	m := &workloadModel{
		harness: w, r: r, limits: w.limits(), targets: 4 << r.IntN(5),
		records: map[int64]bool{}, names: map[int]int64{},
	}
	w.exactlyOnce, w.out.ordered, w.rules.Retry = seed%2 == 1, true, r.IntN(2) == 0
	w.metadataLimit, w.limit = offset.MinProgressLimit<<r.IntN(4), []int64{small / 2, small, 64 << 20}[r.IntN(3)]
	w.topic.fetchTime, w.topic.recall.wait, w.out.ack = m.millis(100), m.millis(50), time.Millisecond+m.millis(100)
	w.progress.latency = time.Millisecond + m.millis(50)
	w.precision = time.Duration(seed%3) * 20 * time.Millisecond
	m.changeRules()
	t.Logf("%d targets, metadata limit %d, budget %d, retries %t", m.targets, w.metadataLimit, w.limit, w.rules.Retry)
	m.run()
}

func TestRandomWorkloadsLoseNoRecordAndBoundDuplicates(t *testing.T) {
	slow(t)
	for seed := range testseed.Range(t, *workloadSeeds) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			withHarness(t, func(t *testing.T, w *harness) {
				w.drawSettings(seed)
				runWorkload(t, w, seed)
			})
		})
	}
}
