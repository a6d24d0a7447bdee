package scheduler

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/internal/offset"
	"delay-scheduler/internal/testing/testseed"
)

// upgradeModel disturbs the conversion of a predicted commit.
type upgradeModel struct {
	*upgrade

	r        *rand.Rand
	limits   *fakeLimiter
	targets  []string
	outageAt int64 // when the progress topic failed; 0: it works
	decideAt int64 // when an operator begins to release held records
	changes  bool  // a restart may change the rules
	converts int64 // the offset up to which the old commit describes records by due time
}

func TestUpgradeFromPredictedCommitSurvivesRandomFaults(t *testing.T) {
	names := []string{
		"lanes", "many-lanes", "isolated", "skips", "cancels", "hold", "decided-hold", "copies", "full", "nearly-full", "listed",
		"source-delay", "rebuild",
	}
	for seed := range testseed.Range(t, 2) {
		for i, name := range names {
			t.Run(fmt.Sprint(name, " seed ", seed), func(t *testing.T) {
				slow(t)
				withUpgradeIn(t, name, (seed+uint64(i))%2 == 0, func(_ *testing.T, w *upgrade) {
					newUpgradeModel(w, rand.New(rand.NewPCG(seed, uint64(i)))).run()
				})
			})
		}
	}
}

func newUpgradeModel(w *upgrade, r *rand.Rand) *upgradeModel {
	m := &upgradeModel{upgrade: w, r: r, limits: w.limits(), changes: r.IntN(3) == 0, decideAt: nowMilli() + r.Int64N(60_000)}
	w.drawThresholds(r.Uint64N(1000))
	targets := map[string]bool{}
	for _, rec := range w.owed {
		targets[rec.target] = true
		if rec.held {
			rec.notBefore = m.decideAt
		}
	}
	m.targets = slices.Sorted(maps.Keys(targets))
	for _, seg := range w.commitInfo().Segments {
		if seg.Horizon != nil && !m.changes { // Under other rules, a list of all offsets replaces the horizon.
			m.converts = max(m.converts, seg.To)
		}
	}
	w.topic.fetchSize, w.topic.fetchTime = 100, m.millis(400)
	if r.IntN(2) == 0 {
		w.fillIndex()
		w.topic.fetchTime /= 20 // Each index full of records costs a scan of the log.
	}
	if r.IntN(2) == 0 && len(w.old.Metadata) < offset.MinProgressLimit {
		w.metadataLimit = offset.MinProgressLimit
	}
	if r.IntN(2) == 0 {
		w.carrying(4 * time.Minute)
		w.retention = time.Duration(80+r.IntN(160)) * time.Second
	}
	w.out.ack, w.progress.latency = time.Millisecond+m.millis(200), time.Millisecond+m.millis(100)
	w.t.Logf("exactly-once %t, metadata limit %d, budget %d, carry %t, changes rules %t", w.exactlyOnce, w.metadataLimit, w.limit, w.source.Carry, m.changes)
	return m
}

func (m *upgradeModel) millis(below int) time.Duration {
	return time.Duration(m.r.IntN(below)) * time.Millisecond
}

func (m *upgradeModel) run() {
	m.changeRules()
	m.limitTargets()
	m.start()
	for began := time.Now(); time.Since(began) < 70*time.Second; {
		m.disturb()
		m.pass(time.Millisecond + m.millis(2500))
	}
	m.endOutage()
	m.allWell()
	for _, target := range m.targets {
		m.limits.set(target, Limit{})
	}
	m.topic.change(func() { m.topic.fetchTime /= 10 }) // Otherwise the restarts would keep carry from ever beginning.
	// With a full index, some conversions have only begun by now.
	for range 12 {
		m.pass(10*time.Second + m.millis(5000))
		if m.status().Progress == "predicted" {
			m.restart(m.r.IntN(2) == 0)
		}
	}
	for i := 0; i < 60 && m.status().Progress == "predicted"; i++ { // The last restart may have changed the rules, for the operator to restore.
		m.pass(10 * time.Second)
	}
	m.finish()
}

func (m *upgradeModel) disturb() {
	switch event := m.r.IntN(20); {
	case event < 3:
		m.restart(true)
	case event < 5:
		m.restart(false)
	case event < 6:
		m.rebalanceGroup(3*time.Second, true)
	case event < 8:
		m.limitTargets()
	case event < 9 && m.outageAt == 0:
		m.outageAt = nowMilli()
		m.progress.fail(oneOf(m.r, nil, errNoLeader), errNoLeader)
	case event < 12:
		m.endOutage()
	case event < 14:
		for range m.r.IntN(50) {
			m.produce(oneOf(m.r, m.targets...), m.millis(60_000))
		}
	case event < 16:
		m.cancelSome()
	}
}

func (m *upgradeModel) limitTargets() {
	for _, target := range m.targets {
		m.limits.set(target, oneOf(m.r, Limit{}, Limit{}, Limit{Paused: true}, Limit{Rate: 50}))
	}
}

func (m *upgradeModel) endOutage() {
	if m.outageAt == 0 {
		return
	}
	m.progress.fail(nil, nil)
	m.outageAt = 0
	m.after(3 * time.Second)
}

// cancelSome cancels named records that are not due soon.
func (m *upgradeModel) cancelSome() {
	for range 50 {
		if rec := m.owed[m.r.Int64N(3000)]; rec != nil && rec.min > 0 && rec.name != "" && !rec.held && rec.notBefore > nowMilli()+10_000 {
			m.topic.cancel(rec.name)
			rec.min, rec.max = 0, 0
		}
	}
}

func (m *upgradeModel) restart(crash bool) {
	if !crash {
		<-m.stopping(5 * time.Second)
		m.crash()
	} else {
		m.kill()
	}
	if m.outageAt > 0 {
		m.mayRepeatSince(m.outageAt)
	}
	m.changeRules()
	m.after(time.Millisecond + m.millis(1500))
	m.start()
}

// changeRules may give the next process other rules, or the first ones again. No record gets an earlier due time than it had.
func (m *upgradeModel) changeRules() {
	switch {
	case !m.changes:
	case m.r.IntN(3) == 0:
		m.restoreRules()
	case m.old.DelaySeconds == 0:
		m.source.Fingerprint = oneOf[uint64](m.r, 1, 1<<32)
	default:
		m.ladder(time.Minute)
		for _, rec := range m.owed {
			if rec.fromRules && !m.exactlyOnce {
				rec.max = 1
			}
		}
	}
}

func (m *upgradeModel) restoreRules() {
	m.source.Fingerprint = 0
	m.restoreDelay()
}

func (m *upgradeModel) pass(d time.Duration) {
	m.after(d)
	if m.group.owesAssignment() {
		m.regain()
	}
	if info := m.commitInfo(); info.Progress != nil && info.Progress.Position < m.converts {
		m.requireSafeForRollback()
	}
	if h := m.held(); h != nil {
		old, _ := offset.Inspect(m.old.Metadata)
		require.NotNil(m.t, old.Hold, "records need an operator, although nothing was lost")
		if nowMilli() >= m.decideAt {
			m.s.Decide("a-delay", 0, offset.Decision{Below: h.Below, Due: h.Due})
		}
	}
	if m.degraded(degradedRulesChanged) && (m.r.IntN(5) == 0 || d > 5*time.Second) {
		require.Positive(m.t, m.old.DelaySeconds, "no record depends on the rules")
		m.kill()
		m.restoreRules()
		m.start()
	}
}
