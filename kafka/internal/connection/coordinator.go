package connection

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/IBM/sarama"
)

// Coordinator is a connection to the broker that coordinates the group, or the
// transactions of a producer. It is found when first needed and again after any trouble.
type Coordinator struct {
	Config *sarama.Config
	Kind   sarama.CoordinatorType // of a group, if not set
	Key    string                 // or the transactional id
	Lookup *Lookup

	mu   sync.Mutex // guards addr and link, and that one caller at a time connects
	addr string     // "": not known
	link *Link      // nil: none
	seen time.Time  // when refresh last found the same address

	// activeMu guards what follows, so that cut need not wait for a connection attempt.
	activeMu    sync.Mutex
	active      *Link
	readTimeout time.Duration // of every link; 0: the configuration's
	closed      bool
}

// Connect gives the connection, made if there is none. The link may go bad at any time.
func (c *Coordinator) Connect(ctx context.Context) (*Link, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.link != nil {
		if c.link.ok() {
			return c.link, nil
		}
		c.drop()
	}
	if c.addr == "" {
		addr, err := c.Lookup.coordinator(ctx, c.Kind, c.Key)
		if err != nil {
			return nil, err
		}
		c.addr = addr
	}
	link := NewLink(c.Config, c.addr)
	if !c.activate(link) {
		return nil, ErrAborted
	}
	stop := context.AfterFunc(ctx, link.Abort)
	defer stop()
	if err := link.Open(ConnectTimeout); err != nil {
		c.forget()
		return nil, err
	}
	c.link = link
	return link, nil
}

// forget drops the connection and the address. Asking the same broker again might
// give the same wrong answer.
func (c *Coordinator) forget() {
	c.drop()
	c.addr = ""
	c.Lookup.Rotate()
}

func (c *Coordinator) drop() {
	if c.link != nil {
		c.link.Close()
		c.link = nil
	}
}

// Refresh looks the address up again and keeps the connection if it is still right.
func (c *Coordinator) Refresh(ctx context.Context) error {
	addr, err := c.Lookup.coordinator(ctx, c.Kind, c.Key)
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case err != nil:
		c.Lookup.Rotate()
		return err
	case addr == c.addr:
		if time.Since(c.seen) < repeatedWithin {
			// Asked again so soon, the broker there will have said that it is not the
			// coordinator. Let somebody else answer next.
			c.Lookup.Rotate()
		}
		c.seen = time.Now()
	default:
		c.drop()
		c.addr = addr
	}
	return nil
}

// repeatedWithin is how soon after another a question for the same thing means that the
// answer was of no use.
const repeatedWithin = 3 * time.Second

// Invalidate is called after an answer or a failure which means that the group is, or may
// be, coordinated by another broker.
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

// Abort ends whatever is waiting for the coordinator at the moment.
func (c *Coordinator) Abort() {
	c.activeMu.Lock()
	defer c.activeMu.Unlock()
	if c.active != nil {
		c.active.Abort()
	}
}

// SetReadTimeout says how long the coordinator may take for an answer from now on.
func (c *Coordinator) SetReadTimeout(d time.Duration) {
	c.activeMu.Lock()
	defer c.activeMu.Unlock()
	c.readTimeout = d
	if c.active != nil {
		c.active.readTimeout.Store(int64(d))
	}
}

// Addr is the address in use, "" if none is known.
func (c *Coordinator) Addr() string {
	c.activeMu.Lock()
	defer c.activeMu.Unlock()
	if c.active == nil {
		return ""
	}
	return c.active.Addr
}

// LastResponse is when the broker in use last answered.
func (c *Coordinator) LastResponse() time.Time {
	c.activeMu.Lock()
	defer c.activeMu.Unlock()
	if c.active == nil {
		return time.Time{}
	}
	return time.Unix(0, c.active.lastRead.Load())
}

// Close ends the connection. Waits are ended by their contexts.
func (c *Coordinator) Close() {
	c.activeMu.Lock()
	c.closed = true
	c.activeMu.Unlock()
	c.Abort()
	c.mu.Lock()
	defer c.mu.Unlock()
	c.drop()
}

// Do sends one request to the coordinator. reached says that the broker may have seen
// the request: after an error its outcome is unknown.
func (c *Coordinator) Do(ctx context.Context, timeout time.Duration, request func(*sarama.Broker) error) (reached bool, err error) {
	link, err := c.Connect(ctx)
	if err != nil {
		return false, err
	}
	if err := link.do(ctx, timeout, request); err != nil {
		c.Invalidate()
		return true, fmt.Errorf("coordinator %s: %w", link.Addr, Simplify(err))
	}
	return true, nil
}

// CoordinatorMoved says that an answer came from a broker that is not, or not yet, the
// group's coordinator.
func CoordinatorMoved(err error) bool {
	return errors.Is(err, sarama.ErrNotCoordinatorForConsumer) ||
		errors.Is(err, sarama.ErrConsumerCoordinatorNotAvailable)
}

// CoordinatorLoading says that the broker is the coordinator and is still reading the
// group from its log.
func CoordinatorLoading(err error) bool { return errors.Is(err, sarama.ErrOffsetsLoadInProgress) }
