package connection

import (
	"slices"
	"sync"

	"github.com/IBM/sarama"
)

// Client holds the brokers' addresses for all components of a process. A nil Client knows none.
type Client struct {
	mu    sync.Mutex // guards known
	known []string
}

func (c *Client) brokers() []string {
	if c == nil {
		return nil
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Clone(c.known)
}

func (c *Client) learn(addrs []string) {
	if c == nil {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.known = slices.Clone(addrs)
}

// NewLookup returns a Lookup that also tries the brokers that other components have learned.
func (o Options) NewLookup(config *sarama.Config) *Lookup {
	l := NewLookup(config, o.Brokers)
	l.client = o.Client
	return l
}

// NewAnyBroker returns an AnyBroker that also tries the brokers that other components have learned.
func (o Options) NewAnyBroker(config *sarama.Config) *AnyBroker {
	a := NewAnyBroker(config, o.Brokers)
	a.client = o.Client
	return a
}
