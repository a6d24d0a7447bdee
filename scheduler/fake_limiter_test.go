package scheduler

import (
	"sync"
	"time"
)

// fakeLimiter is a token bucket for each target, with a tenth of a second of burst.
type fakeLimiter struct {
	mu      sync.Mutex
	targets map[string]*fakeLimit
}

type fakeLimit struct {
	Limit

	tokens float64
	at     time.Duration
}

// limits gives the next scheduler a limiter.
func (w *harness) limits() *fakeLimiter {
	l := &fakeLimiter{targets: map[string]*fakeLimit{}}
	w.limiter = l
	return l
}

func (f *fakeLimiter) set(target string, l Limit) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.targets[target] = &fakeLimit{Limit: l}
}

func (f *fakeLimiter) Take(target string, n int, now time.Duration) (int, Limit) {
	f.mu.Lock()
	defer f.mu.Unlock()
	l := f.targets[target]
	switch {
	case l == nil || l.Limit == Limit{}:
		return n, Limit{}
	case l.Paused:
		return 0, l.Limit
	}
	l.tokens, l.at = min(l.tokens+l.Rate*(now-l.at).Seconds(), max(l.Rate/10, 1)), now
	n = min(n, int(l.tokens))
	l.tokens -= float64(n)
	return n, l.Limit
}

func (f *fakeLimiter) GiveBack(target string, n int) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if l := f.targets[target]; l != nil {
		l.tokens += float64(n)
	}
}

func (f *fakeLimiter) Paused(target string) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.targets[target] != nil && f.targets[target].Paused
}

func (*fakeLimiter) KnowsPauses() bool { return true }

func (*fakeLimiter) Pace(string) Pace { return nil }
