package connection

import (
	"context"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/IBM/sarama"

	"delay-scheduler/internal/base/wait"
)

// maintainEvery is the longest time between two searches for unused connections.
const maintainEvery = 15 * time.Second

// Client is what the components of a process share about a cluster. It has connections and a goroutine only while a Handle is
// in use, so it needs no Close.
type Client struct {
	config      *sarama.Config // of the pooled connections
	fetchConfig *sarama.Config // of those for refusedFetches
	seeds       []string       // never dropped: they may be the only valid addresses after all brokers have moved
	refresh     time.Duration
	identity    *identity
	spread      int // chooses the first broker to ask, so that processes with one bootstrap alias ask different ones
	// accepted is set once a broker has accepted a connection, which shows that the TLS settings are right.
	accepted atomic.Bool

	mu         sync.Mutex // guards the fields below, and the state of activity, Handle and pool; never held during I/O
	brokers    []string   // from the latest metadata
	learnedAt  time.Time
	active     *activity              // nil while no Handle is in use
	throttling map[string]*Throttling // by client id
}

// activity is the state that a Client drops when its last Handle is closed.
type activity struct {
	handles      int
	last         string // the address that answered last; a new Handle begins there
	pools        map[poolKey]*pool
	coordinators map[coordinatorKey]knownCoordinator

	ctx        context.Context //nolint:containedctx // ends with the last Handle
	cancel     context.CancelFunc
	goroutines sync.WaitGroup
}

// NewClient returns a client that is not connected yet.
func NewClient(o Options) *Client {
	config := o.Config("admin")
	config.Net.ReadTimeout = time.Hour // Each request has a timeout of its own.
	fetchConfig := o.Config("fetch")
	fetchConfig.Net.ReadTimeout = config.Net.ReadTimeout
	return &Client{
		config: config, fetchConfig: fetchConfig, seeds: o.Brokers, refresh: o.RefreshInterval(),
		identity: newIdentity(), spread: rand.Int(), throttling: map[string]*Throttling{},
	}
}

// acquire counts a Handle as in use. The caller holds mu.
func (c *Client) acquire(class Class) *activity {
	if c.active == nil {
		a := &activity{pools: map[poolKey]*pool{}, coordinators: map[coordinatorKey]knownCoordinator{}}
		a.ctx, a.cancel = context.WithCancel(context.Background())
		own := &Handle{Config: c.config, client: c, class: class, ctx: a.ctx, active: a}
		a.goroutines.Go(func() { c.maintain(own) })
		c.active = a
	}
	c.active.handles++
	return c.active
}

// release ends the use of a Handle. After the last one it closes the connections, and waits for the goroutines.
func (c *Client) release(a *activity) {
	c.mu.Lock()
	a.handles--
	unused := a.handles == 0
	if unused {
		c.active = nil
		a.cancel()
	}
	c.mu.Unlock()
	if unused {
		a.goroutines.Wait()
		c.closeIdle(a, 0)
	}
}

// maintain closes unused connections, and refreshes the list of brokers if no other request does.
func (c *Client) maintain(h *Handle) {
	for wait.Sleep(h.ctx, min(c.refresh, maintainEvery)) {
		c.closeIdle(h.active, IdleLimit)
		c.mu.Lock()
		maps.DeleteFunc(h.active.coordinators, func(_ coordinatorKey, k knownCoordinator) bool { return k.expired() })
		outdated := len(c.brokers) > 0 && time.Since(c.learnedAt) >= c.refresh
		c.mu.Unlock()
		if outdated {
			_, _ = h.Cluster(h.ctx) // The components report an outage.
		}
	}
}

// closeIdle closes the connections that have been unused for the given time, and forgets unused addresses.
func (c *Client) closeIdle(a *activity, unusedFor time.Duration) {
	var idle []*Link
	c.mu.Lock()
	for key, p := range a.pools {
		idle = append(idle, p.removeIdle(unusedFor)...)
		if p.unused() {
			delete(a.pools, key)
		}
	}
	c.mu.Unlock()
	closeAll(idle)
}

func (c *Client) learn(brokers []*sarama.Broker) {
	addrs := make([]string, len(brokers))
	for i, b := range brokers {
		addrs[i] = b.Addr()
	}
	slices.Sort(addrs)
	c.mu.Lock()
	defer c.mu.Unlock()
	c.brokers = addrs
	c.learnedAt = time.Now()
}

func (c *Client) knowsBrokers() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.brokers) > 0
}
