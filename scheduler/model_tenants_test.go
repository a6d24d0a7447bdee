package scheduler

import (
	"fmt"
	"math/rand/v2"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/bucket"
	"delay-scheduler/delay"
	"delay-scheduler/internal/testing/testseed"
)

// tenantModel crosses tenants with cancels, expiry, carry, payloads beyond memory, failing targets, rebalances and crashes.
type tenantModel struct {
	*verifier

	r        *rand.Rand
	limits   *fakeLimiter
	tenants  *fakeTenants
	count    int // of tenants
	expires  bool
	names    []int64              // the first offsets of the named records, which are their names
	pausedAt map[string]time.Time // guarded by out.mu
}

func (m *tenantModel) millis(below int) time.Duration {
	return time.Duration(m.r.IntN(below)) * time.Millisecond
}

// tenantOfKey gives half of the keys to one tenant, and some to none.
func (m *tenantModel) tenantOfKey(key int64) string {
	switch {
	case key%2 == 0:
		return "0"
	case key%16 == 1:
		return ""
	}
	return strconv.Itoa(int(key/2) % m.count)
}

func (m *tenantModel) produce(n int) {
	together := leastOrderWait + m.millis(10_000)
	for range n {
		at := m.topic.logEnd()
		if len(m.names) > 0 && m.r.IntN(20) == 0 {
			i := m.r.IntN(len(m.names))
			m.cancel(strconv.FormatInt(m.names[i], 10), m.names[i])
			m.names = append(m.names[:i], m.names[i+1:]...)
			continue
		}
		wait := oneOf(m.r, together, together, leastOrderWait+m.millis(20_000))
		headers := append(delayHeaders(oneOf(m.r, "a", "a", "a", "b"), wait), header("padding", strings.Repeat("x", m.r.IntN(2000))))
		if tenant := m.tenantOfKey(at % m.topic.keys); tenant != "" {
			headers = append(headers, header("tenant", tenant))
		}
		if m.r.IntN(5) == 0 {
			headers = append(headers, header("delay-name", strconv.FormatInt(at, 10)))
			m.names = append(m.names, at)
		}
		if m.expires && m.r.IntN(10) == 0 {
			headers = append(headers, header("delay-expires-at", strconv.FormatInt(nowMilli()+(wait+m.millis(5000)).Milliseconds(), 10)))
		}
		m.put(headers...)
	}
}

func (m *tenantModel) pause(tenant string, paused bool) {
	m.tenants.pause(tenant, paused)
	m.out.set(func() {
		if _, was := m.pausedAt[tenant]; paused && !was {
			m.pausedAt[tenant] = time.Now()
		} else if !paused {
			delete(m.pausedAt, tenant)
		}
	})
}

// arrived allows for the records that a transaction had collected before their tenant was paused.
func (m *tenantModel) arrived(target string, e bucket.Entry) {
	since, paused := m.pausedAt[string(e.Message.Header("tenant"))]
	grace := time.Duration(0)
	if m.exactlyOnce {
		grace = time.Second
	}
	if paused && target == "a" && time.Since(since) > grace {
		m.t.Errorf("offset %d was sent %v after its tenant was paused", e.Offset, time.Since(since))
	}
}

func (m *tenantModel) disturb() {
	target := oneOf(m.r, "a", "a", "b")
	switch event := m.r.IntN(24); {
	case event < 3:
		if event > 0 {
			<-m.stopping(time.Minute)
		} else {
			m.crashes = append(m.crashes, nowMilli())
		}
		m.crash()
		m.produce(m.r.IntN(300))
		m.after(m.millis(20_000))
		m.start()
	case event < 4:
		m.rebalanceGroup(m.millis(3000)+time.Second, true)
	case event < 5:
		m.rebalanceGroup(time.Minute, false)
		m.produce(m.r.IntN(300))
		m.after(m.millis(15_000))
		m.regain()
	case event < 10:
		m.limits.set(target, oneOf(m.r, Limit{}, Limit{Paused: true}, Limit{Rate: 20}, Limit{Rate: 200}))
	case event < 13:
		refuse, bounce := m.r.IntN(4) == 0, m.r.IntN(5)
		m.out.set(func() { m.out.refuse[target], m.out.bounce[target] = refuse, bounce })
	case event < 16:
		m.isolate(oneOf(m.r, nil, []delay.Part{{Index: m.r.Int32N(3), Of: 3}})...)
	case event < 21:
		m.pause(strconv.Itoa(m.r.IntN(4)), m.r.IntN(2) == 0)
	}
}

// requireKeysInOrder compares first deliveries. It leaves out what the manual exempts: carried copies among records with one due
// time, named records that wait for a search, and due order in a backlog without that promise.
func (m *tenantModel) requireKeysInOrder() {
	type queue struct {
		target, key string
		due         int64
	}
	seen := map[int64]bool{}
	last, lastBinding := map[queue]sent{}, map[queue]sent{}
	dueOrder := m.source.DueOrder && !m.expires && !m.source.Carry
	for _, s := range m.out.all() {
		first := firstOffset(s.message.Value())
		repeated := seen[first]
		seen[first] = true
		if repeated || s.target == "dlq" || first != s.offset {
			continue
		}
		q := queue{target: s.target, key: string(s.message.Key())}
		if !dueOrder {
			q.due = s.due
		}
		overtaker, ok := last[q]
		if s.message.Named() && m.searchTakes > 0 {
			overtaker, ok = lastBinding[q]
		}
		if key := (bucket.Key{Due: s.due, Offset: s.offset}); ok && key.Less(bucket.Key{Due: overtaker.due, Offset: overtaker.offset}) {
			m.t.Fatalf("offset %d of %q was sent at %d, after offset %d at %d: %v, %v",
				s.offset, tenantOf(s), s.at.UnixMilli(), overtaker.offset, overtaker.at.UnixMilli(), m.records[first], m.records[overtaker.offset])
		}
		if before, ok := last[q]; !ok || (bucket.Key{Due: before.due, Offset: before.offset}).Less(bucket.Key{Due: s.due, Offset: s.offset}) {
			last[q] = s
		}
		if s.message.Named() {
			lastBinding[q] = s
		}
	}
}

func TestTenantsSurviveRandomFaults(t *testing.T) {
	slow(t)
	for seed := range testseed.Range(t, *seeds) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			withHarness(t, func(t *testing.T, w *harness) {
				r := rand.New(rand.NewPCG(seed, 31))
				w.in2003()
				m := &tenantModel{
					verifier: newVerifier(w), r: r, limits: w.limits(), tenants: w.tenants(),
					count: oneOf(r, 3, 40, 400), expires: r.IntN(3) == 0, pausedAt: map[string]time.Time{},
				}
				m.tenants.rates = oneOf(r, map[string]int{}, map[string]int{"0": 30}, map[string]int{"0": 100, "*": 5})
				w.drawThresholds(seed)
				w.drawSearch(seed)
				w.maybeFaultyCache(seed)
				if r.IntN(3) == 0 {
					w.carrying(2 * time.Minute)
				}
				w.exactlyOnce, w.out.ordered, w.out.arrive = r.IntN(2) == 0, true, m.arrived
				w.topic.keys, w.limit = int64(4*m.count), oneOf[int64](r, 512<<10, 1<<20, 64<<20)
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
				for i := range 4 {
					m.pause(strconv.Itoa(i), false)
				}
				m.finish(5 * time.Minute)
				m.requireKeysInOrder()
				w.requireRatesKept(m.tenants)
				w.requireNoTenantsLeft(m.tenants)
				require.NotEmpty(t, w.sentByTenant()["0"])
			})
		})
	}
}
