package produce

import (
	"fmt"
	"io"
	"slices"
	"sync/atomic"
	"time"

	"github.com/IBM/sarama"

	"delay-scheduler/kafka/internal/connection"
)

// maxInFlight is per connection. Brokers handle one request at a time; the others hide the round trip.
const maxInFlight = 5

// conn is a produce connection. runConn writes, sarama reads, and the loop owns the state.
type conn struct {
	node     *node
	link     *connection.Link
	socket   *socket
	requests chan *request // capacity maxInFlight, so the loop never blocks
	quit     chan struct{} // closed by the loop: no request will follow

	up           bool
	dead         bool
	slow         bool       // for isolated partitions; one request at a time
	sent         []*request // unanswered, in order
	lastResponse time.Time
	lastUse      time.Time
}

type request struct {
	conn   *conn
	parts  []attempt
	bytes  int
	sentAt time.Time
	state  atomic.Int32
	alone  bool // nothing else is unanswered on the connection
	// separated: its partitions were resent individually.
	separated bool
}

// attempt is one send of a batch. It copies identity and sequence, because the loop may resequence the
// batch while the attempt is being encoded.
type attempt struct {
	batch *batch
	try   int // of the batch's tries
	id    identity
	seq   int32
}

// States of a request. Either runConn takes it or the loop revokes it.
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
	written bool // bytes reached the socket
}

func (c *conn) free() bool {
	limit := maxInFlight
	if c.slow {
		limit = 1
	}
	return c.up && !c.dead && len(c.sent) < limit
}

// headSince is when the wait for the next response began.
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

func (l *eventLoop) runConn(c *conn) {
	l.metrics.connections.Inc()
	defer l.metrics.connections.Dec()
	err := c.link.Open(l.handshake)
	l.inbox.post(func(now time.Time) { l.handleOpen(c, err, now) })
	for open := true; open; {
		select {
		case r := <-c.requests:
			l.transmit(c, r)
		case <-c.quit:
			open = false
		}
	}
	c.link.Close()
	// The loop sends nothing after closing quit.
	for len(c.requests) > 0 {
		l.transmit(c, <-c.requests)
	}
}

// transmit writes one request. AsyncProduce encodes before it returns, so the slab can be released. It
// reports exactly once, by the callback or by its error.
func (l *eventLoop) transmit(c *conn, r *request) {
	faultBeforeWrite(l.ctx)
	if !r.state.CompareAndSwap(requestWaiting, requestTaken) {
		return
	}
	if r.alone && c.link.PeerClosed() {
		l.postResponse(r, response{err: io.EOF})
		return
	}
	slab := recordSlabs.Get().(*recordSlab)
	before := c.link.BytesWritten()
	err := c.link.Broker.AsyncProduce(l.encode(r, slab), func(resp *sarama.ProduceResponse, err error) {
		if resp != nil && resp.ThrottleTime > 0 {
			now := time.Now()
			c.socket.mute(now.Add(resp.ThrottleTime))
			l.throttling.Observe(c.link.Addr, resp.ThrottleTime, now)
		}
		l.postResponse(r, response{resp: resp, err: err, written: true})
	})
	slab.release()
	if refused := c.link.ReauthenticationError(err); refused != nil {
		l.postResponse(r, response{err: refused})
	} else if err != nil {
		l.postResponse(r, response{err: err, written: c.link.BytesWritten() != before})
	}
}

func (l *eventLoop) postResponse(r *request, a response) {
	if a.err != nil && !a.written {
		a.err = fmt.Errorf("%w: %w", errNotSent, a.err)
	}
	l.inbox.post(func(now time.Time) { l.handleResponse(r, a, now) })
}

func (l *eventLoop) encode(r *request, slab *recordSlab) *sarama.ProduceRequest {
	req := &sarama.ProduceRequest{
		RequiredAcks: sarama.WaitForAll,
		Timeout:      int32(l.opts.RequestTimeout / time.Millisecond),
		Version:      produceVersion(l.config.Version),
	}
	if l.transaction != nil {
		req.TransactionalID = &l.transaction.id
	}
	records, headers := 0, 0
	for i := range r.parts {
		records += len(r.parts[i].batch.records)
		headers += r.parts[i].batch.headers
	}
	slab.grow(records, headers)
	for i := range r.parts {
		b := r.parts[i].batch
		req.AddBatch(b.part.topic.name, b.part.index, b.applyFallback(slab.build(&r.parts[i], l.codec)))
	}
	return req
}

// produceVersion is the newest Produce version for the configured protocol. A broker may lower it.
func produceVersion(v sarama.KafkaVersion) int16 {
	switch {
	case v.IsAtLeast(sarama.V2_8_0_0):
		return 9
	case v.IsAtLeast(sarama.V2_4_0_0):
		return 8
	case v.IsAtLeast(sarama.V2_1_0_0):
		return 7
	default:
		return 3
	}
}
