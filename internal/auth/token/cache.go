package token

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"delay-scheduler/internal/base/wait"
)

const (
	// fetchTimeout limits one token request. It is below the default Kafka login timeout, so that if the issuer does not answer,
	// the error names the issuer instead of a login timeout.
	fetchTimeout = 10 * time.Second
	minBackoff   = time.Second
	maxBackoff   = 10 * time.Second
	// failureMemory is how long the cache remembers that a token request has failed. During that time, a Kafka login
	// without a valid token fails at once with the same error, instead of waiting for a new request.
	failureMemory = time.Minute
	// replaceRejectedAfter is how old a token must be before a broker's rejection causes a new token request. This limits
	// the requests while brokers reject every token, because an issuer may bill for each request.
	replaceRejectedAfter = 30 * time.Second
)

var errExpired = errors.New("the new token has already expired: check the clock of this machine and the token's issuer")

// Token is a bearer token and the time at which brokers stop accepting it.
type Token struct {
	Value  string
	Expiry time.Time
}

// Fetch gets a new token. It returns when ctx ends.
type Fetch func(ctx context.Context) (Token, error)

// Cache keeps one token and replaces it after half of its lifetime. Kafka connections need the new token only when they
// reauthenticate, after 85% of the lifetime or later. That leaves time to retry a failed request.
//
// A Cache has no timer and needs no closing: its callers start each fetch, which ends within fetchTimeout. It is safe
// for concurrent use.
type Cache struct {
	fetch Fetch

	mu        sync.Mutex // guards the fields below
	token     Token
	fetchedAt time.Time
	nextFetch time.Time
	fetching  chan struct{} // closed when the running fetch ends; nil if none is running
	err       error         // the error of the last fetch
	failedAt  time.Time
	failures  int // of the fetches since the last token
}

// NewCache returns an empty cache. The first use fetches a token.
func NewCache(fetch Fetch) *Cache { return &Cache{fetch: fetch} }

// Token returns an unexpired token. It waits for the issuer only if none is cached.
func (c *Cache) Token(ctx context.Context) (string, error) {
	for {
		value, fetching, err := c.current(time.Now())
		if fetching == nil {
			return value, err
		}
		select {
		case <-fetching:
		case <-ctx.Done():
			return "", fmt.Errorf("wait for a token: %w", context.Cause(ctx))
		}
	}
}

// current returns the cached token if it is valid. Otherwise it returns an error, or a channel that closes when a fetch
// ends.
func (c *Cache) current(now time.Time) (string, <-chan struct{}, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.startIfDue(now)
	switch {
	case now.Before(c.token.Expiry):
		return c.token.Value, nil, nil
	case c.err != nil && now.Sub(c.failedAt) < failureMemory:
		return "", nil, c.err
	}
	return "", c.fetching, nil
}

// Refresh starts a token request if one is due, and returns the error of the previous request. It does not block.
func (c *Cache) Refresh() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.startIfDue(time.Now())
	return c.err
}

// Rejected tells the cache that a broker refused the token. The cache replaces the token early, because the token may
// be revoked or signed with a retired key.
func (c *Cache) Rejected(value string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if at := c.fetchedAt.Add(replaceRejectedAfter); value == c.token.Value && c.err == nil && at.Before(c.nextFetch) {
		c.nextFetch = at
	}
}

// startIfDue starts a background fetch if one is due and none is running. The caller holds mu.
func (c *Cache) startIfDue(now time.Time) {
	// Check the expiry as well as nextFetch: a jump of the wall clock can expire the token before nextFetch.
	expired := c.err == nil && !now.Before(c.token.Expiry)
	if c.fetching != nil || now.Before(c.nextFetch) && !expired {
		return
	}
	c.fetching = make(chan struct{})
	go func() {
		// All callers share this token request, so it must not use the context of any one of them.
		ctx, cancel := context.WithTimeout(context.Background(), fetchTimeout)
		defer cancel()
		token, err := c.fetch(ctx)
		c.store(token, err, time.Now())
	}()
}

func (c *Cache) store(token Token, err error, now time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	close(c.fetching)
	lifetime := token.Expiry.Sub(now)
	if err == nil && lifetime <= 0 {
		err = errExpired
	}
	c.fetching = nil
	c.err = err
	if err != nil {
		c.failedAt = now
		c.nextFetch = now.Add(wait.Backoff(minBackoff, maxBackoff, c.failures))
		c.failures++
		return
	}
	c.token = token
	c.fetchedAt = now
	c.failures = 0
	// Fetch the next token after half of this one's remaining lifetime. minBackoff keeps that interval from shrinking
	// towards zero if the issuer returns the same token again and again until it expires.
	c.nextFetch = now.Add(min(max(lifetime/2, minBackoff), lifetime))
}
