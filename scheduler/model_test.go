package scheduler

import (
	"flag"
	"fmt"
	"math"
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

var seeds = flag.Uint64("seeds", 12, "runs of the lifecycle model test")

const notEver = math.MaxInt64

// modelRecord is what the producers know of a record. Times are in epoch ms.
type modelRecord struct {
	target       string
	due, expires int64
	tooLong      bool  // its delay exceeds the maximum under the stricter of the test's rules
	cancelledAt  int64 // when its cancel, replacement or control record was appended
	byNameAt     int64 // like cancelledAt, ignoring control records
	confirmedAt  int64 // when a receipt called it cancelled
}

// nameUse is a record with a delay-name or a delay-cancel.
type nameUse struct {
	offset, at int64 // at is when it was appended
	key        string
	perKey     bool
	reread     bool // an owner may have read it under another scope, without committing that
}

// lifecycleModel drives the real loop and codec, and judges what was sent from the log alone.
type lifecycleModel struct {
	*harness

	r        *rand.Rand
	limits   *fakeLimiter
	graceful bool // no event that allows a duplicate is generated
	gaps     bool // the log has long runs of offsets without records
	records  map[int64]*modelRecord
	names    map[string][]*nameUse
	rescopes bool              // the scope of names changes, and records have null headers
	controls map[int64][]int64 // control records without a receipt so far
	starts   []int64           // start times of the processes
	crashes  []int64
	forgot   int64 // the last loss of the commit or change of rules
}

func sorted(offsets []int64) []int64 { return slices.Sorted(slices.Values(offsets)) }

func (m *lifecycleModel) now() int64 { return time.Now().UnixMilli() }

func (m *lifecycleModel) millis(below int) time.Duration {
	return time.Duration(m.r.IntN(below)) * time.Millisecond
}

// putNamed appends a record that uses a name. Each name has two keys.
func (m *lifecycleModel) putNamed(name int, kind string, headers []delay.Header) int64 {
	key, text := strconv.Itoa((name+m.r.IntN(2))%int(m.topic.keys)), strconv.Itoa(name)
	at := m.topic.putKeyed(key, m.withNulls(append(headers, header(kind, text)))...)
	m.names[text] = append(m.names[text], &nameUse{offset: at, at: m.now(), key: key, perKey: m.source.NamesPerKey})
	return at
}

func (m *lifecycleModel) withNulls(headers []delay.Header) []delay.Header {
	if m.rescopes && m.r.IntN(4) == 0 {
		return append(headers, null([]string{"delay-name", "delay-cancel", "deliver-at"}[m.r.IntN(3)]))
	}
	return headers
}

// rescope chooses the next process's scope of names. It applies to the records that the commit leaves open.
func (m *lifecycleModel) rescope() {
	perKey := m.r.IntN(2) == 0
	m.source.NamesPerKey = perKey
	committed, metadata, _ := m.group.committed()
	set, _ := offset.Decode(metadata, m.group.topicID, committed) // nil if the commit is lost
	_, from := set.Readings(perKey, m.topic.end).Scope()
	for _, uses := range m.names {
		for _, use := range uses {
			if use.offset >= max(from, committed) && use.perKey != perKey {
				use.perKey, use.reread = perKey, true
			}
		}
	}
}

// endNames notes when each named record was first cancelled or replaced.
func (m *lifecycleModel) endNames() {
	for _, uses := range m.names {
		for i, use := range uses {
			for _, later := range uses[i+1:] {
				rec, sameKey := m.records[use.offset], use.key == later.key
				if rec == nil || !sameKey && (use.perKey || later.perKey) {
					continue
				}
				if rec.cancelledAt = min(rec.cancelledAt, later.at); sameKey || !use.reread && !later.reread {
					rec.byNameAt = min(rec.byNameAt, later.at)
				}
			}
		}
	}
}

func (m *lifecycleModel) produce(n, names int) {
	if m.gaps && m.r.IntN(3) == 0 {
		m.topic.skip(5000) // An offset gap that is long enough for commits to list it as a skip range.
	}
	for range n {
		name, kind := m.r.IntN(names), m.r.IntN(100)
		if kind < 25 {
			m.putNamed(name, "delay-cancel", nil)
			continue
		}
		wait := m.millis([]int{500, 5000, 30_000}[m.r.IntN(3)])
		rec := &modelRecord{
			target: []string{"a", "a", "b", "picky"}[m.r.IntN(4)], due: m.now() + wait.Milliseconds(), tooLong: wait > 20*time.Second,
			expires: notEver, cancelledAt: notEver, byNameAt: notEver, confirmedAt: notEver,
		}
		headers := delayHeaders(rec.target, wait)
		if m.r.IntN(10) == 0 {
			rec.expires = rec.due + m.r.Int64N(6000) - 1000
			headers = append(headers, header("delay-expires-at", strconv.FormatInt(rec.expires, 10)))
		}
		if kind < 80 {
			m.records[m.putNamed(name, "delay-name", headers)] = rec
		} else {
			m.records[m.topic.put(m.withNulls(headers)...)] = rec
		}
	}
}

func (m *lifecycleModel) cancelByPosition() {
	var offsets []int64
	for at := max(m.topic.end-2000, 0); at < m.topic.end; at++ {
		if rec := m.records[at]; rec != nil && m.r.IntN(20) == 0 {
			offsets, rec.cancelledAt = append(offsets, at), min(rec.cancelledAt, m.now())
		}
	}
	if len(offsets) > 0 {
		m.controls[m.control(offsets...)] = offsets
	}
}

func (m *lifecycleModel) readReceipts() {
	for control, offsets := range m.controls {
		for i, outcome := range m.receipt(control, len(offsets)) {
			if rec := m.records[offsets[i]]; outcome == offset.Cancelled {
				rec.confirmedAt = min(rec.confirmedAt, m.now())
			}
			delete(m.controls, control)
		}
	}
}

// down stops the process, and produces until the next one starts.
func (m *lifecycleModel) down(crash bool, meanwhile func()) {
	if !crash {
		<-m.stopping(time.Minute)
	} else {
		m.crashes = append(m.crashes, m.now())
	}
	m.crash()
	if meanwhile(); m.rescopes {
		m.rescope()
	}
	m.produce(m.r.IntN(1500), 2000)
	m.after(time.Millisecond + m.millis(8000))
	m.starts = append(m.starts, m.now())
	m.start()
}

func (m *lifecycleModel) changeRules() {
	rules := *m.rules
	rules.MaxDelay = map[bool]time.Duration{true: 20 * time.Second, false: time.Hour}[rules.MaxDelay > time.Minute]
	m.rules, m.source.Fingerprint = &rules, uint64(rules.MaxDelay/time.Second)<<32
}

// loseCommit makes the next owner hold the overdue records. The floor is lost with the commit.
func (m *lifecycleModel) loseCommit() {
	m.group.mu.Lock()
	defer m.group.mu.Unlock()
	m.group.offset, m.group.metadata, m.group.keptFor, m.forgot = -1, "", time.Millisecond, m.now()
	clear(m.controls)
	for _, rec := range m.records {
		rec.confirmedAt = notEver
	}
}

func (m *lifecycleModel) acceptHold() {
	if all := m.s.Partitions(); len(all) == 1 && all[0].Held != nil {
		m.decide(0)
	}
}

func (m *lifecycleModel) disturb() {
	switch event := m.r.IntN(40); {
	case event < 2:
		m.down(false, func() {})
	case event < 5:
		m.rebalanceGroup(m.millis(3000), true)
	case event < 9:
		m.cancelByPosition()
	case event < 13:
		m.limits.set("b", []Limit{{}, {}, {Paused: true}, {Rate: 100}}[m.r.IntN(4)])
	case event < 17:
		m.failAtRandom(m.r)
	case event < 21:
		m.allWell()
	case event < 25:
		open := m.r.IntN(3) == 0
		m.topic.change(func() {
			if !open {
				m.topic.openAt = 0
			} else if m.topic.openAt == 0 {
				m.topic.openAt = m.topic.end
			}
		})
	case m.graceful:
	case event < 29:
		m.down(true, func() {})
	case event < 30:
		m.down(true, m.changeRules)
	case event < 31:
		m.down(true, m.loseCommit)
	case event < 33:
		m.rebalanceGroup(time.Minute, false)
		m.produce(200, 2000)
		m.after(m.millis(3000))
		m.regain()
	case event < 37:
		m.acceptHold()
	}
}

// mayRepeat reports whether at-least-once delivery allows a duplicate of a record that was sent at the given time.
func (m *lifecycleModel) mayRepeat(at int64) bool {
	window := (2*time.Second + m.out.ack).Milliseconds()
	return at <= m.forgot || slices.ContainsFunc(m.crashes, func(crash int64) bool { return at <= crash && crash <= at+window })
}

func (m *lifecycleModel) verify() {
	m.requireIntact()
	m.endNames()
	t, last := m.t, map[int64]int64{}
	for _, s := range m.out.all() {
		rec, at := m.records[s.offset], s.at.UnixMilli()
		if rec == nil {
			t.Fatalf("offset %d is a cancel or a control record, and went to %s", s.offset, s.target)
		}
		started := m.starts[max(len(slices.DeleteFunc(slices.Clone(m.starts), func(start int64) bool { return start > at }))-1, 0)]
		previous, repeated := last[s.offset]
		// A record that is refused for its delay does not wait for its due time. Nor does one that expires first.
		refused := s.target == "dlq" && (rec.tooLong || rec.expires < rec.due)
		fault := m.latenessFault(s, rec.due, rec.expires)
		switch {
		case at > rec.confirmedAt:
			fault = "was sent after its cancellation was confirmed"
		case rec.byNameAt < rec.due && !refused, rec.byNameAt < started && at >= started:
			fault = "was cancelled in time"
		case at < rec.due && !refused:
			fault = "was sent early"
		case s.target == "dlq" && rec.target != "picky" && !refused && at <= m.lastSendTime(rec.due, rec.expires):
			fault = "was dead-lettered without a reason"
		case repeated && !m.mayRepeat(previous):
			fault = fmt.Sprint("was already sent at ", previous)
		}
		if last[s.offset] = at; fault != "" {
			t.Fatalf("offset %d went to %s at %d, but %s: %+v", s.offset, s.target, at, fault, *rec)
		}
	}
	cancelled := 0
	for at, rec := range m.records {
		if _, sent := last[at]; !sent && rec.cancelledAt == notEver {
			t.Fatalf("offset %d is lost: %+v", at, *rec)
		} else if !sent {
			cancelled++
		}
	}
	require.Positive(t, cancelled)
}

func TestTimelyCancelWinsUnderRandomFaults(t *testing.T) {
	t.Parallel()
	for seed := range testseed.Range(t, *seeds) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			withHarness(t, func(t *testing.T, w *harness) {
				r := rand.New(rand.NewPCG(seed, 20))
				m := &lifecycleModel{
					harness: w, r: r, limits: w.limits(), graceful: seed%3 == 0, gaps: seed%2 == 1, rescopes: seed%4 < 3,
					records: map[int64]*modelRecord{}, names: map[string][]*nameUse{}, controls: map[int64][]int64{},
				}
				w.in2003()
				w.maybeFaultyCache(seed)
				w.drawSettings(seed)
				w.drawSearch(seed)
				w.topic.keys, w.limit = 20, []int64{small / 2, small, 2 * small, 64 << 20}[r.IntN(4)]
				w.topic.fetchTime, w.topic.recall.wait, w.out.ack = m.millis(300), m.millis(100), time.Millisecond+m.millis(300)
				m.starts = append(m.starts, m.now())
				w.start()
				for range 80 {
					m.produce(r.IntN(200), 2000)
					m.disturb()
					w.after(time.Millisecond + m.millis(1000))
					m.readReceipts()
				}
				w.allWell()
				m.limits.set("b", Limit{})
				w.topic.change(func() { w.topic.openAt = 0 })
				for minutes := 0; minutes < 2 || w.status().Committed < w.topic.end; minutes++ {
					require.Less(t, minutes, 120, "no progress: %+v", w.status())
					m.acceptHold()
					w.after(time.Minute)
				}
				m.verify()
				w.after(2 * receiptsKeptFor)
				require.Equal(t, 1, w.commitVersion())
				require.Zero(t, w.s.parts.Budget.Used())
				w.nothingLeft()
			})
		})
	}
}
