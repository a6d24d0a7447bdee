package produce

import (
	"slices"
	"time"

	"go.uber.org/zap"
)

// brokerTable owns the broker connections and the requests in flight. It builds requests from the partitions that have a
// batch to send, and moves slow partitions to separate connections (isolation.go).
type brokerTable struct {
	*loopEnv
	partitions *partitionScheduler
	sequencer  *sequencer
	writer     *requestWriter

	nodes map[int32]*node // by broker id
}

func (bt *brokerTable) updateNode(id int32, addr string) {
	n := bt.nodes[id]
	if n == nil {
		n = &node{id: id, slowTopics: make(map[*topicState]*isolation)}
		bt.nodes[id] = n
	}
	if n.addr == addr {
		return
	}
	n.addr = addr
	for _, c := range n.conns() {
		bt.closeConn(c)
	}
}

func (bt *brokerTable) dispatchAll(mayLinger bool, now time.Time) {
	for _, n := range bt.nodes {
		bt.dispatch(n, mayLinger, now)
	}
}

// dispatch sends a broker's waiting batches, until its connections have no room for another request.
func (bt *brokerTable) dispatch(n *node, mayLinger bool, now time.Time) {
	n.lingering = false
	if now.Before(n.throttledUntil) {
		// Throttled time does not count as an outage.
		n.downSince = time.Time{}
		n.slowDownSince = time.Time{}
		return
	}
	if bt.transaction == nil && bt.sequencer.identity.generation == 0 && n.waiting() {
		bt.partitions.awaitIdentity(n, now)
	}
	for n.front(&n.ready) != nil {
		bt.connectShared(n, now)
		if !n.fast.free() {
			break
		}
		n.lingering = mayLinger && n.shouldLinger(now)
		if n.lingering {
			break
		}
		r := bt.buildRequest(n)
		bt.send(n.fast, r, now)
		for i := range r.parts {
			bt.partitions.schedule(r.parts[i].batch.part, now) // The partition's next batch may follow at once.
		}
	}
	for n.front(&n.slowReady) != nil {
		c := bt.freeSlow(n, now)
		if c == nil {
			break
		}
		bt.send(c, bt.buildSlowRequest(n), now)
	}
	n.updateDownSince(now)
}

// freeSlow returns an idle connection from the broker's extra connections for slow partitions.
// If all are busy, it returns nil, and may begin to open another one.
func (bt *brokerTable) freeSlow(n *node, now time.Time) *conn {
	opening := 0
	for _, c := range n.slow {
		if c.free() {
			return c
		}
		if !c.up {
			opening++
		}
	}
	if opening < len(n.slowReady) && len(n.slow) < slowConnections {
		n.slow = append(n.slow, bt.connect(n, true, now))
	}
	return nil
}

func (bt *brokerTable) buildRequest(n *node) *request {
	r := new(request)
	room := bt.requestRoom()
	for p := n.front(&n.ready); p != nil; p = n.front(&n.ready) {
		if len(r.parts) > 0 && r.bytes+p.nextBatch().requestShare() > room {
			break
		}
		popFront(&n.ready)
		bt.include(r, p)
	}
	return r
}

// buildSlowRequest builds a request for a connection that is reserved for slow partitions. The request holds either a single
// slow partition, or the ready partitions of one slow topic.
func (bt *brokerTable) buildSlowRequest(n *node) *request {
	r := new(request)
	room := bt.requestRoom()
	first := n.front(&n.slowReady)
	rest := n.slowReady[:0]
	for i, p := range n.slowReady {
		joins := i == 0 || !first.isolation.slow && !p.isolation.slow && p.topic == first.topic &&
			p.ready && p.node == n && p.nextBatch() != nil && r.bytes+p.nextBatch().requestShare() <= room
		if joins {
			bt.include(r, p)
		} else {
			rest = append(rest, p)
		}
	}
	clear(n.slowReady[len(rest):])
	n.slowReady = rest
	return r
}

func (bt *brokerTable) include(r *request, p *partitionState) {
	p.ready = false
	b := p.nextBatch()
	p.startAttempt(b, bt.sequencer.identity)
	if b.tries > 1 {
		bt.metrics.retries.Inc()
	}
	r.parts = append(r.parts, attempt{batch: b, try: b.tries, id: b.id, seq: b.seq})
	r.bytes += b.requestShare()
	bt.metrics.batchBytes.Observe(float64(b.bytes))
}

func (bt *brokerTable) send(c *conn, r *request, now time.Time) {
	ms := now.UnixMilli()
	for i := range r.parts {
		b := r.parts[i].batch
		if b.stampMS == 0 {
			// Set the timestamp for records that have none. If the clock was set back, use the time of the Produce call (floorMS).
			b.stampMS = max(ms, b.floorMS)
		}
		b.part.conn = c
		b.part.sentAt = now
		b.part.overdue = false
	}
	r.conn = c
	r.sentAt = now
	r.alone = len(c.sent) == 0
	c.sent = append(c.sent, r)
	c.lastUse = now
	bt.metrics.requests.Inc()
	c.requests <- r
}

