package scheduler

import (
	"cmp"
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/delay"
	"delay-scheduler/internal/kafkaio"
	"delay-scheduler/internal/offset"
	"delay-scheduler/internal/testing/testseed"
)

var (
	firstSeed  = flag.Uint64("write.seed", 0, "added to the seeds of the models of transactions and carrying")
	writeRuns  = flag.Uint64("write.runs", 2, "runs of each of those models; a quarter with -short")
	fixedLimit = flag.Int("write.limit", 0, "the commit metadata limit in those models; 0: random")
)

func writeSeeds(t *testing.T) (seeds []uint64) {
	t.Helper()
	for seed := range testseed.Range(t, *writeRuns) {
		seeds = append(seeds, *firstSeed+seed)
	}
	return seeds
}

func TestWriteModelFollowsTestSeed(t *testing.T) {
	t.Setenv(testseed.Env, "1")
	pinned := writeSeeds(t)
	t.Setenv(testseed.Env, "2")
	require.NotContains(t, pinned, writeSeeds(t)[0])
}

const (
	modelRetention = time.Minute
	// With time-based retention, faults that stop carrying may begin only in the first 10 s of every 40 s. Carrying then stops for
	// less than half of the retention, even if a restart follows.
	roughFor, roughEvery = 10 * time.Second, 40 * time.Second
	// autoCarriesLater is how much later than under Carry a record may get its copy under CarryAuto.
	autoCarriesLater = modelRetention / 16 * 7
)

// jittered is a retry policy whose interval depends on the record's identity alone.
type jittered struct{}

func (jittered) Next(attempt int32, identity uint64, _, _ int64) (time.Duration, string) {
	if attempt > 3 {
		return 0, "enough"
	}
	return time.Duration(identity%[]uint64{1000, 10_000, 150_000}[attempt%3]) * time.Millisecond, ""
}

// writeModel drives the real loop and codec with rescheduling, and with or without transactions and carrying. A record
// is known by its first offset, which its value repeats.
type writeModel struct {
	*verifier

	r             *rand.Rand
	limits        *fakeLimiter
	switches      bool // a restart may change the delivery mode
	losesProgress bool // the progress topic may lose its records between two owners
	byAge         bool // the topic deletes by age; otherwise up to the committed offset
	gaps          bool
	sparse        int // divisor of the traffic rate
	began         time.Time
	names         map[string]*producedRecord
	controls      map[int64][]*producedRecord // control records without a receipt so far
	commands      []*changeCommand
	changed       int // confirmed changes
	zombies       []*Scheduler
	unsaved       bool  // commits of this process have failed
	decideAt      int64 // when an operator begins to release held records

	truncatedAt  int64
	losesCommits bool
	counted      map[*Scheduler]float64 // the losses that each process had reported when noteLosses last looked
}

func (m *writeModel) millis(below int) time.Duration {
	return time.Duration(m.r.IntN(below)) * time.Millisecond
}

func (m *writeModel) endName(name string) {
	if rec := m.names[name]; rec != nil {
		rec.byNameAt = nowMilli()
	}
	delete(m.names, name)
}

func (m *writeModel) produce(n int) {
	if m.gaps && m.r.IntN(6) == 0 {
		m.topic.skip(5000)
	}
	for range n / m.sparse {
		name, kind := strconv.Itoa(m.r.IntN(1500/m.sparse)), m.r.IntN(100)
		if kind < 20 {
			m.topic.cancel(name)
			m.endName(name)
			continue
		}
		target := []string{"a", "a", "a", "b", "b", "picky"}[m.r.IntN(6)]
		if target == "picky" && m.r.IntN(8) > 0 { // Each rejection aborts a transaction.
			target = "c"
		}
		wait := m.millis([]int{500, 5000, 40_000, 150_000}[m.r.IntN(4)])
		headers := delayHeaders(target, wait)
		if m.rules.Retry {
			headers = []delay.Header{header("original-topic", target), header("retry-count", strconv.Itoa(1+m.r.IntN(31)/10))}
		}
		if m.r.IntN(10) == 0 {
			headers = append(headers, header("delay-expires-at", strconv.FormatInt(nowMilli()+(wait+m.millis(5000)).Milliseconds(), 10)))
		}
		if kind < 65 {
			headers = append(headers, header("delay-name", name))
			m.endName(name)
		}
		if rec := m.put(append(headers, header("trace", name))...); kind < 65 {
			m.names[name] = rec
		}
	}
}

