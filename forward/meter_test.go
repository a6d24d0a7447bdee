package forward

import (
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/bucket"
)

type counts struct{ inFlight, produced int }

// fakeMeter counts the records of all targets.
type fakeMeter struct {
	mu sync.Mutex
	counts
}

func (m *fakeMeter) Begin(n int) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.inFlight += n
}

func (m *fakeMeter) End(n int, produced bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.inFlight -= n; produced {
		m.produced += n
	}
}

func (m *fakeMeter) get() counts {
	synctest.Wait()
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.counts
}

func (w *world) metered() (*fakeMeter, *Port) {
	m := &fakeMeter{}
	w.f.UseMeters(func(string) Meter { return m })
	p := w.open("a-delay", 0)
	p.Expect("orders")
	p.Expect("a-dlq")
	synctest.Wait()
	return m, p
}

func TestRateLimitCountsAcksThatArriveAfterPortCloses(t *testing.T) {
	inBubble(t, Options{}, []string{"orders"}, func(w *world) {
		w.cluster.set("orders", func(t *topic) { t.delay = time.Second })
		m, p := w.metered()
		require.Equal(t, 3, p.Send("orders", entries(0, 3, 1)))
		p.Close()
		require.Equal(t, counts{inFlight: 3}, m.get())
		pass(time.Second)
		require.Equal(t, counts{produced: 3}, m.get())
	})
}

func TestSendsToDLQAreNotChargedToRateLimit(t *testing.T) {
	for _, dlqDown := range []bool{false, true} {
		inBubble(t, Options{}, []string{"orders", "a-dlq"}, func(w *world) {
			m, p := w.metered()
			w.cluster.set("orders", func(t *topic) { t.limit = 10 })
			w.cluster.set("a-dlq", func(t *topic) { t.down = dlqDown })
			require.Equal(t, 1, p.SendDeadLetters([]bucket.Entry{refusedEntry(0)}))
			synctest.Wait()
			drain(p)
			require.Equal(t, 3, p.Send("orders", []bucket.Entry{entry(1, 1), entry(2, 100), refusedEntry(3)}))
			require.Equal(t, counts{produced: 2}, m.get())
			p.Close()
		})
	}
}

func TestRateLimitCountsRecordsUntilTransactionEnds(t *testing.T) {
	inBubble(t, Options{Transactional: true}, []string{"orders"}, func(w *world) {
		m, p := w.metered()
		require.Equal(t, 3, p.Send("orders", entries(0, 3, 1)))
		require.Equal(t, counts{inFlight: 3}, m.get())
		sealed := p.Seal(p.Batch(nil)[1].Key())
		require.Equal(t, counts{inFlight: 2}, m.get())
		txnWorld{world: w}.answer(append(sealed, sealed...), nil, errAborted, nil)
		require.Equal(t, counts{produced: 2}, m.get())
	})
}
