package kafka

import (
	"time"

	"delay-scheduler/forward"
	"delay-scheduler/kafka/internal/connection"
)

// Client is what the components of one process share: the brokers' addresses, the coordinators, a pool of connections for short
// requests, and the backoff between dials. It has connections only while a component uses it, and so needs no Close.
type Client connection.Client

// NewClient returns a client for Options.Client. The components that share it must reach the cluster with these options.
func NewClient(o Options) *Client { return (*Client)(connection.NewClient(o.forConnection())) }

// Troubles lists the brokers that throttle commits or short requests because of a quota. Producers and fetchers have their own lists.
func (c *Client) Troubles() []forward.Trouble { return (*connection.Client)(c).Troubles(time.Now()) }