// cancelByPosition cancels random records by offset. It picks both originals and copies, as an operator with an outdated list
// would.
func (m *writeModel) cancelByPosition() {
	var offsets []int64
	var records []*producedRecord
	m.topic.change(func() {
		for _, r := range m.topic.records[max(len(m.topic.records)-2000/m.sparse, 0):] {
			if rec := m.records[firstOffset(r.Value)]; rec != nil && m.r.IntN(40) == 0 {
				offsets, records = append(offsets, r.Offset), append(records, rec)
				rec.byPosition++
				rec.cancelAsked = true
			}
		}
	})
	if len(offsets) > 0 {
		m.controls[m.control(offsets...)] = records
	}
}

func (m *writeModel) readReceipts() {
	for control, records := range m.controls {
		for i, outcome := range m.receipt(control, len(records)) {
			switch rec := records[i]; outcome {
			case offset.Cancelled:
				rec.confirmedAt = min(rec.confirmedAt, nowMilli())
			case offset.NotPending:
				rec.byPosition--
			case offset.InFlight:
			}
			delete(m.controls, control)
		}
	}
}

// ending records which duplicates at-least-once allows if the process ends or loses the partition now.
func (m *writeModel) ending(crash bool) {
	m.noteLosses()
	switch {
	case m.exactlyOnce:
	case m.unsaved:
		m.forgot = nowMilli()
	case crash:
		m.crashes = append(m.crashes, nowMilli())
	}
}

func (m *writeModel) noteLosses() {
	for _, s := range append([]*Scheduler{m.s}, m.zombies...) {
		if n := m.count(s.metrics.lost) + m.count(s.metrics.gone); n > m.counted[s] {
			m.counted[s], m.lossReportedAt = n, nowMilli()
		}
	}
}

func (m *writeModel) begin() {
	if m.switches {
		m.exactlyOnce = m.r.IntN(2) == 0
	}
	m.start()
}

func (m *writeModel) down(crash bool) {
	if !crash {
		<-m.stopping(3 * time.Second)
	}
	m.ending(crash)
	if m.crash(); m.losesProgress && m.r.IntN(2) == 0 {
		m.loseChain()
	}
	// Change the rules' fingerprint but no due time, so that the next owner distrusts the fallback.
	if !m.losesProgress && m.r.IntN(3) == 0 {
		m.source.Fingerprint++
	}
	m.changeRules()
	m.produce(m.r.IntN(600))
	m.after(time.Millisecond + m.millis(6000))
	m.begin()
}

// loseChain leaves the next owner only the commit's fallback, without its exact offsets. The operator then releases the held
// records.
func (m *writeModel) loseChain() {
	m.stopZombies()
	m.loseProgress()
	_, metadata, _ := m.group.committed()
	if info, _ := offset.Inspect(metadata); info.Progress != nil && info.Progress.RollbackHolds && info.Progress.Records > 0 {
		m.forgot = nowMilli()
	}
}

// usurp starts a new owner, and leaves the old one running without telling it.
func (m *writeModel) usurp() {
	m.ending(true)
	m.out.set(func() {
		for _, p := range m.out.ports {
			if _, ok := m.fenced[p]; !ok {
				m.fenced[p] = nowMilli()
			}
		}
	})
	m.zombies = append(m.zombies, m.s)
	m.begin()
}

// rebalanceAndKeep leaves the partition with its owner. If the drain runs out while a truncation waits for the records in flight,
// the owner gives them up for its last commit, and at-least-once repeats them.
func (m *writeModel) rebalanceAndKeep() {
	drain := m.millis(3000)
	deadline := nowMilli() + drain.Milliseconds()
	m.rebalanceGroup(drain, true)
	if deadline <= m.truncatedAt+m.out.ack.Milliseconds() {
		m.drainsRunOut = append(m.drainsRunOut, deadline)
	}
}

func (m *writeModel) stopZombies() {
	for _, z := range m.zombies {
		z.Stop()
	}
	m.zombies = nil
}

// injectTransactionFaults makes transactions fail at random. It has its own generator, because the loop's goroutine
// uses it.
func (m *writeModel) injectTransactionFaults() {
	r := rand.New(rand.NewPCG(m.r.Uint64(), 1))
	m.group.transact(func(int) (f txnOutcome) {
		f.decided, f.answered = time.Duration(r.IntN(30))*time.Millisecond, time.Duration(r.IntN(30))*time.Millisecond
		switch r.IntN(30) {
		case 0:
			f.decided *= 50
		case 1:
			f.answered *= 50
		case 2, 3:
			f.err = kafkaio.ErrUnavailable
		case 4:
			f.inDoubt = true
		case 5:
			f.inDoubt, f.err = true, kafkaio.ErrUnavailable
		}
		return f
	})
}

