package kafka

import (
	"context"
	"time"

	"delay-scheduler/forward"
	"delay-scheduler/internal/kafkaio/connection"
)

// ErrClusterReplaced means that only another cluster than the Client's own has answered for a minute. It ends Group.Run and
// RetryConsumer.Run. A new Client can use the other cluster.
var ErrClusterReplaced = connection.ErrClusterReplaced

// Client is what the components of one process share: the brokers' addresses, the coordinators, a pool of connections for short
// requests, and the backoff between dials. It has connections only while a component uses it, and so needs no Close.
//
// It belongs to the first cluster that tells its id. A broker of another cluster counts as unreachable.
type Client connection.Client

// NewClient returns a client for Options.Client. The components that share it must reach the cluster with these options.
func NewClient(o Options) *Client { return (*Client)(connection.NewClient(o.forConnection())) }

// Troubles lists the brokers that throttle commits or short requests because of a quota. Producers and fetchers have their own lists.
func (c *Client) Troubles() []forward.Trouble { return (*connection.Client)(c).Troubles(time.Now()) }

// OtherClusters lists the addresses at which another cluster has recently answered.
func (c *Client) OtherClusters() []forward.Trouble {
	return (*connection.Client)(c).OtherClusters(time.Now())
}

// UntilReplaced returns a context that also ends once only another cluster has answered for a minute. Its cause then wraps
// ErrClusterReplaced.
func (c *Client) UntilReplaced(ctx context.Context) (context.Context, context.CancelFunc) {
	return (*connection.Client)(c).UntilReplaced(ctx)
}
