package connection

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/IBM/sarama"
)

// Coordinator sends requests to a group or transaction coordinator. It begins with the address that the client knows, and looks
// the coordinator up after every failure.
type Coordinator struct {
	Handle *Handle
	Kind   sarama.CoordinatorType // default: group
	Key    string                 // group id or transactional id
	// Own configures a connection that only this Coordinator uses. If it is nil, requests borrow one, and neither Connect nor
	// Close is needed.
	Own *sarama.Config
	// Fresh disregards the address that the client knows. A failure sets it.
	Fresh bool

	mu   sync.Mutex // guards Fresh and the fields below; held while connecting
	addr string
	link *Link
	seen time.Time // when Refresh last looked the coordinator up and found its address unchanged

	// activeMu guards the fields below. It is a separate lock, so that Abort need not wait for a connection attempt.
	activeMu    sync.Mutex
	active      *Link
	readTimeout time.Duration // applied to every new link; 0: the configured timeout
	closed      bool
}

// Connect returns the open connection to the coordinator, or opens one. The connection may fail at any time.
func (c *Coordinator) Connect(ctx context.Context) (*Link, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.link != nil {
		if c.link.ok() {
			return c.link, nil
		}
		c.drop()
	}
	if err := c.locate(ctx); err != nil {
		return nil, err
	}
	link := c.Handle.NewLink(c.Own, c.addr)
	link.throttling = c.Handle.client.throttlingOf(c.Own.ClientID)
	if !c.activate(link) {
		return nil, ErrAborted
	}
	if err := link.openFor(ctx); err != nil {
		c.forget()
		return nil, err
	}
	c.link = link
	return link, nil
}

// locate sets addr, unless it is known. The caller holds mu.
func (c *Coordinator) locate(ctx context.Context) (err error) {
	if c.addr == "" && !c.Fresh {
		c.addr = c.Handle.knownCoordinator(c.key())
	}
	if c.addr == "" {
		c.addr, err = c.Handle.findCoordinator(ctx, c.key())
	}
	return err
}

func (c *Coordinator) key() coordinatorKey { return coordinatorKey{c.Kind, c.Key} }

// forget drops the coordinator's connection and address. It also sends the next lookup to another broker, because the same
// broker might repeat a stale address.
func (c *Coordinator) forget() {
	c.drop()
	c.Handle.forgetCoordinator(c.key(), c.addr)
	c.addr = ""
	c.Fresh = true
	c.Handle.Rotate()
}

func (c *Coordinator) drop() {
	if c.link != nil {
		c.link.Close()
		c.link = nil
	}
}

// Refresh looks the coordinator up again, and keeps the connection if the address is unchanged.
func (c *Coordinator) Refresh(ctx context.Context) error {
	addr, err := c.Handle.findCoordinator(ctx, c.key())
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case err != nil:
		c.Handle.Rotate()
		return err
	case addr == c.addr:
		if time.Since(c.seen) < repeatedWithin {
			// Two lookups in quick succession gave the same address, so the broker that answers them may have stale metadata.
			// Ask another broker next time.
			c.Handle.Rotate()
		}
		c.seen = time.Now()
	default:
		c.drop()
		c.addr = addr
	}
	return nil
}

const repeatedWithin = 3 * time.Second

// Invalidate forgets the coordinator's address. Call it when an error suggests that the coordinator has moved.
func (c *Coordinator) Invalidate() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.forget()
}

func (c *Coordinator) activate(link *Link) bool {
	c.activeMu.Lock()
	defer c.activeMu.Unlock()
	c.active = link
	link.readTimeout.Store(int64(c.readTimeout))
	return !c.closed
}

// Abort fails the request or connection attempt in progress.
func (c *Coordinator) Abort() {
	c.activeMu.Lock()
	defer c.activeMu.Unlock()
	if c.active != nil {
		c.active.Abort()
	}
}

// SetReadTimeout sets how long later requests wait for a response. Zero restores the configured timeout.
func (c *Coordinator) SetReadTimeout(d time.Duration) {
	c.activeMu.Lock()
	defer c.activeMu.Unlock()
	c.readTimeout = d
	if c.active != nil {
		c.active.readTimeout.Store(int64(d))
	}
}

// Addr returns the coordinator's address, or "" if it is unknown.
func (c *Coordinator) Addr() string {
	c.activeMu.Lock()
	defer c.activeMu.Unlock()
	if c.active == nil {
		return ""
	}
	return c.active.Addr
}

// MutedUntil returns the end of the last response's throttle time on the Coordinator's own connection, or zero if it had none.
func (c *Coordinator) MutedUntil() time.Time {
	c.activeMu.Lock()
	defer c.activeMu.Unlock()
	if c.active == nil || !c.active.ok() {
		return time.Time{}
	}
	return c.active.MutedUntil()
}

// LastResponse returns when the current coordinator last answered.
func (c *Coordinator) LastResponse() time.Time {
	c.activeMu.Lock()
	defer c.activeMu.Unlock()
	if c.active == nil {
		return time.Time{}
	}
	return time.Unix(0, c.active.lastRead.Load())
}

// Close closes the connection permanently. It does not interrupt a coordinator lookup in progress; cancel that lookup's context.
func (c *Coordinator) Close() {
	c.activeMu.Lock()
	c.closed = true
	c.activeMu.Unlock()
	c.Abort()
	c.mu.Lock()
	defer c.mu.Unlock()
	c.drop()
}

// Do sends one request to the coordinator. If the result reached is true, the broker may have applied the request despite an
// error.
func (c *Coordinator) Do(ctx context.Context, timeout time.Duration, request Request) (reached bool, err error) {
	send := func(ctx context.Context, link *Link) error {
		reached = true
		if err := link.do(ctx, timeout, request); err != nil {
			return fmt.Errorf("coordinator %s: %w", link.Addr, Simplify(err))
		}
		return nil
	}
	if c.Own != nil {
		link, err := c.Connect(ctx)
		if err != nil {
			return false, err
		}
		return true, c.invalidateAfter(send(ctx, link))
	}
	c.mu.Lock()
	err = c.locate(ctx)
	addr := c.addr
	c.mu.Unlock()
	if err != nil {
		return false, err
	}
	err = c.Handle.Borrow(ctx, addr, timeout, func(ctx context.Context, conn *Conn) error { return send(ctx, conn.link) })
	return reached, c.invalidateAfter(err)
}

func (c *Coordinator) invalidateAfter(err error) error {
	if err != nil && !errors.Is(err, sarama.ErrUnsupportedVersion) {
		c.Invalidate()
	}
	return err
}

// Check converts a response's error code to an error. If the coordinator has moved, the next request looks it up.
func (c *Coordinator) Check(code sarama.KError) error {
	err := CodeError(code)
	if CoordinatorMoved(err) {
		c.Invalidate()
	}
	return err
}

// CoordinatorMoved reports whether the responding broker is not the coordinator.
func CoordinatorMoved(err error) bool {
	return errors.Is(err, sarama.ErrNotCoordinatorForConsumer) ||
		errors.Is(err, sarama.ErrConsumerCoordinatorNotAvailable)
}

// CoordinatorLoading reports whether the coordinator is still loading its state.
func CoordinatorLoading(err error) bool { return errors.Is(err, sarama.ErrOffsetsLoadInProgress) }