func (m *writeModel) injectAppendFaults() {
	r := rand.New(rand.NewPCG(m.r.Uint64(), 2))
	m.topic.change(func() {
		m.topic.appends.script = func() (f appendOutcome) {
			f.lands = time.Duration(r.IntN(300)) * time.Millisecond
			switch r.IntN(8) {
			case 0:
				f.lands *= 10
			case 1:
				f.lands, f.unanswered = 60*f.lands, true
			case 2:
				f.again = time.Duration(1+r.IntN(20_000)) * time.Millisecond
			case 3:
				f.err = errAppendTimeout
			}
			return f
		}
	})
}

// cutOffCopies truncates the latest copies, if their originals will be neither overdue nor deleted soon.
func (m *writeModel) cutOffCopies() {
	m.after(2 * time.Second)
	end := m.topic.logEnd()
	m.topic.change(func() {
		for _, r := range slices.Backward(m.topic.records) {
			c, err := delay.ReadCopy(&r)
			if err != nil || m.topic.openAt != 0 || m.records[c.First].due < nowMilli()+30_000 || m.records[c.First].changes != nil {
				return
			}
			i, found := slices.BinarySearchFunc(m.topic.records, c.Of, func(r delay.Record, at int64) int { return cmp.Compare(r.Offset, at) })
			if !found || m.topic.records[i].Timestamp < nowMilli()-35_000 {
				return
			}
			end = r.Offset
			m.records[c.First].exposedAt = nowMilli()
		}
	})
	if end == m.topic.logEnd() {
		return
	}
	m.topic.truncate(end)
	m.truncatedAt = nowMilli()
}

// calm ends all faults that stop carrying. Failing targets stay as they are.
func (m *writeModel) calm() {
	m.group.transact(func(int) txnOutcome { return txnOutcome{decided: 5 * time.Millisecond, answered: 5 * time.Millisecond} })
	m.group.refuse(nil)
	m.topic.appendWith(appendOutcome{lands: 20 * time.Millisecond})
	m.topic.change(func() { m.topic.openAt = 0 })
}

func (m *writeModel) disturb() {
	mayStopCarrying := time.Since(m.began)%roughEvery < roughFor && !m.backlogDelaysCarrying()
	rough := !m.byAge || mayStopCarrying
	if !rough {
		m.calm()
	}
	if m.r.IntN(5) == 0 {
		m.beginChange()
	}
	if m.losesCommits && rough && m.r.IntN(25) == 0 {
		m.loseCommit()
		return
	}
	m.advanceChanges() // Copies are written just before a fault, so that they race it.
	switch event := m.r.IntN(50); {
	case event < 4:
		m.cancelByPosition()
	case event < 8:
		m.limits.set("b", []Limit{{}, {}, {Paused: true}, {Rate: 50}}[m.r.IntN(4)])
	case event < 11:
		m.failAtRandom(m.r)
	case event < 15:
		m.allWell()
	case event < 17:
		m.stopZombies()
	case !rough:
	case m.ruleChanges.right != nil && m.r.IntN(5) == 0:
		m.down(event%2 == 0)
	case event < 19:
		m.down(false)
	case event < 23:
		m.down(true)
	case event < 25:
		m.usurp()
	case event < 28:
		m.rebalanceAndKeep()
	case event < 30:
		m.rebalanceGroup(m.millis(3000), false)
		m.ending(true)
		m.produce(200)
		m.after(m.millis(3000))
		m.regain()
	case event < 32:
		m.topic.change(func() {
			if m.topic.openAt == 0 {
				m.topic.openAt = m.topic.end
			}
		})
	case event < 35:
		m.injectTransactionFaults()
	case event < 39:
		m.injectAppendFaults()
	case event < 40:
		m.group.refuse(kafkaio.ErrUnavailable)
		m.unsaved = true
	case event < 46:
		m.calm()
	case m.byAge && m.ruleChanges.right == nil: // After a truncation, other rules would take a dead letter for pending.
		m.cutOffCopies()
	}
}

