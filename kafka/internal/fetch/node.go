package fetch

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/IBM/sarama"

	"delay-scheduler/kafka/internal/connection"
)

const (
	// shortWait is the long poll's wait while some partition is about to join it: a
	// record that arrives for that one meanwhile is read this much later at most.
	shortWait = 25 * time.Millisecond
	// joinWait is how long a long poll is held back for partitions that have just been
	// answered. A receiver that is not busy takes its batch within microseconds, and
	// then the poll goes out with all of them.
	joinWait = 2 * time.Millisecond
	// rejoinWindow is how long after an answer a partition counts as about to join. One
	// whose receiver is busy for longer must not keep everybody's polls short.
	rejoinWindow = 500 * time.Millisecond
	// statusInterval is how often a partition without news is answered nevertheless.
	statusInterval = 3 * time.Second
	// unresponsiveAfter is the silence, beyond what the broker may wait, after which it is
	// in trouble. A full response over a slow network must fit.
	unresponsiveAfter = 3 * time.Second
)

// pollMode is how a partition wants to be fetched.
type pollMode uint8

const (
	// pollQuick is answered at once: there should be something.
	pollQuick pollMode = iota
	// pollAlone is quick in a request of its own: the broker then returns one batch of
	// whatever size, and if the response cannot be decoded, it is clear whose fault it is.
	pollAlone
	// pollTail waits for records to arrive.
	pollTail
)

// partitionRequest is one partition's place at a node: at most one fetch at a time is asked for and
// answered. The stream fills it before handing it over, and reads it after the answer.
type partitionRequest struct {
	topic     string
	partition int32
	poll      pollMode
	refetch   bool // reads again what was read before
	from      int64
	bytes     int32
	// bounds, and heard when the stream last heard of them: a tail poll is answered
	// when they change, or after statusInterval.
	start, end   int64
	lastDelivery time.Time
	reply        chan result // capacity 1: answering never blocks
	cancelled    bool        // guarded by the node's mu: nobody wants the answer
}

// result is what became of a wish.
type result struct {
	part *partitionData
	err  error // no usable response
}

// node reads from one broker, over up to three connections. One carries long polls, for all
// partitions that are at their end. The other never waits: it is for partitions that
// lag, so that they do not wait for the idle ones, and what is big does not hold up
// what is fresh. The third is opened for records whose payloads were given up, so that
// neither of the others waits for those.
type node struct {
	addr      string
	opts      Options
	quick     *poller
	tail      *poller
	refetch   *poller
	queryConn chan *Conn // the one connection for questions, held by whoever asks

	mu        sync.Mutex                      // guards what follows and the pollers' waiting and sent
	rejoining map[*partitionRequest]time.Time // answered lately and not back in the long poll
}

func newNode(o Options, conf *sarama.Config, addr string, m *metrics) *node {
	n := &node{addr: addr, opts: o, rejoining: make(map[*partitionRequest]time.Time), queryConn: make(chan *Conn, 1)}
	n.queryConn <- NewConn(conf, addr)
	n.quick = newPoller(n, "quick", conf, m)
	n.tail = newPoller(n, "tail", conf, m)
	n.refetch = newPoller(n, "past", conf, m)
	return n
}

func (n *node) pollerOf(w *partitionRequest) *poller {
	switch {
	case w.refetch:
		return n.refetch
	case w.poll == pollTail:
		return n.tail
	}
	return n.quick
}

// enqueue queues a wish; its answer comes through its reply.
func (n *node) enqueue(w *partitionRequest) {
	p := n.pollerOf(w)
	n.mu.Lock()
	p.waiting = append(p.waiting, w)
	switch p {
	case n.tail:
		delete(n.rejoining, w)
	case n.quick:
		n.rejoining[w] = time.Now()
	}
	n.mu.Unlock()
	connection.Signal(p.wake)
}

// cancel withdraws a wish, also one that is under way.
func (n *node) cancel(w *partitionRequest) {
	n.mu.Lock()
	defer n.mu.Unlock()
	w.cancelled = true
	delete(n.rejoining, w)
	for _, p := range []*poller{n.quick, n.tail, n.refetch} {
		p.waiting = slices.DeleteFunc(p.waiting, func(o *partitionRequest) bool { return o == w })
	}
}

// query runs a one-off request on a temporary connection, because the pollers' are busy.
func query[T any](ctx context.Context, n *node, request func(*Conn) (T, error)) (result T, err error) {
	select {
	case conn := <-n.queryConn:
		result, err = request(conn)
		conn.Close()
		n.queryConn <- conn
		return result, err
	case <-ctx.Done():
		return result, context.Cause(ctx)
	}
}

func (n *node) bounds(ctx context.Context, topic string, partition int32) (connection.Bounds, error) {
	all, err := query(ctx, n, func(c *Conn) (map[int32]connection.Bounds, error) { return c.ListBounds(ctx, topic, partition) })
	return all[partition], err
}

// batchAt returns the batch at or after an offset, committed or not.
func (n *node) batchAt(ctx context.Context, topic string, partition int32, offset int64) (*batch, error) {
	return query(ctx, n, func(c *Conn) (*batch, error) { return c.batchAt(ctx, topic, partition, offset) })
}

// unresponsive says that the broker owes the answer that this wish waits for, or waits
// behind, for too long.
func (n *node) unresponsive(w *partitionRequest, now time.Time) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	p := n.pollerOf(w)
	return !p.sent.IsZero() && now.Sub(p.sent) > p.maxWait+unresponsiveAfter
}

// countRejoining counts the partitions in motion. The caller holds mu.
func (n *node) countRejoining(now time.Time) int {
	for w, at := range n.rejoining {
		if now.Sub(at) > rejoinWindow {
			delete(n.rejoining, w)
		}
	}
	return len(n.rejoining)
}
