package runner

import (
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
	"delay-scheduler/internal/schedules/spec"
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

type sent struct {
	at, skipped int64
	payload     string
}

// model is a log, a commit and the runs that were committed with it, as under exactly-once.
type model struct {
	*testing.T
	rng       *rand.Rand
	now, back int64 // the runner's clock is behind by back
	log       []delay.Record
	offset    int64
	commit    string
	table     *table
	read      int64
	changes   map[string][]change
	latest    map[string]delay.Outgoing
	downtimes [][2]int64
	runs      map[string][]sent
}

func policyOf(name string) spec.Missed {
	return []spec.Missed{spec.MissedLatest, spec.MissedAll, spec.MissedNone}[name[0]%3]
}

func (m *model) progress() spec.Progress {
	p, err := spec.ReadProgress(m.commit, "id")
	require.NoError(m, err)
	return *p
}

func (m *model) append(out delay.Outgoing) {
	m.log = append(m.log, delay.Record{Offset: m.offset, Timestamp: m.now, Key: out.Key, Value: out.Value, Headers: out.Headers})
	m.offset++
	m.latest[string(out.Key)] = out
}

func (m *model) change(name string, kind int) {
	c := change{period: 1000 * []int64{1, 2, 5, 30}[m.rng.IntN(4)], payload: strconv.Itoa(m.rng.IntN(3))}
	d := spec.Definition{Name: name, Target: "t", Value: []byte(c.payload), Missed: policyOf(name), Every: time.Duration(c.period) * time.Millisecond}
	switch kind {
	case 0:
		d.Every, d.Cron = 0, fmt.Sprintf("*/%d * * * * *", c.period/1000)
	case 1:
		d.Paused, c.period = true, 0
	case 2:
		d.Zone, c.period = "Mars/Olympus", 0
	}
	out := d.Record("")
	if kind == 3 {
		out, c.period = spec.Tombstone("", name), 0
	}
	m.append(out)
	p := m.progress() // The runs that are written already cannot be changed.
	if c.from = max(m.now, p.Time); p.Step != nil && spec.Hash(name) <= p.Step.Hash {
		c.from = max(c.from, p.Step.Until)
	}
	require.Less(m, c.from, m.now+spec.Notice.Milliseconds())
	m.changes[name] = append(m.changes[name], c)
}

// compact removes the versions that were replaced before the committed time.
func (m *model) compact() {
	log, done := slices.Clone(m.log), m.progress().Time
	m.log = slices.DeleteFunc(m.log, func(old delay.Record) bool {
		return slices.ContainsFunc(log, func(r delay.Record) bool {
			return r.Offset > old.Offset && r.Timestamp < done && string(r.Key) == string(old.Key)
		})
	})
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
	for now := m.now - m.back; m.table.step != nil || m.table.begin(now, farFuture); {
		before := m.progress()
		b := m.table.take(1 + m.rng.IntN(6))
		if mayCrash && m.rng.IntN(12) == 0 {
			m.table = nil
			return
		}
		if before.Step == nil && now-before.Time > 20_000 {
			m.downtimes = append(m.downtimes, [2]int64{before.Time, now})
		}
		m.commit = m.table.progress.Encode()
		for _, r := range b.runs {
			number := func(header string) int64 {
				n, _ := strconv.ParseInt(string(delay.Find(r.Headers, header)), 10, 64)
				return n
			}
			require.Equal(m, number("schedule-time"), number("deliver-at"))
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
			T: t, rng: rand.New(rand.NewPCG(seed, 1)), now: epoch, commit: (&spec.Progress{TopicID: "id", Began: epoch, Time: epoch}).Encode(),
			changes: map[string][]change{}, latest: map[string]delay.Outgoing{}, runs: map[string][]sent{},
		}
		const names, unchanged = "abcdefghi", 3
		compacts := seed%2 == 1
		for _, name := range names {
			m.change(string(name), 4*m.rng.IntN(2))
		}
		for range 300 {
			m.now += m.rng.Int64N(900)
			i := m.rng.IntN(len(names))
			switch name, n := names[i:i+1], m.rng.IntN(100); {
			case n < 15 && i >= unchanged:
				m.change(name, m.rng.IntN(7))
			case n < 35:
				m.append(m.latest[name])
			case n < 38:
				m.now += m.rng.Int64N(40_000)
			case n < 40:
				m.back = m.rng.Int64N(2) * m.rng.Int64N(30_000)
			case n < 44:
				m.table = nil
			case n < 48 && compacts:
				m.compact()
			default:
				m.round(true)
			}
		}
		m.back = 0
		m.round(false)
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
	table := newTable(modelLimits, "source", spec.Progress{Time: epoch})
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