func (m *writeModel) pass(d time.Duration) {
	m.after(d)
	if m.group.owesAssignment() {
		m.regain()
	}
	m.readReceipts()
	m.noteLosses()
	if lostNothing := m.decideAt == 0 && !m.losesProgress; lostNothing {
		require.Nil(m.t, m.status().Held, "records need an operator, although neither a commit nor progress was lost")
		require.False(m.t, m.degraded(degradedResent))
	}
	if h := m.status().Held; h != nil && nowMilli() >= m.decideAt {
		m.s.Decide("a-delay", 0, offset.Decision{Below: h.Below, Due: h.Due})
	}
	require.False(m.t, m.degraded(degradedRulesChanged))
	if at, _, _ := m.group.committed(); m.carries() && !m.byAge && at > m.topic.logStart() && m.r.IntN(4) == 0 {
		m.topic.cut(at)
	}
}

type carryMode uint8

const (
	carryOff carryMode = iota
	carryAll
	carryAuto
)

// drawCarry gives half of the seeds that carry the mode auto. It uses a generator of its own, so a seed's other draws stay.
func drawCarry(seed uint64, carries bool) carryMode {
	if !carries {
		return carryOff
	}
	return []carryMode{carryAll, carryAuto}[rand.New(rand.NewPCG(seed, 25)).IntN(2)]
}

func (m *writeModel) carries() bool { return m.source.Carry || m.source.CarryAuto }

func newWriteModel(w *harness, seed uint64, exactlyOnce bool, carry carryMode) *writeModel {
	w.in2003()
	w.maybeFaultyCache(seed)
	r := rand.New(rand.NewPCG(seed, 24))
	m := &writeModel{
		verifier: newVerifier(w), r: r, limits: w.limits(), switches: exactlyOnce && r.IntN(4) == 0, gaps: r.IntN(2) == 0, began: time.Now(),
		sparse: []int{2, 2, 5, 20}[r.IntN(4)],
		names:  map[string]*producedRecord{}, controls: map[int64][]*producedRecord{}, counted: map[*Scheduler]float64{},
	}
	w.exactlyOnce, w.metadataLimit = exactlyOnce, cmp.Or(*fixedLimit, offset.MinProgressLimit<<max(r.IntN(5)-1, 0))
	m.losesProgress = seed%2 == 1
	w.progress.latency = time.Duration(1+seed%4*30) * time.Millisecond
	w.topic.keys, w.limit = 20, []int64{small / 4, small / 2, 2 * small, 64 << 20}[r.IntN(4)]
	w.topic.fetchTime, w.topic.recall.wait, w.out.ack = m.millis(200), m.millis(100), time.Millisecond+m.millis(300)
	w.topic.appends.createTime, w.out.ordered = r.IntN(2) == 0, true
	if exactlyOnce {
		w.out.batchSize = 16 << r.IntN(8)
	}
	if r.IntN(5) == 0 {
		w.rules.Retry, w.policy, w.attempts = true, jittered{}, 3
	}
	if carry != carryOff {
		w.source.Carry, w.retention = true, modelRetention
		if m.byAge = r.IntN(4) > 0; m.byAge {
			w.carrying(modelRetention)
		}
	}
	if m.byAge && w.scale != 0 && w.limit == small/4 {
		// Each index full of records costs a scan of the log. With slower fetches, those alone take half of this short retention.
		w.topic.fetchTime /= 4
	}
	if carry == carryAuto {
		w.source.Carry, w.source.CarryAuto = false, true
	}
	if carry == carryAuto && m.byAge { // The topic keeps records that much longer than it says, so that they must survive the same faults.
		w.topic.change(func() { w.topic.retention += autoCarriesLater })
	}
	m.injectLookupFaults(seed)
	w.t.Logf("metadata limit %d, budget %d, batch %d, retries %t, switches modes %t, deletes by age %t, gaps %t, traffic 1/%d",
		w.metadataLimit, w.limit, w.out.batchSize, w.rules.Retry, m.switches, m.byAge, m.gaps, m.sparse)
	return m
}

// inherit may give the first owner more records than fit in its index, and overdue ones to hold.
func (m *writeModel) inherit() {
	if m.r.IntN(3) > 0 && !m.rules.Retry {
		for i := range 3000 {
			m.put(append(delayHeaders("a", m.millis(200_000)), header("delay-name", "old"+strconv.Itoa(i)))...)
		}
	}
	if m.produce(1000); m.r.IntN(2) == 0 {
		m.after(3 * time.Second)
		m.group.keptFor, m.decideAt = time.Second, nowMilli()+m.millis(150_000).Milliseconds()
		for _, rec := range m.records {
			if rec.due < nowMilli() {
				rec.heldUntil = m.decideAt
			}
		}
	}
}

