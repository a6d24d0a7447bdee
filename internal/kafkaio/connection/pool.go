package connection

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/IBM/sarama"

	"delay-scheduler/internal/base/wait"
)

// Class is a kind of short request. Each has its own limit, so that none queues behind another.
type Class uint8

// The classes of requests. Background work also has its own connections and dial backoff.
const (
	Delivery Class = iota // lookups, watermarks, peer watching and transactions
	ProgressReads
	ProgressWrites
	background
	refusedFetches // see Conn.BorrowForFetch
)

// limits bounds the connections that a class uses at one broker. A process runs at most twelve transactions at a time. With a
// round trip of 1 ms, eight connections serve 8,000 progress records a second.
var limits = [...]int{Delivery: 24, ProgressReads: 8, ProgressWrites: 8, background: 3, refusedFetches: 2}

// growAfter is how long a request waits for a busy connection before the pool opens another.
var growAfter = [...]time.Duration{
	Delivery: 10 * time.Millisecond, ProgressReads: 10 * time.Millisecond, ProgressWrites: 10 * time.Millisecond, background: 100 * time.Millisecond,
	refusedFetches: 100 * time.Millisecond,
}

// IdleLimit is how long a connection may be unused. It is longer than the interval of the frequent polls, so that those never log
// in again, and shorter than the time after which load balancers drop a connection.
const IdleLimit = 2 * time.Minute

type poolKey struct {
	addr       string
	background bool
	config     *sarama.Config
}

// pool lends connections to one address. It dials one at a time, and a waiting request takes whichever connection is free
// first, so that a burst of requests opens few. The client's mu guards the fields, except backoff and slots.
type pool struct {
	client  *Client
	active  *activity
	config  *sarama.Config
	addr    string
	backoff dialBackoff
	slots   [len(limits)]chan struct{} // semaphores, which serve the requests of a class in order

	idle       []idleLink // the least recently used is first
	lent       [len(limits)]int
	mutedUntil [len(limits)]time.Time // the end of the latest throttle time of each class
	dialing    bool
	dialMuted  bool  // the dial waits for the end of a throttle time
	dialErr    error // of the last dial, which ended at dialedAt
	dialedAt   time.Time
	usedAt     time.Time
	changed    chan struct{} // closed and replaced when a connection is returned or a dial ends
}

type idleLink struct {
	*Link
	class Class // of its last request
	since time.Time
}

func newPool(c *Client, a *activity, key poolKey) *pool {
	p := &pool{client: c, active: a, config: key.config, addr: key.addr, changed: make(chan struct{})}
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

// take returns an open connection that no broker throttles, or a new one. The caller must call put.
func (p *pool) take(ctx context.Context, class Class, timeout time.Duration) (*Link, error) {
	b := borrower{class, time.Now(), timeout}
	p.client.mu.Lock()
	throttled := p.mutedUntil[class].After(b.since)
	p.client.mu.Unlock()
	if throttled {
		defer wait.PauseTimeouts(ctx)()
	}
	link, err := p.queue(ctx, b)
	interrupted := err != nil && ctx.Err() != nil
	if throttled && interrupted {
		return nil, throttledError(p.config.ClientID, err)
	}
	return link, err
}

// queue waits for the earlier requests of the class, and then for a connection.
func (p *pool) queue(ctx context.Context, b borrower) (*Link, error) {
	select {
	case p.slots[b.class] <- struct{}{}:
	default:
		if err := p.awaitSlot(ctx, b); err != nil {
			return nil, err
		}
	}
	link, err := p.await(ctx, b)
	if err != nil {
		<-p.slots[b.class]
	}
	return link, err
}

// awaitSlot watches the deadline on another goroutine, because a request that woke up for that would lose its place in the queue.
func (p *pool) awaitSlot(ctx context.Context, b borrower) error {
	var watch sync.WaitGroup
	defer watch.Wait()
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	watch.Go(func() {
		for left := b.timeout; left > 0 && wait.Sleep(ctx, left); {
			p.client.mu.Lock()
			left = time.Until(p.deadline(b))
			p.client.mu.Unlock()
		}
		cancel(p.busyError(b))
	})
	select {
	case p.slots[b.class] <- struct{}{}:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// deadline returns when a request stops waiting for a connection. Its timeout begins again after each throttle time, because a
// broker that throttles still answers.
func (p *pool) deadline(b borrower) time.Time {
	if until := p.mutedUntil[b.class]; until.After(b.since) {
		return until.Add(b.timeout)
	}
	return b.since.Add(b.timeout)
}

func (p *pool) noteThrottle(link *Link, class Class) {
	if until := link.MutedUntil(); until.After(p.mutedUntil[class]) {
		p.mutedUntil[class] = until
	}
}

func (p *pool) busyError(b borrower) error {
	return fmt.Errorf("broker %s: no answer to earlier requests within %v: %w", p.addr, b.timeout, ErrAborted)
}

func (p *pool) await(ctx context.Context, b borrower) (*Link, error) {
	for ctx.Err() == nil {
		p.client.mu.Lock()
		link, wakeAt, err := p.serve(b)
		changed := p.changed
		dialMuted := p.dialMuted
		p.client.mu.Unlock()
		switch {
		case err != nil:
			return nil, err
		case link == nil && dialMuted:
			resume := wait.PauseTimeouts(ctx)
			awaitChange(ctx, changed, wakeAt)
			resume()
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
	deadline := p.deadline(b)
	wakeAt = deadline
	free := -1
	throttled := 0
	for i, l := range p.idle {
		mutedUntil := l.MutedUntil()
		lastResort := free < 0 && !l.served.Load() // The broker would throttle another new connection too.
		if !mutedUntil.After(now) || lastResort {
			free = i
			continue
		}
		if l.class == b.class {
			throttled++
		}
		if mutedUntil.Before(wakeAt) {
			wakeAt = mutedUntil
		}
	}
	hasRoom := p.lent[b.class]+throttled < limits[b.class]
	if hasRoom && free >= 0 {
		link = p.idle[free].Link
		p.idle = slices.Delete(p.idle, free, free+1)
		p.lent[b.class]++
		p.noteThrottle(link, b.class)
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
		link := NewLink(p.config, p.addr)
		link.pool = p
		link.pauseTimeouts = func() func() { return p.pauseBorrowers(link) }
		if p.config == p.client.config { // The fetchers report their client id.
			link.throttling = p.client.throttlingOf(p.config.ClientID)
		}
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

// pauseBorrowers stops the timeouts of the requests that wait for a throttled dial, whatever their class.
func (p *pool) pauseBorrowers(dialed *Link) (resume func()) {
	set := func(muted bool) {
		p.client.mu.Lock()
		defer p.client.mu.Unlock()
		p.dialMuted = muted
		for class := range limits {
			p.noteThrottle(dialed, Class(class))
		}
		p.notify()
	}
	set(true)
	return func() { set(false) }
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
		p.noteThrottle(link, class)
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
