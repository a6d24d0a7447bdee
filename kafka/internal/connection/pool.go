package connection

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"
)

// Class is a kind of short request. Each has its own limit, so that none queues behind another.
type Class uint8

// The classes of requests. Background work also has its own connections and dial backoff.
const (
	Delivery Class = iota // lookups, watermarks, peer watching and transactions
	ProgressReads
	ProgressWrites
	background
)

// limits bounds the connections that a class uses at one broker. A process runs at most twelve transactions at a time. With a
// round trip of 1 ms, eight connections serve 8,000 progress records a second.
var limits = [...]int{Delivery: 24, ProgressReads: 8, ProgressWrites: 8, background: 3}

// growAfter is how long a request waits for a busy connection before the pool opens another.
var growAfter = [...]time.Duration{
	Delivery: 10 * time.Millisecond, ProgressReads: 10 * time.Millisecond, ProgressWrites: 10 * time.Millisecond, background: 100 * time.Millisecond,
}

// IdleLimit is how long a connection may be unused. It is longer than the interval of the frequent polls, so that those never log
// in again, and shorter than the time after which load balancers drop a connection.
const IdleLimit = 2 * time.Minute

type poolKey struct {
	addr       string
	background bool
}

// pool lends connections to one address. It dials one at a time, and a waiting request takes whichever connection is free
// first, so that a burst of requests opens few. The client's mu guards the fields, except backoff and slots.
type pool struct {
	client  *Client
	active  *activity
	addr    string
	backoff dialBackoff
	slots   [len(limits)]chan struct{} // semaphores, which serve the requests of a class in order

	idle     []idleLink // the least recently used is first
	lent     [len(limits)]int
	dialing  bool
	dialErr  error // of the last dial, which ended at dialedAt
	dialedAt time.Time
	usedAt   time.Time
	changed  chan struct{} // closed and replaced when a connection is returned or a dial ends
}

type idleLink struct {
	*Link
	class Class // of its last request
	since time.Time
}

func newPool(c *Client, a *activity, addr string) *pool {
	p := &pool{client: c, active: a, addr: addr, changed: make(chan struct{})}
	for class, limit := range limits {
		p.slots[class] = make(chan struct{}, limit)
	}
	return p
}

// borrower is a request that waits for a connection.
type borrower struct {
	class   Class
	since   time.Time
	timeout time.Duration
}

