package pendingstore

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// addBacklogs adds due records for each target in turn, which take a third of the budget.
func (m *model) addBacklogs(targets ...string) {
	for i := range int(m.cfg.Budget.Limit() / 3 / 1000) {
		m.add(targets[i%len(targets)], 1000, 900)
	}
	m.SetTime(2000, time.Second)
	m.Pop(m.now)
}

func (m *model) refuseAll() {
	m.EachLane(func(l *Lane) { l.Sent(0, m.due.boot) })
	m.SetTime(m.now, m.due.boot+refusingAfter)
}

func TestHeadroomIsKeptForSeveralBacklogsAndThenReturned(t *testing.T) {
	for name, c := range map[string]struct {
		targets                  []string
		outage, refused, expects bool
	}{
		"outage":             {targets: []string{"a", "b"}, outage: true, expects: true},
		"failing targets":    {targets: []string{"a", "b"}, refused: true, expects: true},
		"burst":              {targets: []string{"a", "b"}},
		"one failing target": {targets: []string{"a"}, outage: true, refused: true},
	} {
		m := newModel(t, 1<<20)
		if c.outage {
			m.allowLogOrder(2000)
		}
		m.addBacklogs(c.targets...)
		if c.refused {
			m.refuseAll()
			m.evictor.evict(1, m.now)
		}
		m.KeepHeadroom(false)
		require.Equal(t, c.expects, m.mem.headroom > 0, name)

		for m.Offsets().Pending() > 0 {
			m.step(faults{}, maxPrefetch)
		}
		m.KeepHeadroom(false)
		require.Zero(t, m.cfg.Budget.Used(), name)
	}
}

func TestFailingLanesLoseTheirPayloadsTogether(t *testing.T) {
	m := newModel(t, 1<<20)
	m.addBacklogs("a", "b", "c")
	m.refuseAll()
	m.evictor.evict(1, m.now)
	for _, l := range m.due.active {
		require.Positive(t, l.evicted.keys.Len(), l.Target)
	}
}

func TestLanesShareTheSpareEntries(t *testing.T) {
	m := newModel(t, 1<<20)
	alone := m.due.spareEntries()
	m.addBacklogs("a", "b", "c")
	require.Equal(t, alone/3, m.due.spareEntries())
}

// Those payloads leave in due order, which frees hardly a page until most are gone.
func TestHeadroomIsKeptWhileSendingWaitsForTheReader(t *testing.T) {
	m := newStrictModel(t)
	m.SetSending(false)
	for due := range int64(100) {
		m.add("a", due, 10_000)
		m.KeepHeadroom(true)
	}
	require.Positive(t, m.mem.headroom)

	m.SetSending(true)
	m.KeepHeadroom(false)
	require.Zero(t, m.mem.headroom, "without the cache, smaller passes would read more")
}
