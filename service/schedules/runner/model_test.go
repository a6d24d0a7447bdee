package runner

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"runtime"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/config"
	"delay-scheduler/delay"
	"delay-scheduler/internal/cron/spec"
	"delay-scheduler/internal/testing/testseed"
)

const (
	epoch     = 1_800_000_000_000
	maxMissed = 4
)

var modelLimits = config.Schedules{MissedAfter: 20 * time.Second, MaxMissed: maxMissed}.WithDefaults()

// change is a version as the oracle sees it. It runs at the multiples of period; 0 means never.
type change struct {
	from, period int64
	payload      string
}

// registration is a record as the oracle sees it.
type registration struct {
	spec.Definition
	period           int64
	invalid, deleted bool
}

func (r *registration) record() delay.Outgoing {
	if r.deleted {
		return spec.Tombstone("", r.Name)
	}
	return r.Record("")
}

// flight is a repair on its way to the log. It may arrive after any other record, and after its runner's crash.
type flight struct {
	delay.Outgoing
	basis int64 // the offset of its schedule's first record that may be unrepaired
}

type sent struct {
	at, skipped int64
	payload     string
}

// model is a log, a commit and the runs that were committed with it, as under exactly-once.
type model struct {
	*testing.T
	rng        *rand.Rand
	now, back  int64 // the runner's clock is behind by back
	log        []delay.Record
	offset     int64
	commit     string
	table      *table
	read       int64
	changes    map[string][]change
	latest     map[string]registration // what each schedule's producer wrote last
	inForce    map[string]registration
	byOperator map[string]bool // whose pause it is
	inFlight   []flight
	young      [][2]int64        // the basis and offset of each repair in the log
	unwritable bool              // repairs fail
	starts     []int64           // of the monthly schedules, as first written; a schedule's name is its index
	monthly    []spec.Definition // as last written
	downtimes  [][2]int64
	runs       map[string][]sent
}

func policyOf(name string) spec.Missed {
	return []spec.Missed{spec.MissedLatest, spec.MissedAll, spec.MissedNone}[name[0]%3]
}

func (m *model) progress() spec.WrittenRuns {
	p, err := spec.ReadProgress(m.commit, "id")
	require.NoError(m, err)
	return *p
}

func (m *model) append(out delay.Outgoing) {
	m.log = append(m.log, delay.Record{Offset: m.offset, Timestamp: m.now, Key: out.Key, Value: out.Value, Headers: out.Headers})
	m.offset++
}

// change makes a producer write something new.
func (m *model) change(name string, kind int) {
	r := registration{period: 1000 * []int64{1, 2, 5, 30}[m.rng.IntN(4)]}
	r.Definition = spec.Definition{
		Name: name, Target: "t", Value: []byte(strconv.Itoa(m.rng.IntN(3))), Missed: policyOf(name), Every: time.Duration(r.period) * time.Millisecond,
	}
	switch kind {
	case 0:
		r.Every, r.Cron = 0, fmt.Sprintf("*/%d * * * * *", r.period/1000)
	case 1:
		r.Paused = true
	case 2:
		r.Zone, r.invalid = "Mars/Olympus", true
	case 3:
		r.deleted = true
	}
	m.register(r)
}

func (m *model) register(r registration) {
	m.append(r.record())
	m.latest[r.Name] = r
	if r.invalid {
		return
	}
	if r.deleted {
		delete(m.byOperator, r.Name)
	}
	r.Paused = r.Paused || m.byOperator[r.Name]
	m.enforce(r)
}

// operate makes an operator pause, resume or edit a schedule, as the commands do.
func (m *model) operate(name string) {
	r, exists := m.inForce[name]
	if !exists || r.deleted {
		return
	}
	action := []string{"pause", "resume", "set"}[m.rng.IntN(3)]
	if action == "set" {
		r.Value = []byte("edited")
	} else {
		r.Paused = action == "pause"
		m.byOperator[name] = r.Paused
	}
	out := byOperator(r.record(), action)
	if r.Paused && !m.byOperator[name] {
		out = spec.KeepProducersPause(out)
	}
	m.append(out)
	m.enforce(r)
}

// registerMonthly creates a schedule whose start is about now, or writes one again as a replica would. Only its first run falls
// within the test.
func (m *model) registerMonthly() {
	i := len(m.starts) - m.rng.IntN(min(len(m.starts), 3)+1)
	if i == len(m.starts) {
		start := m.now + 1999 - m.rng.Int64N([]int64{4000, 80_000, 100_000_000}[m.rng.IntN(3)])
		m.monthly = append(m.monthly, spec.Definition{Name: strconv.Itoa(i), Target: "t", Every: month, Start: start})
		m.starts = append(m.starts, start)
		if m.now-start > 86_400_000 {
			m.starts[i] = 0
		}
	} else if d := &m.monthly[i]; m.rng.IntN(2) == 0 {
		d.Start = m.now + 1999 - m.rng.Int64N(4000)
	} else if m.rng.IntN(2) == 0 && max(d.Start, m.starts[i]) < m.now {
		m.append(spec.Tombstone("", d.Name))
	}
	m.append(m.monthly[i].Record(""))
}