// take returns an open connection that no broker throttles. The caller must call put.
func (p *pool) take(ctx context.Context, class Class, timeout time.Duration) (*Link, error) {
	b := borrower{class, time.Now(), timeout}
	limit := time.NewTimer(timeout)
	defer limit.Stop()
	select {
	case p.slots[class] <- struct{}{}:
	case <-limit.C:
		return nil, p.busyError(b)
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
	link, err := p.await(ctx, b)
	if err != nil {
		<-p.slots[class]
	}
	return link, err
}

func (p *pool) busyError(b borrower) error {
	return fmt.Errorf("broker %s: no answer to earlier requests within %v: %w", p.addr, b.timeout, ErrAborted)
}

func (p *pool) await(ctx context.Context, b borrower) (*Link, error) {
	for ctx.Err() == nil {
		p.client.mu.Lock()
		link, wakeAt, err := p.serve(b)
		changed := p.changed
		p.client.mu.Unlock()
		switch {
		case err != nil:
			return nil, err
		case link == nil:
			awaitChange(ctx, changed, wakeAt)
		case link.PeerClosed():
			link.Close()
			p.giveBack(nil, b.class, nil)
		default:
			return link, nil
		}
	}
	return nil, context.Cause(ctx)
}

// serve lends a connection, fails the request, or says until when it should wait at most.
func (p *pool) serve(b borrower) (link *Link, wakeAt time.Time, err error) {
	now := time.Now()
	deadline := b.since.Add(b.timeout)
	wakeAt = deadline
	free, throttled := -1, 0
	for i, l := range p.idle {
		if !l.mutedUntil.After(now) {
			free = i
			continue
		}
		if l.class == b.class {
			throttled++
		}
		if l.mutedUntil.Before(wakeAt) {
			wakeAt = l.mutedUntil
		}
	}
	hasRoom := p.lent[b.class]+throttled < limits[b.class]
	if hasRoom && free >= 0 {
		link = p.idle[free].Link
		p.idle = slices.Delete(p.idle, free, free+1)
		p.lent[b.class]++
		return link, wakeAt, nil
	}
	growAt := b.since.Add(growAfter[b.class])
	expired := !now.Before(deadline)
	refused := p.dialErr != nil && !p.dialedAt.Before(b.since)
	switch {
	case refused && (expired || p.empty()): // A broker that limits connections still serves the open ones.
		return nil, wakeAt, p.dialErr
	case expired && hasRoom && p.dialing:
		return nil, time.Time{}, nil
	case expired && throttled > 0:
		return nil, wakeAt, fmt.Errorf("broker %s: throttled for over %v: raise the quotas of the Kafka user or the client id %s: %w",
			p.addr, b.timeout, p.client.config.ClientID, ErrAborted)
	case expired:
		return nil, wakeAt, p.busyError(b)
	case !p.empty() && now.Before(growAt):
		wakeAt = slices.MinFunc([]time.Time{wakeAt, growAt}, time.Time.Compare)
	case hasRoom && !p.dialing:
		err = p.startDial()
	}
	return nil, wakeAt, err
}

// startDial opens a connection in the background. No request's end cancels that, or a slow login might never finish.
func (p *pool) startDial() error {
	if err := p.active.ctx.Err(); err != nil {
		return err
	}
	p.dialing = true
	p.active.goroutines.Go(func() {
		link := NewLink(p.client.config, p.addr)
		link.pool = p
		stop := context.AfterFunc(p.active.ctx, link.Abort)
		err := link.Open(0)
		stop()

		p.client.mu.Lock()
		defer p.client.mu.Unlock()
		p.dialing = false
		p.dialErr = err
		p.dialedAt = time.Now()
		if err == nil {
			p.idle = append(p.idle, idleLink{Link: link, since: p.dialedAt})
		}
		p.notify()
	})
	return nil
}

// put ends a loan. link is nil if the borrower has closed it, and err is how its requests ended.
func (p *pool) put(link *Link, class Class, err error) {
	p.giveBack(link, class, err)
	<-p.slots[class]
}

func (p *pool) giveBack(link *Link, class Class, err error) {
	var discarded []*Link
	p.client.mu.Lock()
	p.lent[class]--
	broken := link == nil || !link.ok()
	if broken && err != nil && !errors.Is(err, context.Canceled) {
		// What broke this connection may have broken the others, and each would cost a timeout.
		discarded = p.removeIdle(0)
	}
	if !broken && p.active.ctx.Err() == nil {
		p.idle = append(p.idle, idleLink{link, class, time.Now()})
	} else if link != nil {
		discarded = append(discarded, link)
	}
	p.notify()
	p.client.mu.Unlock()
	closeAll(discarded)
}

func (p *pool) removeIdle(unusedFor time.Duration) (removed []*Link) {
	for len(p.idle) > 0 && time.Since(p.idle[0].since) >= unusedFor {
		removed = append(removed, p.idle[0].Link)
		p.idle = slices.Delete(p.idle, 0, 1)
	}
	return removed
}

func (p *pool) empty() bool { return len(p.idle) == 0 && p.lent == [len(limits)]int{} }

func (p *pool) unused() bool { return p.empty() && !p.dialing && time.Since(p.usedAt) >= IdleLimit }

func (p *pool) notify() {
	close(p.changed)
	p.changed = make(chan struct{})
}

// awaitChange waits until changed is closed, ctx ends, or the time comes if it is not zero.
func awaitChange(ctx context.Context, changed <-chan struct{}, until time.Time) {
	var timeout <-chan time.Time
	if !until.IsZero() {
		timeout = time.After(max(time.Until(until), time.Nanosecond))
	}
	select {
	case <-changed:
	case <-timeout:
	case <-ctx.Done():
	}
}

func closeAll(links []*Link) {
	for _, l := range links {
		l.Close()
	}
}