// connectShared begins to open the connection that a broker's healthy partitions share, unless it exists.
func (bt *brokerTable) connectShared(n *node, now time.Time) {
	if n.fast == nil {
		n.fast = bt.connect(n, false, now)
	}
}

// connect begins to open a connection to the broker.
func (bt *brokerTable) connect(n *node, slow bool, now time.Time) *conn {
	c := &conn{
		node: n, slow: slow, lastUse: now,
		link: bt.handle.NewLink(bt.config, n.addr),
		socket: &socket{
			maxRequest: bt.opts.MaxRequestBytes, writeTimeout: bt.config.Net.WriteTimeout, permit: bt.permit, codec: codecs[bt.opts.Compression],
		},
		requests: make(chan *request, maxInFlight),
		quit:     make(chan struct{}),
	}
	c.link.Intercept(c.socket.attach)
	bt.wg.Go(func() { bt.writer.runConn(c) })
	return c
}

func (bt *brokerTable) handleOpen(c *conn, err error, now time.Time) {
	switch {
	case c.dead:
	case err != nil:
		bt.handleConnError(c, err, now)
	default:
		c.up = true
		c.node.unreachable = false
		if bt.transaction != nil {
			bt.partitions.scanSoon(now) // Retry the partitions that waited for this connection.
		}
		c.lastUse = now
		c.node.dialFailed = 0
		c.node.dialErr = nil
		if until := c.link.MutedUntil(); until.After(c.node.throttledUntil) {
			c.node.throttledUntil = until
		}
	}
}

func (bt *brokerTable) handleResponse(r *request, a response, now time.Time) {
	c := r.conn
	if len(c.sent) > 0 && c.sent[0] == r && a.err == nil {
		bt.observeLatency(r, max(now.Sub(c.headSince()), 0), now)
	}
	bt.metrics.requestTime.Observe(now.Sub(r.sentAt).Seconds())
	c.remove(r)
	c.lastResponse = now
	c.lastUse = now
	if a.isTransport() {
		noteClose(r, a, now)
		bt.handleConnError(c, a.err, now)
	}
	if a.resp != nil && a.resp.ThrottleTime > 0 && now.Add(a.resp.ThrottleTime).After(c.node.throttledUntil) {
		c.node.throttledUntil = now.Add(a.resp.ThrottleTime)
	}
	for i := range r.parts {
		at := &r.parts[i]
		block, err := a.block(at.batch.part)
		bt.partitions.handleAttempt(at, err, block, now)
	}
	if len(c.sent) == 0 && slices.Contains(c.node.retired, c) {
		bt.closeConn(c)
	}
}

// handleConnError closes a failed connection. The requests in flight are not failed here: sarama reports an error for each.
func (bt *brokerTable) handleConnError(c *conn, err error, now time.Time) {
	if c.dead {
		return
	}
	n := c.node
	if !c.up {
		n.dialFailed++
		n.dialErr = err
	}
	bt.metrics.disconnected.Inc()
	level := zap.InfoLevel
	if n.dialFailed > 1 {
		level = zap.DebugLevel // The broker's outage has been logged already.
	}
	bt.log.Log(level, "connection lost", zap.Int32("broker", n.id), zap.String("address", n.addr), zap.Error(err))
	// The broker may be gone, so look for new leaders of its partitions.
	for _, r := range c.sent {
		for i := range r.parts {
			bt.refreshMetadata(r.parts[i].batch.part.topic, now)
		}
	}
	for _, p := range slices.Concat(n.ready, n.slowReady) {
		bt.refreshMetadata(p.topic, now)
	}
	bt.closeConn(c)
}

// closeConn aborts a connection and removes it from its broker. It does not block.
func (bt *brokerTable) closeConn(c *conn) {
	if c.dead {
		return
	}
	c.dead = true
	close(c.quit)
	c.link.Abort()
	n := c.node
	if n.fast == c {
		n.fast = nil
	}
	isIt := func(o *conn) bool { return o == c }
	n.slow = slices.DeleteFunc(n.slow, isIt)
	n.retired = slices.DeleteFunc(n.retired, isIt)
}

func (bt *brokerTable) closeBusy() {
	for _, n := range bt.nodes {
		for _, c := range n.conns() {
			if len(c.sent) > 0 {
				bt.closeConn(c)
			}
		}
	}
}

func (bt *brokerTable) closeAll() {
	for _, n := range bt.nodes {
		for _, c := range n.conns() {
			bt.closeConn(c)
		}
	}
}

// leaderCheckAfter is how long a request may be unanswered before the loop looks for a new leader. A failover
// must not wait for a long request timeout.
const leaderCheckAfter = 5 * time.Second

// cleanup closes idle connections, and looks for a new leader where a response is long overdue.
func (bt *brokerTable) cleanup(now time.Time) {
	for _, n := range bt.nodes {
		for _, c := range n.conns() {
			limit := connIdle
			if c.slow {
				limit = slowIdle
			}
			if c.up && len(c.sent) == 0 && now.Sub(c.lastUse) > limit {
				bt.closeConn(c)
			}
			if len(c.sent) > 0 && now.Sub(c.headSince()) > leaderCheckAfter {
				for _, a := range c.sent[0].parts {
					bt.refreshMetadata(a.batch.part.topic, now)
				}
			}
		}
	}
}