// land appends a repair that is in flight.
func (m *model) land() {
	if len(m.inFlight) > 0 {
		i := m.rng.IntN(len(m.inFlight))
		m.append(m.inFlight[i].Outgoing)
		m.young = append(m.young, [2]int64{m.inFlight[i].basis, m.offset - 1})
		m.inFlight = slices.Delete(m.inFlight, i, i+1)
	}
}

// enforce tells the oracle of a new version.
func (m *model) enforce(r registration) {
	name := r.Name
	m.inForce[name] = r
	c := change{period: r.period, payload: string(r.Value)}
	if r.Paused || r.deleted {
		c.period = 0
	}
	p := m.progress() // The runs that are written already cannot be changed.
	if c.from = max(m.now, p.Time); p.Step != nil && spec.Hash(name) <= p.Step.Hash {
		c.from = max(c.from, p.Step.Until)
	}
	require.Less(m, c.from, m.now+spec.Notice.Milliseconds())
	m.changes[name] = append(m.changes[name], c)
}

// compact removes the versions that were replaced before the committed time. As the compaction lag ensures, it spares those that
// an unfinished repair follows.
func (m *model) compact() {
	log, p := slices.Clone(m.log), m.progress()
	offsets := p.OffsetsOr(0)
	below := min(offsets.Repair, offsets.First)
	for _, f := range m.inFlight {
		below = min(below, f.basis)
	}
	for _, repair := range m.young {
		if repair[1] >= offsets.Repair {
			below = min(below, repair[0])
		}
	}
	m.log = slices.DeleteFunc(m.log, func(old delay.Record) bool {
		done := p.Time
		if old.Key[0] <= '9' {
			done -= spec.Notice.Milliseconds() // A monthly schedule's start may be that much after its record.
		}
		return slices.ContainsFunc(log, func(r delay.Record) bool {
			return r.Offset > old.Offset && r.Offset < below && r.Timestamp < done && string(r.Key) == string(old.Key)
		})
	})
}

// settle lets the runner finish all repairs, and requires that each schedule's last record alone says what is in force.
func (m *model) settle(seed uint64) {
	m.back, m.unwritable = 0, false
	for m.round(false); len(m.inFlight) > 0; m.round(false) {
		for len(m.inFlight) > 0 {
			m.land()
		}
	}
	m.now += 4000
	m.round(false)
	require.Equal(m, m.offset, m.progress().Offsets.Repair, "seed %d", seed)
	compacted := tableOf(modelLimits, m.progress(), compactBelow(m.log, len(m.log)))
	for name, want := range m.inForce {
		e := compacted.entries[name]
		require.Equal(m, want.deleted, e == nil, "seed %d, schedule %s", seed, name)
		if e != nil {
			got := e.definition(name)
			require.Equal(m, want.Record(""), got.Record(""), "seed %d", seed)
		}
		require.Equal(m, m.byOperator[name], compacted.ledger.PausedByOperator(name), "seed %d, schedule %s", seed, name)
	}
}

func (m *model) round(mayCrash bool) {
	if m.table == nil {
		m.table, m.read = newTable(modelLimits, "source", m.progress()), 0
	}
	for i := range m.log {
		if rec := &m.log[i]; rec.Offset >= m.read {
			_ = m.table.apply(rec, rec.Timestamp)
		}
	}
	m.read = m.offset
	if !m.unwritable && len(m.inFlight) < 6 {
		repairs := m.table.repairs()
		slices.SortFunc(repairs, func(a, b delay.Outgoing) int { return bytes.Compare(a.Key, b.Key) })
		for _, r := range repairs {
			m.inFlight = append(m.inFlight, flight{r, m.table.progress.Offsets.Repair})
		}
	}
	for now := m.now - m.back; m.table.step != nil || m.table.begin(now, farFuture); {
		before, firstRuns := m.progress(), m.table.step.first
		b := m.table.take(1 + m.rng.IntN(6))
		if mayCrash && m.rng.IntN(12) == 0 {
			m.table = nil
			return
		}
		if !firstRuns && before.Step == nil && now-before.Time > 20_000 {
			m.downtimes = append(m.downtimes, [2]int64{before.Time, now})
		}
		m.commit = m.table.progress.Encode()
		for _, r := range b.runs {
			number := func(header string) int64 {
				n, _ := strconv.ParseInt(string(delay.Find(r.Headers, header)), 10, 64)
				return n
			}
			if firstRuns {
				require.GreaterOrEqual(m, number("deliver-at"), number("schedule-time"))
				require.LessOrEqual(m, number("deliver-at"), max(number("schedule-time"), m.now))
			} else {
				require.Equal(m, number("schedule-time"), number("deliver-at"))
			}
			m.runs[string(r.Key)] = append(m.runs[string(r.Key)], sent{number("schedule-time"), number("schedule-skipped"), string(r.Value)})
		}
	}
}

