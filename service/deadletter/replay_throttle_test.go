package deadletter

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/delay"
)

// fakeControls lets a record through to the target a one second after the last one's outcome, and can pause it.
type fakeControls struct {
	paused   atomic.Bool
	unshared atomic.Bool
	next     time.Time
	taken    bool
	open     int
	tenants  func() TenantFilter
}

func (c *fakeControls) Read(context.Context) (TargetRules, error) { return c, nil }
func (c *fakeControls) Current() TargetRules                      { return c }
func (c *fakeControls) Unread(context.Context, []string) []string { return nil }
func (c *fakeControls) Close()                                    { c.open-- }

func (c *fakeControls) Throttle() Throttle {
	c.open++
	return c
}

func (c *fakeControls) PausedTenants(context.Context) (TenantFilter, error) {
	if c.tenants == nil {
		return nil, nil
	}
	return c.tenants(), nil
}

func (c *fakeControls) Paused(target string) string {
	if target == "a" && c.paused.Load() {
		return "a is paused"
	}
	return ""
}

func (c *fakeControls) Unshared(target string) string {
	if target == "a" && c.unshared.Load() {
		return "a is unshared"
	}
	return ""
}

func (c *fakeControls) Warnings(target string) []string {
	if target == "a" {
		return []string{"a is limited"}
	}
	return nil
}

func (c *fakeControls) Take(_ context.Context, target string, n int) (int, error) {
	switch {
	case target != "a":
		return n, nil
	case c.paused.Load() || c.unshared.Load() || c.taken || time.Now().Before(c.next):
		return 0, nil
	}
	c.taken = true
	return 1, nil
}

func (c *fakeControls) Settle() {
	if c.taken {
		c.taken, c.next = false, time.Now().Add(time.Second)
	}
}

func (w *replayEnv) controlled() (*Replayer, *fakeControls) {
	p, _ := w.process(0)
	c := &fakeControls{}
	p.cluster.Controls = c
	return p, c
}

func TestReplayObeysTargetTopicRateLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newReplayEnv()
		w.brokers.addDeadLetters("a-dlq", 1, "b", 1) // One batch has both targets.
		w.brokers.addDeadLetters("a-dlq", 1, "a", 1)
		w.journal = newFakeJournal(w.brokers)
		p, c := w.controlled()
		began := time.Now()
		done, err := p.Replay(t.Context(), Request{}, func(Replay) {
			require.LessOrEqual(t, len(w.brokers.values("a")), 1+int(time.Since(began).Seconds()))
		})
		require.NoError(t, err)
		require.InDelta(t, 15, time.Since(began).Seconds(), 0.5)
		require.Equal(t, []string{"a is limited"}, done.Warnings)
		require.Len(t, w.brokers.values("a"), 16)
		require.Len(t, w.brokers.values("b"), 6)
		require.Equal(t, map[State]int{Replayed: 22}, w.journal.states())
		require.Zero(t, c.open)
	})
}

func TestReplayKeepsRateLimitReservedWhileRetryingFailedSend(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newReplayEnv()
		p, c := w.controlled()
		failures := 6 // Their backoffs add up to 3 s.
		w.brokers.fail = func() error {
			if failures--; failures >= 0 {
				require.True(t, c.taken)
				return errors.New("no leader")
			}
			return nil
		}
		_, err := p.Replay(t.Context(), Request{}, nil)
		require.NoError(t, err)
		require.Negative(t, failures)
		require.False(t, c.taken)
	})
}

func TestReplayWaitsForItsShareOfRateLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newReplayEnv()
		p, c := w.controlled()
		c.unshared.Store(true)
		plan := Plan{Total: 2, Targets: []Tally{{Name: "a"}, {Name: "b"}}}
		require.NoError(t, plan.addControls(t.Context(), c))
		require.Equal(t, []string{"a is unshared"}, plan.Problems)

		time.AfterFunc(time.Minute, func() { c.unshared.Store(false) })
		r, err := p.Replay(t.Context(), Request{}, nil)
		require.NoError(t, err)
		require.Contains(t, r.Warnings, "the replay waits while a is unshared")
		w.requireOnce(t)
	})
}

func TestPausedTargetStopsReplay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newReplayEnv()
		p, c := w.controlled()
		time.AfterFunc(3500*time.Millisecond, func() { c.paused.Store(true) })
		r, err := p.Replay(t.Context(), Request{}, nil)
		for range 2 { // A resume during the pause sends nothing either.
			require.NoError(t, err)
			require.Equal(t, ReplayStopped, r.State)
			require.Equal(t, "a is paused", r.Why)
			require.EqualValues(t, 4, r.Sent)
			require.Len(t, w.brokers.values("a"), 4)
			r, err = p.Resume(t.Context(), r.ID, false, nil)
		}
		c.paused.Store(false)
		r, err = p.Resume(t.Context(), r.ID, false, nil)
		require.NoError(t, err)
		require.Equal(t, ReplayDone, r.State)
		w.requireOnce(t)
	})
}

func TestReplayStopsRetryingWhenTargetIsPaused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newReplayEnv()
		p, c := w.controlled()
		w.brokers.fail = func() error {
			if !c.paused.Swap(true) {
				return errors.New("no leader")
			}
			return nil
		}
		r, err := p.Replay(t.Context(), Request{}, nil)
		require.NoError(t, err)
		require.Equal(t, "a is paused", r.Why)
		require.Empty(t, w.brokers.values("a"))
	})
}

func TestReplaySkipsTenantThatIsPausedWhileItWaits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newReplayEnv()
		for i := 1; i < 11; i++ {
			rec := &w.brokers.letters["a-dlq"][0][i]
			rec.Headers = append(rec.Headers, delay.Header{Key: []byte("tenant"), Value: []byte("acme")})
		}
		for i := range w.brokers.letters["a-dlq"][1] {
			w.brokers.letters["a-dlq"][1][i].Headers[0].Value = []byte("b")
		}
		p, c := w.controlled()
		began := time.Now()
		c.tenants = func() TenantFilter {
			if time.Since(began) < time.Second/2 { // The first of acme's records is waiting for the limit then.
				return nil
			}
			return func(_ string, headers []delay.Header) bool { return delay.Find(headers, "tenant") != nil }
		}
		done, err := p.Replay(t.Context(), Request{Stale: true}, nil)
		require.NoError(t, err)
		require.Equal(t, ReplayDone, done.State)
		require.Equal(t, []string{"a-dlq/0/0"}, w.brokers.values("a"))
		require.Equal(t, map[State]int{Replayed: 10, Open: 10}, w.journal.states())
		require.Less(t, time.Since(began), 2*time.Second, "skipped records do not wait for the limit")
	})
}
