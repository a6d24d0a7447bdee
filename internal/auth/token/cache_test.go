package token

import (
	"context"
	"errors"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

var errDown = errors.New("the issuer is down")

// issuer is a fake token issuer that numbers its tokens. Each lasts an hour and takes a second to fetch.
type issuer struct {
	requests atomic.Int32
	down     atomic.Bool
}

func (i *issuer) fetch(context.Context) (Token, error) {
	n := i.requests.Add(1)
	pass(time.Second)
	if i.down.Load() {
		return Token{}, errDown
	}
	return Token{Value: strconv.Itoa(int(n)), Expiry: time.Now().Add(time.Hour)}, nil
}

func pass(d time.Duration) { <-time.After(d) }

// use simulates a process that sends a request every second for d. It returns once no fetch is running.
func use(c *Cache, d time.Duration) (err error) {
	for end := time.Now().Add(d); time.Now().Before(end); pass(time.Second) {
		err = c.Refresh()
		synctest.Wait()
	}
	pass(time.Second)
	synctest.Wait()
	return err
}

func requireToken(t *testing.T, c *Cache, want string) {
	t.Helper()
	got, err := c.Token(t.Context())
	require.NoError(t, err)
	require.Equal(t, want, got)
}

func TestConcurrentLoginsShareOneTokenRequest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var i issuer
		c := NewCache(i.fetch)
		var logins sync.WaitGroup
		for range 20 {
			logins.Go(func() { requireToken(t, c, "1") })
		}
		logins.Wait()
		require.EqualValues(t, 1, i.requests.Load())
	})
}

func TestTokenIsRefreshedAtHalfLifetime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := NewCache(new(issuer).fetch)
		require.NoError(t, use(c, 29*time.Minute))
		requireToken(t, c, "1")
		pass(2 * time.Minute)

		began := time.Now()
		requireToken(t, c, "1")
		require.Zero(t, time.Since(began))

		pass(2 * time.Second)
		requireToken(t, c, "2")
	})
}

func TestExpiredTokenIsNeverUsed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := NewCache(new(issuer).fetch)
		requireToken(t, c, "1")
		pass(time.Hour)
		requireToken(t, c, "2")

		_, err := NewCache(func(context.Context) (Token, error) { return Token{"old", time.Now()}, nil }).Token(t.Context())
		require.ErrorIs(t, err, errExpired)
	})
}

func TestCachedTokenIsUsedDuringIssuerOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var i issuer
		c := NewCache(i.fetch)
		requireToken(t, c, "1")
		i.down.Store(true)

		require.ErrorIs(t, use(c, 59*time.Minute), errDown)
		requireToken(t, c, "1")
		require.Less(t, int(i.requests.Load()), int(29*time.Minute/maxBackoff), "retries back off")

		require.ErrorIs(t, use(c, 2*time.Minute), errDown)
		_, err := c.Token(t.Context())
		require.ErrorIs(t, err, errDown)

		i.down.Store(false)
		require.NoError(t, use(c, 2*maxBackoff))
		requireToken(t, c, strconv.Itoa(int(i.requests.Load())))
	})
}

func TestRefreshAfterTokenRejectionIsThrottled(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := NewCache(new(issuer).fetch)
		requireToken(t, c, "1")

		c.Rejected("1")
		require.NoError(t, use(c, replaceRejectedAfter/2))
		requireToken(t, c, "1")
		require.NoError(t, use(c, replaceRejectedAfter))
		requireToken(t, c, "2")

		c.Rejected("1")
		require.NoError(t, use(c, 2*replaceRejectedAfter))
		requireToken(t, c, "2")
	})
}

func TestTokenRequestContinuesAfterLoginIsCancelled(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := NewCache(func(ctx context.Context) (Token, error) {
			<-ctx.Done()
			return Token{}, ctx.Err()
		})
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		began := time.Now()

		_, err := c.Token(ctx)
		require.ErrorIs(t, err, context.Canceled)

		_, err = c.Token(t.Context())
		require.ErrorIs(t, err, context.DeadlineExceeded)
		require.Equal(t, fetchTimeout, time.Since(began))
	})
}