// expected walks through every second.
func (m *model) expected(name string, until int64) (runs []sent) {
	var all []sent
	for at := int64(epoch + 1000); at <= until; at += 1000 {
		var c change
		for _, next := range m.changes[name] {
			if next.from < at {
				c = next
			}
		}
		if c.period > 0 && at%c.period == 0 {
			all = append(all, sent{at: at, payload: c.payload})
		}
	}
	keep := map[spec.Missed]int{spec.MissedLatest: 1, spec.MissedAll: maxMissed}[policyOf(name)]
	var skipped int64
	for i, r := range all {
		if slices.ContainsFunc(m.downtimes, func(d [2]int64) bool { return r.at > d[0] && i+keep < len(all) && all[i+keep].at <= d[1] }) {
			skipped++
			continue
		}
		r.skipped, skipped = skipped, 0
		runs = append(runs, r)
	}
	return runs
}

func TestNoRunIsSkippedOrDuplicated(t *testing.T) {
	for seed := range testseed.Range(t, 80) {
		m := &model{
			T: t, rng: rand.New(rand.NewPCG(seed, 1)), now: epoch, commit: (&spec.WrittenRuns{TopicID: "id", Began: epoch, Time: epoch}).Encode(),
			changes: map[string][]change{}, latest: map[string]registration{}, runs: map[string][]sent{},
			inForce: map[string]registration{}, byOperator: map[string]bool{},
		}
		const names, unchanged = "abcdefghi", 3
		compacts := seed%2 == 1
		for _, name := range names {
			m.change(string(name), 4*m.rng.IntN(2))
		}
		for range 400 {
			m.now += m.rng.Int64N(900)
			i := m.rng.IntN(len(names))
			switch name, n := names[i:i+1], m.rng.IntN(135); {
			case n < 15 && i >= unchanged:
				m.change(name, m.rng.IntN(7))
			case n < 35:
				m.register(m.latest[name])
			case n < 38:
				m.now += m.rng.Int64N(40_000)
			case n < 40:
				m.back = m.rng.Int64N(2) * m.rng.Int64N(30_000)
			case n < 44:
				m.table = nil
			case n < 48 && compacts:
				m.compact()
			case n >= 133:
				m.unwritable = !m.unwritable
			case n >= 118:
				m.land()
			case n >= 110:
				m.registerMonthly()
			case n >= 100 && i >= unchanged:
				m.operate(name)
			default:
				m.round(true)
			}
		}
		m.settle(seed)
		for i, start := range m.starts {
			var want []sent
			if start != 0 {
				want = []sent{{at: start}}
			}
			require.Equal(t, want, m.runs[strconv.Itoa(i)], "seed %d, monthly schedule %d", seed, i)
		}
		require.GreaterOrEqual(t, m.progress().Time, m.now)
		for i, name := range names {
			want, got := m.expected(string(name), m.progress().Time), m.runs[string(name)]
			if policyOf(string(name)) == spec.MissedNone && (compacts || i >= unchanged) { // The count needs the earlier versions.
				for _, runs := range [][]sent{want, got} {
					for i := range runs {
						runs[i].skipped = 0
					}
				}
			}
			require.Equal(t, want, got, "seed %d, schedule %c", seed, name)
		}
	}
}

func TestScheduleUsesAtMost200BytesBesidesItsDefinition(t *testing.T) {
	const n = 100_000
	live := func() uint64 {
		var stats runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&stats)
		return stats.HeapAlloc
	}
	before, payload := live(), 0
	table := newTable(modelLimits, "source", spec.WrittenRuns{Time: epoch})
	for i := range n {
		d := spec.Definition{Name: "customer-" + strconv.Itoa(i), Target: "reports", Cron: fmt.Sprintf("%d 2 * * *", i%60), Value: make([]byte, 100)}
		out := d.Record("")
		require.Nil(t, table.apply(&delay.Record{Key: out.Key, Value: out.Value, Headers: out.Headers}, epoch))
		payload += d.Size()
	}
	each := (int(live()-before) - payload) / n
	t.Logf("%d bytes for each schedule", each)
	require.LessOrEqual(t, each, 200)
	require.Equal(t, n, table.counts.valid)
}
