package connection

import (
	"context"
	"time"

	"delay-scheduler/internal/base/wait"
)

// A broker serves other requests in spite of a quota, but answers a fetch without records. So a client id whose requests keep
// exceeding request_percentage would never read one.

const (
	// promptRefetches is how many refused fetches in a row wait only for the throttle time.
	promptRefetches = 2
	// maxFetchBackoff is about the window over which brokers measure a client's rate.
	maxFetchBackoff = 10 * time.Second
)

// FetchRefused records that a quota has emptied the last response. If that recurs, the connection pauses for longer than the
// broker asks, because refused fetches use up the quota too.
func (c *Conn) FetchRefused(throttle time.Duration) {
	if !c.SharesQuota() {
		c.link.muted.Store(new(time.Now().Add(fetchBackoff(throttle, c.link.refusals.Add(1)))))
	}
}

func fetchBackoff(throttle time.Duration, refusals int32) time.Duration {
	return max(throttle, wait.Backoff(throttle, maxFetchBackoff, int(max(refusals-promptRefetches, 0))))
}

// SharesQuota reports whether the connection has the client id of the short requests, which cannot pause for a fetch.
func (c *Conn) SharesQuota() bool { return c.Config == c.handle.client.config }

// BorrowForFetch is like Handle.Borrow, for a connection to the same broker that has the fetchers' client id.
func (c *Conn) BorrowForFetch(ctx context.Context, timeout time.Duration, use func(context.Context, *Conn) error) error {
	owner := c.handle
	h := &Handle{Config: owner.client.fetchConfig, client: owner.client, class: refusedFetches, ctx: owner.ctx, active: owner.active}
	return h.Borrow(ctx, c.Addr, timeout, use)
}