func (m *writeModel) run() {
	defer m.stopZombies()
	m.calm()
	if m.carries() {
		m.inherit()
	}
	m.start()
	for range 150 {
		m.produce(m.r.IntN(60))
		m.disturb()
		m.pass(time.Millisecond + m.millis(1200))
	}
	m.stopZombies()
	m.calm()
	m.allWell()
	m.limits.set("b", Limit{})
	for i := 0; i < 6 || m.status().Committed < m.topic.logEnd(); i++ { // Copies land up to 20 s late.
		require.Less(m.t, i, 200, "no progress: %+v %v", m.status(), m.s.Troubles())
		m.pass(5 * time.Second)
	}
	m.ending(false)
	m.verify()
	require.Equal(m.t, m.carries(), m.topic.appended().copies > 0)
	require.Zero(m.t, m.s.parts.Budget.Used())
	m.nothingLeft()
}

func TestExactlyOnceAndCarrySurviveRandomFaults(t *testing.T) {
	t.Parallel()
	var runs, changed int
	for _, c := range []struct {
		name        string
		exactlyOnce bool
		carry       carryMode
	}{
		{"exactly-once", true, carryOff},
		{"carry", false, carryAll},
		{"both", true, carryAll},
		{"neither", false, carryOff},
		{"auto", false, carryAuto},
		{"auto and exactly-once", true, carryAuto},
	} {
		for _, seed := range writeSeeds(t) {
			t.Run(fmt.Sprint(c.name, " seed ", seed), func(t *testing.T) {
				withHarness(t, func(_ *testing.T, w *harness) {
					w.drawSettings(seed)
					w.drawSearch(seed)
					if seed%4 == 1 {
						w.source.TenantHeader = "trace"
					}
					m := newWriteModel(w, seed, c.exactlyOnce, c.carry)
					m.run()
					runs, changed = runs+1, changed+m.changed
				})
			})
		}
	}
	require.GreaterOrEqual(t, changed, runs, "too few changes were confirmed")
}

// A backlog in random due order is the worst case for the completed set: any prefix of the log
// that is sent on its own leaves as many exceptions as it has records.
func TestOverdueBacklogDrainsExactlyOnce(t *testing.T) {
	slow(t)
	for _, cause := range []string{"downtime", "pause", "at-least-once predecessor"} {
		for _, seed := range writeSeeds(t) {
			t.Run(fmt.Sprint(cause, " seed ", seed), func(t *testing.T) {
				withHarness(t, func(_ *testing.T, w *harness) { drainBacklog(w, seed, cause) })
			})
		}
	}
}

func drainBacklog(w *harness, seed uint64, cause string) {
	w.drawThresholds(seed)
	m := newWriteModel(w, seed, true, carryOff)
	w.rules.Retry, w.policy, m.switches, w.out.batchSize = false, nil, false, max(w.out.batchSize, 256)
	w.exactlyOnce = cause != "at-least-once predecessor"
	m.calm()
	if cause != "downtime" {
		m.limits.set("b", Limit{Paused: cause == "pause"})
		w.start()
	}
	for range 20 {
		for range 600 {
			m.put(delayHeaders([]string{"a", "b"}[m.r.IntN(2)], m.millis(60_000))...)
		}
		w.after(time.Second)
	}
	if !w.exactlyOnce { // This owner sends the first overdue records while still reading, and crashes with exceptions in its commit.
		m.ending(true)
		w.crash()
		w.after(time.Minute)
		w.start()
		w.after(m.millis(3000))
		m.ending(true)
		w.crash()
		w.exactlyOnce = true
	}
	if w.after(time.Minute); w.s == nil {
		w.start()
	}
	m.limits.set("b", []Limit{{}, {Rate: 500}}[m.r.IntN(2)])
	for range m.r.IntN(4) {
		w.after(m.millis(5000))
		m.ending(true)
		w.crash()
		w.start()
	}
	for i := 0; i == 0 || w.status().Committed < w.topic.logEnd(); i++ {
		require.Less(w.t, i, 200, "no progress after %d records: %+v %v", len(w.out.all()), w.status(), w.s.Troubles())
		w.after(5 * time.Second)
	}
	m.ending(false)
	m.verify()
	require.False(w.t, w.degraded(degradedCommitFull))
}
