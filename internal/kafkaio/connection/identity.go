package connection

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"delay-scheduler/internal/kafkaio"
)

const (
	// replacedAfter is how long only another cluster may answer before the process gives up. That is time to undo a mistake.
	replacedAfter = time.Minute
	// otherClusterFor is how long another cluster's answer counts. Components that lack a connection dial far more often.
	otherClusterFor = 30 * time.Second
)

// ErrClusterReplaced means that only another cluster than the client's first has answered for a minute. Package kafka exports it.
var ErrClusterReplaced = errors.New("only another cluster has answered for a minute")

// identity ties a Client to the first cluster that tells its id. It is safe for concurrent use.
type identity struct {
	ownAnswered atomic.Bool // since the last answer of another cluster

	mu             sync.Mutex // guards the fields below
	id             string
	others         map[string]otherCluster // by address
	onlyOtherSince time.Time
	replaced       context.Context //nolint:containedctx // ends with ErrClusterReplaced, and is then renewed
	giveUp         context.CancelCauseFunc
}

// otherCluster is the last answer from an address that leads to another cluster.
type otherCluster struct {
	id string
	at time.Time
}

func newIdentity() *identity {
	i := &identity{others: map[string]otherCluster{}}
	i.renew()
	return i
}

func (i *identity) renew() { i.replaced, i.giveUp = context.WithCancelCause(context.Background()) }

// check returns an error if the broker at addr has told the id of another cluster. It accepts a broker without an id.
// The error counts as a failed connection, so that callers wait as they do in an outage.
func (i *identity) check(addr, id string, now time.Time) error {
	i.mu.Lock()
	defer i.mu.Unlock()
	if i.id == "" {
		i.id = id
	}
	if id == "" || id == i.id {
		delete(i.others, addr)
		return nil
	}
	i.expire(now)
	if i.ownAnswered.Swap(false) || len(i.others) == 0 {
		i.onlyOtherSince = now
	}
	i.others[addr] = otherCluster{id, now}
	if now.Sub(i.onlyOtherSince) >= replacedAfter {
		i.giveUp(fmt.Errorf("%w: broker %s: %s", ErrClusterReplaced, addr, i.explain(id)))
		i.renew() // The own cluster may return for the client's later users.
	}
	return &transportError{text: i.explain(id), hasHint: true, err: net.ErrClosed}
}

func (i *identity) expire(now time.Time) {
	maps.DeleteFunc(i.others, func(_ string, o otherCluster) bool { return now.Sub(o.at) >= otherClusterFor })
}

func (i *identity) explain(other string) string {
	return fmt.Sprintf("it belongs to cluster %.100q, but this process to cluster %.100q: point the address back, or restart to use the other cluster", other, i.id)
}

// UntilReplaced returns a context that also ends once only another cluster has answered for a minute. Its cause then wraps
// ErrClusterReplaced.
func (c *Client) UntilReplaced(ctx context.Context) (context.Context, context.CancelFunc) {
	c.identity.mu.Lock()
	replaced := c.identity.replaced
	c.identity.mu.Unlock()
	ctx, cancel := context.WithCancelCause(ctx)
	stop := context.AfterFunc(replaced, func() { cancel(context.Cause(replaced)) })
	return ctx, func() {
		stop()
		cancel(nil)
	}
}

// OtherClusters lists the addresses at which another cluster has recently answered.
func (c *Client) OtherClusters(now time.Time) (all []kafkaio.Trouble) {
	i := c.identity
	i.mu.Lock()
	defer i.mu.Unlock()
	i.expire(now)
	for _, addr := range slices.Sorted(maps.Keys(i.others)) {
		all = append(all, kafkaio.Trouble{Reason: kafkaio.DegradedOtherCluster, Subject: addr, Detail: i.explain(i.others[addr].id)})
	}
	return all
}
