package alert

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/service/deadletter"
)

func TestOnlyNewAndReopenedGroupsAlert(t *testing.T) {
	soon := func(g deadletter.Group) deadletter.Group {
		g.Silence = time.Now().Add(time.Hour)
		return g
	}
	acknowledged := func(g deadletter.Group) deadletter.Group {
		g.State = deadletter.GroupAcknowledged
		return g
	}
	for name, c := range map[string]struct {
		news func() deadletter.News
		kind Kind
	}{
		"a new one":                  {func() deadletter.News { return fresh("a") }, KindNew},
		"one that was resolved":      {func() deadletter.News { return deadletter.News{Group: group("a"), Added: 1, Reopened: true} }, KindReopened},
		"one that is known":          {func() deadletter.News { return deadletter.News{Group: group("a"), Added: 1000} }, ""},
		"one that somebody is at":    {func() deadletter.News { return deadletter.News{Group: acknowledged(group("a")), Added: 1} }, ""},
		"a silenced one that is new": {func() deadletter.News { return deadletter.News{Group: soon(group("a")), Added: 1, New: true} }, ""},
		"a silenced one that is back": {func() deadletter.News {
			return deadletter.News{Group: soon(group("a")), Added: 1, Reopened: true}
		}, ""},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				b := start(t, &receiver{})
				b.Notify([]deadletter.News{c.news()})
				pass(time.Minute)
				if c.kind == "" {
					require.Empty(t, b.got())
					require.Zero(t, b.logs.Len())
					return
				}
				require.Len(t, b.got(), 1)
				require.Equal(t, c.kind, b.got()[0].message.Alerts[0].Kind)
				require.Equal(t, 1, b.logs.FilterField(groupField("a")).Len(), "one line")
				require.Equal(t, 1.0, b.count(outcomeSent))
			})
		})
	}
}

func TestFastGrowingErrorGroupAlertsOncePerRepeatInterval(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := start(t, &receiver{}, func(o *Options) { o.Rate, o.Repeat = 100, time.Hour })
		grow := func(n int64, state deadletter.GroupState) {
			g := group("a")
			g.State, g.Rate = state, float64(120*n)
			b.Notify([]deadletter.News{{Group: g, Added: n}})
		}
		b.Notify([]deadletter.News{{Group: group("b"), Added: 1_000_000}}) // a backlog from last week that is read now
		for range 30 {                                                     // 90 a minute
			grow(45, deadletter.GroupOpen)
			pass(30 * time.Second)
		}
		require.Empty(t, b.got())
		for range 20 { // 120 a minute, but the group is acknowledged
			grow(60, deadletter.GroupAcknowledged)
			pass(30 * time.Second)
		}
		require.Empty(t, b.got())
		for range 4 * 60 { // the same rate for two hours, not acknowledged
			grow(60, deadletter.GroupOpen)
			pass(30 * time.Second)
		}
		require.Len(t, b.got(), 2)
		first := b.got()[0].message.Alerts[0]
		require.Equal(t, KindRate, first.Kind)
		require.InDelta(t, 120, first.Minute, 30)
		require.Contains(t, first.Text, "within a minute")
		require.GreaterOrEqual(t, b.got()[1].at.Sub(b.got()[0].at), time.Hour)
	})
}

func TestBurstOfNewErrorGroupsSendsOneMessage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := start(t, &receiver{})
		for i := range 500 {
			b.Notify([]deadletter.News{ofOwnClass(i)})
			pass(time.Millisecond)
		}
		pass(time.Minute)
		require.Len(t, b.got(), 1)
		m := b.got()[0].message
		require.Len(t, m.Alerts, maxAlerts)
		require.Equal(t, 500-maxAlerts, m.More)
		require.Contains(t, m.Text, "and 480 more groups")
		require.Equal(t, maxAlerts+1, b.logs.Len())
		require.Equal(t, 500.0, b.count(outcomeSent))
	})
}

func TestHangingWebhookDoesNotBlockNotify(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		until := time.Now().Add(5 * time.Minute)
		r := &receiver{}
		r.answer = func(n int, req *http.Request) (*http.Response, error) {
			if time.Now().Before(until) {
				return hang(n, req)
			}
			return status(http.StatusNoContent), nil
		}
		b := start(t, r)
		b.Notify([]deadletter.News{fresh("first")})
		pass(10 * time.Second)
		began := time.Now()
		for i := range int64(3 * maxQueued) {
			n := ofOwnClass(int(i % (2 * maxQueued)))
			n.Group.Open = i
			b.Notify([]deadletter.News{n})
		}
		require.Zero(t, time.Since(began))
		pass(10 * time.Minute)

		got := b.got()
		last := got[len(got)-1].message
		require.Equal(t, "first", string(got[0].message.Alerts[0].Group.ID))
		require.Equal(t, maxQueued, len(last.Alerts)+last.More)
		require.EqualValues(t, 3*maxQueued-1, last.Alerts[0].Group.Open, "the latest that was heard of it")
		require.Equal(t, float64(maxQueued+1), b.count(outcomeSent))
		require.Equal(t, float64(maxQueued), b.count(outcomeDropped))
	})
}

func TestClosePostsQueuedAlertsWithinDeadline(t *testing.T) {
	t.Run("what waits is sent", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			b := start(t, &receiver{})
			b.Notify([]deadletter.News{fresh("a")})
			b.Close(t.Context())
			require.Len(t, b.got(), 1)
			b.Notify([]deadletter.News{fresh("b")})
			b.Close(t.Context())
			require.Len(t, b.got(), 1)
		})
	})
	t.Run("a webhook that is away is not waited for", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			b := start(t, &receiver{answer: func(int, *http.Request) (*http.Response, error) { return nil, errors.New("away") }})
			b.Notify([]deadletter.News{fresh("a")})
			pass(time.Minute)
			b.Notify([]deadletter.News{fresh("b")})
			began := time.Now()
			b.Close(t.Context())
			require.Zero(t, time.Since(began))
			require.Equal(t, 2.0, b.count(outcomeFailed))
		})
	})
	t.Run("one that hangs is cut off", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			b := start(t, &receiver{answer: hang})
			b.Notify([]deadletter.News{fresh("a")})
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			began := time.Now()
			b.Close(ctx)
			require.Equal(t, time.Second, time.Since(began))
		})
	})
}

func TestConcurrentNotifyAndCloseNeitherPanicNorHang(t *testing.T) {
	for range 50 {
		b := start(t, &receiver{})
		var work sync.WaitGroup
		for i := range 4 {
			work.Go(func() {
				b.Notify([]deadletter.News{fresh(deadletter.GroupID(fmt.Sprint(i)))})
				b.Close(t.Context())
			})
		}
		work.Wait()
	}
}

func TestAlertsAreLoggedWithoutWebhook(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := start(t, &receiver{}, func(o *Options) { o.URL = nil })
		b.Notify([]deadletter.News{fresh("a")})
		pass(time.Minute)
		require.Empty(t, b.got())
		require.Equal(t, 1, b.logs.Len())
		require.Equal(t, 1.0, b.count(outcomeLogged))
	})
}
