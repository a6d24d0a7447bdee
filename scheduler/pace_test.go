package scheduler

import (
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// fakePacer allows one record for each interval, to the target "a".
type fakePacer struct {
	*fakeLimiter
	interval time.Duration

	mu          sync.Mutex
	next        time.Duration
	sent        int
	mostWaiting int
}

func (f *fakePacer) Pace(target string) Pace {
	if target != "a" {
		return nil
	}
	return fakePace{f}
}

type fakePace struct{ f *fakePacer }

func (p fakePace) Take(_, waiting int, now time.Duration) (may int, limit Limit, again time.Duration) {
	p.f.mu.Lock()
	defer p.f.mu.Unlock()
	if p.f.mostWaiting = max(p.f.mostWaiting, waiting); now >= p.f.next {
		may, p.f.next = 1, now+p.f.interval
	}
	return may, Limit{Rate: 1 / p.f.interval.Seconds()}, p.f.next
}

func (p fakePace) Sent(n int, _ time.Duration) {
	p.f.mu.Lock()
	defer p.f.mu.Unlock()
	p.f.sent += n
}

func (fakePace) Weigh(float64) {}

func TestRecordsAreSentWhenRateLimiterAllows(t *testing.T) {
	withHarness(t, func(t *testing.T, w *harness) {
		pacer := &fakePacer{fakeLimiter: w.limits(), interval: 70 * time.Millisecond} // not a multiple of admission.Tick
		w.limiter = pacer
		for range 100 {
			w.topic.add("a", time.Second)
			w.topic.add("b", time.Second)
		}
		w.start()
		w.after(time.Second + 50*pacer.interval - time.Millisecond)
		require.Len(t, w.sentTo("a"), 50)
		require.Len(t, w.sentTo("b"), 100)
		w.after(time.Minute)
		w.once(200)
		pacer.mu.Lock()
		defer pacer.mu.Unlock()
		require.Equal(t, []int{100, 100}, []int{pacer.sent, pacer.mostWaiting})
	})
}
