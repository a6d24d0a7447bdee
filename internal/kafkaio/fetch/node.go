package fetch

import (
	"context"
	"slices"
	"sync"
	"time"

	"delay-scheduler/internal/base/wait"
	"delay-scheduler/internal/kafkaio/connection"
)

const (
	// shortWait is the MaxWaitTime of a long poll when another partition is expected to need a fetch soon.
	// That partition cannot be added to a request in flight, so it has to wait until the poll returns.
	shortWait = 25 * time.Millisecond
	// joinWait is how long the next long poll is delayed, so that partitions that just got records can be part of it. Such a
	// partition normally asks for more records within microseconds, unless its reader is busy.
	joinWait = 2 * time.Millisecond
	// rejoinWindow limits how long a broker's long polls are kept short while a partition's reader is busy with new records.
	// Short polls let the partition join the next poll soon. Without the limit, one slow reader would keep all polls short.
	rejoinWindow = 500 * time.Millisecond
	// statusInterval is the shortest interval at which an idle stream sends an empty batch to report the log's start and end.
	statusInterval = 3 * time.Second
	// unresponsiveAfter is how long a response may take beyond the fetch wait before the broker counts as
	// unresponsive. It must cover a full response on a slow network.
	unresponsiveAfter = 3 * time.Second
	// refetchConnections is how many refetch requests a broker can have in flight. More would only wait for Options.BufferBytes.
	refetchConnections = 3
	// oneConnectionFor is how long refetches keep to their first connection after a failure. The broker may limit connections.
	oneConnectionFor = time.Minute
)

type pollMode uint8

const (
	// pollQuick is a fetch that does not wait, because the log is known to have more records.
	pollQuick pollMode = iota
	// pollAlone is a fetch that does not wait and names only one partition. The broker then returns a batch of any size, and a
	// decoding error must be this partition's.
	pollAlone
	// pollTail is a long poll, which waits for new records.
	pollTail
)

// partitionRequest asks for more records of one partition. After node.enqueue, the stream must not change it until the reply.
type partitionRequest struct {
	topic      string
	partition  int32
	poll       pollMode
	refetch    bool
	bulk       bool // see kafkaio.BulkStream
	connection int  // index in node.refetch
	from       int64
	bytes      int32
	// start and end are the log's start and end offsets as the stream last saw them. A long poll that finds no records replies to
	// the stream only if these offsets have changed, or Options.IdleInterval has passed.
	start, end   int64
	lastDelivery time.Time
	reply        chan result // has room for the reply, which so never blocks
	cancelled    bool        // guarded by the node's mu
}

type result struct {
	request *partitionRequest
	served  int // how many partitions got records in the response
	part    *partitionData
	err     error // set if there is no usable response
}

// node fetches from one broker, using pollers that have a connection each: tail sends long polls, quick serves partitions
// that lag, and refetch reads earlier records again.
type node struct {
	addr       string
	opts       Options
	throttling *connection.Throttling
	quick      *poller
	tail       *poller
	refetch    [refetchConnections]*poller
	watermarks *watermarkPoller
	handle     *connection.Handle

	mu        sync.Mutex                      // guards the fields below and the pollers' waiting, sent and overdue
	rejoining map[*partitionRequest]time.Time // partitions whose next long-poll request is expected soon, and since when
	failedAt  time.Time                       // when a round of refetches last failed
}

func newNode(f *Fetcher, addr string) *node {
	n := &node{addr: addr, opts: f.opts, throttling: f.throttling, handle: f.handle, rejoining: make(map[*partitionRequest]time.Time)}
	n.quick = newPoller(n, "quick", f.conf, f.metrics)
	n.tail = newPoller(n, "tail", f.conf, f.metrics)
	for i := range n.refetch {
		n.refetch[i] = newPoller(n, "past", f.conf, f.metrics)
		n.refetch[i].maxBytes = n.opts.refetchResponseBytes()
		if i > 0 { // These connections are for the small reads of a prefetch.
			n.refetch[i].maxBytes = n.opts.PartitionBytes
		}
	}
	n.watermarks = &watermarkPoller{handle: f.handle, addr: addr, wake: make(chan struct{}, 1)}
	return n
}

func (n *node) pollerOf(w *partitionRequest) *poller {
	switch {
	case w.refetch:
		return n.refetch[w.connection]
	case w.poll == pollTail:
		return n.tail
	}
	return n.quick
}

// usableConnections returns how many connections a round of refetches may use.
func (n *node) usableConnections(now time.Time) int {
	n.mu.Lock()
	defer n.mu.Unlock()
	if now.Sub(n.failedAt) < oneConnectionFor {
		return 1
	}
	return refetchConnections
}

func (n *node) useOneConnection(now time.Time) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.failedAt = now
}

// enqueue queues a partition's request for one of the next fetches from this broker.
// The returned channel is closed if the broker becomes unresponsive.
func (n *node) enqueue(w *partitionRequest) (overdue <-chan struct{}) {
	p := n.pollerOf(w)
	n.mu.Lock()
	p.waiting = append(p.waiting, w)
	overdue = p.overdue
	switch p {
	case n.tail:
		delete(n.rejoining, w)
	case n.quick:
		n.rejoining[w] = time.Now()
	}
	n.mu.Unlock()
	wait.Signal(p.wake)
	return overdue
}

// cancel withdraws a request, even one in flight.
func (n *node) cancel(w *partitionRequest) {
	n.mu.Lock()
	defer n.mu.Unlock()
	w.cancelled = true
	delete(n.rejoining, w)
	for _, p := range []*poller{n.quick, n.tail, n.refetch[w.connection]} {
		p.waiting = slices.DeleteFunc(p.waiting, func(o *partitionRequest) bool { return o == w })
	}
}

func (n *node) bounds(ctx context.Context, topic string, partition int32) (b connection.Bounds, err error) {
	err = n.handle.Borrow(ctx, n.addr, connection.RequestTimeout, func(ctx context.Context, c *connection.Conn) (err error) {
		b, err = c.Bounds(ctx, connection.TopicPartition{Topic: topic, Partition: partition})
		return err
	})
	return b, err
}

// batchAt returns the batch at or after an offset, committed or not.
func (n *node) batchAt(ctx context.Context, topic string, partition int32, offset int64) (b *batch, err error) {
	err = n.handle.Borrow(ctx, n.addr, connection.RequestTimeout, func(ctx context.Context, c *connection.Conn) (err error) {
		b, err = Conn{c}.batchAt(ctx, topic, partition, offset)
		return err
	})
	return b, err
}

// unresponsive reports whether the broker's answer is overdue on the connection that serves request w.
func (n *node) unresponsive(w *partitionRequest, now time.Time) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	p := n.pollerOf(w)
	return !p.sent.IsZero() && now.Sub(p.sent) >= p.maxWait+unresponsiveAfter
}

// countRejoining returns how many partitions just got records and are expected in the next long poll.
// It forgets those that have not come back within rejoinWindow. The caller holds mu.
func (n *node) countRejoining(now time.Time) int {
	for w, at := range n.rejoining {
		if now.Sub(at) > rejoinWindow {
			delete(n.rejoining, w)
		}
	}
	return len(n.rejoining)
}
