package produce

import (
	"slices"
	"sync/atomic"
	"time"

	"github.com/IBM/sarama"

	"delay-scheduler/internal/kafkaio/connection"
)

// maxInFlight limits the unanswered requests on a connection. Brokers handle one request at a time; queueing
// more hides the network round trip.
const maxInFlight = 5

// conn is a connection for produce requests.
// The runConn goroutine writes to it, sarama reads from it, and the event loop owns its fields.
type conn struct {
	node     *node
	link     *connection.Link
	socket   *socket
	requests chan *request // capacity maxInFlight, so the loop never blocks
	quit     chan struct{} // closed by the event loop after its last request

	up           bool
	dead         bool
	slow         bool       // reserved for slow partitions; carries one request at a time
	sent         []*request // unanswered requests, oldest first
	lastResponse time.Time
	lastUse      time.Time
}

type request struct {
	conn   *conn
	parts  []attempt
	bytes  int
	sentAt time.Time
	state  atomic.Int32
	alone  bool // no other request was unanswered when this one was sent
	// separated means that this request's response was overdue, so each of its partitions was resent in a separate request.
	separated bool
}

// attempt is one send of a batch. It has its own copy of the producer id and sequence number, because the event loop may
// give the batch new ones while the attempt is being encoded.
type attempt struct {
	batch *batch
	try   int // 1 for the batch's first send, 2 for its second, and so on
	id    identity
	seq   int32
}

// States of a produce request. A waiting request is either taken by its connection's goroutine to be written, or withdrawn by the
// event loop, never both.
const (
	requestWaiting int32 = iota
	requestTaken
	requestRevoked
)

func (r *request) revoke() bool {
	return r.state.CompareAndSwap(requestWaiting, requestRevoked)
}

type response struct {
	resp    *sarama.ProduceResponse
	err     error
	written bool // at least part of the request was written to the socket
}

func (c *conn) free() bool {
	limit := maxInFlight
	if c.slow {
		limit = 1
	}
	return c.up && !c.dead && len(c.sent) < limit
}

// headSince returns when the wait for the connection's next response began.
func (c *conn) headSince() time.Time {
	since := c.sent[0].sentAt
	for _, t := range []time.Time{c.lastResponse, c.node.throttledUntil} {
		if t.After(since) {
			since = t
		}
	}
	return since
}

func (c *conn) remove(r *request) {
	if i := slices.Index(c.sent, r); i >= 0 {
		c.sent = slices.Delete(c.sent, i, i+1)
	}
}
