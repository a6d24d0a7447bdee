package kerberos

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/jcmturner/gokrb5/v8/messages"
	"github.com/jcmturner/gokrb5/v8/types"
)

const (
	// renewTimeout limits the wait for a new ticket while the old ticket is still valid. It is short, because the login may be
	// part of a Kafka request that has a deadline.
	renewTimeout = time.Second
	// retryAfter is the pause before the KDC is asked again, if a request has failed or a broker has rejected the new ticket.
	// During the pause, logins reuse the cached error or ticket.
	retryAfter = 2 * time.Second
	// retrySecretAfter is the pause before the KDC is asked again after it rejected the password or key. It is longer than
	// retryAfter, because KDCs lock a principal after repeated failures.
	retrySecretAfter = 30 * time.Second
)

// ticket is a service ticket with its session key.
type ticket struct {
	messages.Ticket
	key      types.EncryptionKey
	lifetime time.Duration // by the KDC's clock, which may differ from ours
}

// entry is the cached ticket and the last failure for one broker's service principal. The ticket's times are wall-clock times,
// because a ticket also expires while the machine is suspended.
type entry struct {
	ticket                 *ticket
	fetched, renew, expiry time.Time
	failure                failure
}

// failure is a failed ticket request. The request is not repeated before the time in until, unless the password or keytab
// changes.
type failure struct {
	err    error
	secret secret
	until  time.Time
}

// cache keeps a ticket for each broker's service principal. The first login after half of a ticket's lifetime replaces the
// ticket.
type cache struct {
	fetch    func(ctx context.Context, service string, s secret) (*ticket, error)
	fetching chan struct{} // a lock held while fetch runs, so that parallel logins try a wrong password only once

	mu      sync.Mutex // guards the fields below
	entries map[string]entry
	refusal failure // set if the KDC rejected the password or key; it blocks the requests for all services
}

func newCache(fetch func(context.Context, string, secret) (*ticket, error)) *cache {
	return &cache{fetch: fetch, fetching: make(chan struct{}, 1), entries: map[string]entry{}}
}

func wallClock() time.Time { return time.Now().Round(0) }

var errBusy = errors.New("no answer from the KDC in time: check the network path to it")

// get returns a valid ticket for the service, or nil, and asks the KDC if necessary. It also returns the error of the latest
// request, so both results are set if a renewal failed while the old ticket is still valid.
func (c *cache) get(ctx context.Context, service string, s secret) (*ticket, error) {
	old, due, err := c.lookup(service, s)
	if !due {
		return old, err
	}
	select {
	case c.fetching <- struct{}{}:
	default:
		if old != nil {
			return old, err
		}
		select {
		case c.fetching <- struct{}{}:
		case <-ctx.Done():
			return nil, errBusy
		}
	}
	defer func() { <-c.fetching }()
	old, due, err = c.lookup(service, s)
	if !due {
		return old, err
	}
	limited := ctx
	if old != nil {
		var cancel context.CancelFunc
		limited, cancel = context.WithTimeout(ctx, renewTimeout)
		defer cancel()
	}
	began := wallClock()
	t, err := c.fetch(limited, service, s)
	// Do not cache the error of a cancelled login, because it does not mean that the KDC has failed.
	if err == nil || !errors.Is(ctx.Err(), context.Canceled) {
		c.store(service, s, t, err, began)
	}
	if err != nil {
		return old, err
	}
	return t, nil
}

// lookup returns the service's ticket if it is valid, whether to ask the KDC now, and the latest failure.
func (c *cache) lookup(service string, s secret) (t *ticket, due bool, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	now := wallClock()
	e := c.entries[service]
	if now.Before(e.expiry) {
		t = e.ticket
	}
	if now.Before(e.renew) && !now.Before(e.fetched) {
		return t, false, nil
	}
	for _, f := range []failure{c.refusal, e.failure} {
		// Compare with the monotonic clock here, so that a jump of the wall clock does not extend the pause.
		if f.secret == s && time.Now().Before(f.until) {
			return t, false, f.err
		}
	}
	return t, true, e.failure.err
}

func (c *cache) store(service string, s secret, t *ticket, err error, began time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if err == nil {
		c.entries[service] = entry{ticket: t, fetched: began, renew: began.Add(t.lifetime / 2), expiry: began.Add(t.lifetime)}
		return
	}
	e := c.entries[service]
	e.failure = failure{err, s, time.Now().Add(retryAfter)}
	c.entries[service] = e
	if errors.Is(err, errSecret) {
		c.refusal = failure{err, s, time.Now().Add(retrySecretAfter)}
	}
}

func (c *cache) rejected(service string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if e := c.entries[service]; e.fetched.Add(retryAfter).Before(e.expiry) {
		e.expiry = e.fetched.Add(retryAfter)
		if e.expiry.Before(e.renew) {
			e.renew = e.expiry
		}
		c.entries[service] = e
	}
}
