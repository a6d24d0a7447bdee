package produce

import (
	"slices"
	"time"

	"go.uber.org/zap"

	"delay-scheduler/kafka/internal/connection"
)

const (
	// slowConnections is the limit per broker. Further isolated partitions take turns.
	slowConnections = 8
	// connIdle is below the brokers' ten-minute idle timeout, which would force a resend.
	connIdle = 4 * time.Minute
	slowIdle = 30 * time.Second
)

// node is the loop's state for one broker.
type node struct {
	id   int32
	addr string

	fast    *conn   // shared by all healthy partitions; may be nil
	slow    []*conn // one request at a time each
	retired []*conn // overdue; they get no new requests

	ready     []*partitionState // wait for fast
	slowReady []*partitionState // wait for one of slow

	lingerUntil time.Time // when ready is sent even if fast is busy
	lingering   bool      // ready waits for that time or for a response

	dialFailed int // in a row
	dialErr    error
	dialAt     time.Time // not before
	// unreachable is set in a Pool's loop, whose partitions wait for a connection before they are ready.
	unreachable bool
	// When partitions began to wait without an open connection, or zero.
	downSince, slowDownSince time.Time

	throttledUntil time.Time
	slowTopics     map[*topicState]*isolation
	baseline       latencyBaseline
	lastFast       time.Time // last response on fast
	lastRetire     time.Time
	recheckAt      time.Time
}

func (l *eventLoop) updateNode(id int32, addr string) {
	n := l.nodes[id]
	if n == nil {
		n = &node{id: id, slowTopics: make(map[*topicState]*isolation)}
		l.nodes[id] = n
	}
	if n.addr == addr {
		return
	}
	n.addr, n.dialAt = addr, time.Time{}
	for _, c := range n.conns() {
		l.closeConn(c)
	}
}

func (n *node) conns() []*conn {
	all := slices.Concat(n.slow, n.retired)
	if n.fast != nil {
		all = append(all, n.fast)
	}
	return all
}

func (n *node) waiting() bool { return len(n.ready)+len(n.slowReady) > 0 }

func (n *node) enqueue(p *partitionState) {
	p.ready = true
	if n.isolated(p) {
		n.slowReady = append(n.slowReady, p)
	} else {
		n.ready = append(n.ready, p)
	}
}

func (n *node) isolated(p *partitionState) bool {
	h := n.slowTopics[p.topic]
	return p.isolation.slow || h != nil && h.slow
}

// requeue rebuilds the ready lists after an isolation starts or ends.
func (n *node) requeue() {
	all := slices.Concat(n.slowReady, n.ready)
	n.ready, n.slowReady, n.lingerUntil = nil, nil, time.Time{}
	seen := make(map[*partitionState]bool, len(all))
	for _, p := range all {
		if p.ready && p.node == n && !seen[p] {
			seen[p] = true
			n.enqueue(p)
		}
	}
}

// front returns the first ready partition, and lazily removes stale entries.
func (n *node) front(list *[]*partitionState) *partitionState {
	for len(*list) > 0 {
		p := (*list)[0]
		if p.ready && p.node == n && p.nextBatch() != nil {
			return p
		}
		if p.node == n {
			p.ready = false
		}
		popFront(list)
	}
	*list = nil
	return nil
}

func popFront(list *[]*partitionState) {
	(*list)[0] = nil
	*list = (*list)[1:]
}

// dispatch sends as many requests as the connections accept.
func (l *eventLoop) dispatch(n *node, now time.Time) {
	n.lingering = false
	if now.Before(n.throttledUntil) {
		n.downSince, n.slowDownSince = time.Time{}, time.Time{} // No connection is tried meanwhile.
		return
	}
	if l.transaction == nil && l.identity.generation == 0 && n.waiting() {
		l.awaitIdentity(n, now)
	}
	for n.front(&n.ready) != nil {
		if n.fast == nil {
			n.fast = l.connect(n, false, now)
		}
		if n.fast == nil || !n.fast.free() {
			break
		}
		if n.lingering = l.shouldLinger(n, now); n.lingering {
			break
		}
		r := l.buildRequest(n)
		l.send(n.fast, r, now)
		for i := range r.parts {
			l.schedule(r.parts[i].batch.part, now) // its next batch may follow
		}
	}
	for n.front(&n.slowReady) != nil {
		c := l.freeSlow(n, now)
		if c == nil {
			break
		}
		l.send(c, l.buildSlowRequest(n), now)
	}
	n.updateDownSince(now)
}

func (n *node) updateDownSince(now time.Time) {
	note := func(since *time.Time, down bool) {
		switch {
		case !down:
			*since = time.Time{}
		case since.IsZero():
			*since = now
		}
	}
	isUp := func(c *conn) bool { return c.up }
	note(&n.downSince, len(n.ready) > 0 && (n.fast == nil || !n.fast.up))
	note(&n.slowDownSince, len(n.slowReady) > 0 && !slices.ContainsFunc(n.slow, isUp))
}

// freeSlow returns an idle isolation connection, or starts to open one and returns nil.
func (l *eventLoop) freeSlow(n *node, now time.Time) *conn {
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
		if c := l.connect(n, true, now); c != nil {
			n.slow = append(n.slow, c)
		}
	}
	return nil
}

func (l *eventLoop) buildRequest(n *node) *request {
	r, room := new(request), l.requestRoom()
	for p := n.front(&n.ready); p != nil; p = n.front(&n.ready) {
		if len(r.parts) > 0 && r.bytes+p.nextBatch().requestShare() > room {
			break
		}
		popFront(&n.ready)
		l.include(r, p)
	}
	return r
}

// buildSlowRequest takes one isolated partition, or the ready partitions of one isolated topic.
func (l *eventLoop) buildSlowRequest(n *node) *request {
	r, room := new(request), l.requestRoom()
	first := n.front(&n.slowReady)
	rest := n.slowReady[:0]
	for i, p := range n.slowReady {
		joins := i == 0 || !first.isolation.slow && !p.isolation.slow && p.topic == first.topic &&
			p.ready && p.node == n && p.nextBatch() != nil && r.bytes+p.nextBatch().requestShare() <= room
		if joins {
			l.include(r, p)
		} else {
			rest = append(rest, p)
		}
	}
	clear(n.slowReady[len(rest):])
	n.slowReady = rest
	return r
}

// include puts a partition's next batch into a request.
func (l *eventLoop) include(r *request, p *partitionState) {
	p.ready = false
	b := p.nextBatch()
	p.startAttempt(b, l.identity)
	if b.tries > 1 {
		l.metrics.retries.Inc()
	}
	r.parts = append(r.parts, attempt{batch: b, try: b.tries, id: b.id, seq: b.seq})
	r.bytes += b.requestShare()
	l.metrics.batchBytes.Observe(float64(b.bytes))
}

func (l *eventLoop) send(c *conn, r *request, now time.Time) {
	ms := now.UnixMilli()
	for i := range r.parts {
		b := r.parts[i].batch
		if b.stampMS == 0 {
			// The wall clock may have been set back since the record was handed to us.
			b.stampMS = max(ms, b.floorMS)
		}
		b.part.conn, b.part.sentAt, b.part.overdue = c, now, false
	}
	r.conn, r.sentAt, r.alone = c, now, len(c.sent) == 0
	c.sent = append(c.sent, r)
	c.lastUse = now
	l.metrics.requests.Inc()
	c.requests <- r
}

// connect begins to open a connection, unless the last attempt was too recent.
func (l *eventLoop) connect(n *node, slow bool, now time.Time) *conn {
	if now.Before(n.dialAt) {
		return nil
	}
	c := &conn{
		node: n, slow: slow, lastUse: now,
		link:     connection.NewLink(l.config, n.addr),
		socket:   &socket{maxRequest: l.opts.MaxRequestBytes, writeTimeout: l.config.Net.WriteTimeout},
		requests: make(chan *request, maxInFlight),
		quit:     make(chan struct{}),
	}
	c.link.Intercept(c.socket.attach)
	l.wg.Go(func() { l.runConn(c) })
	return c
}

func (l *eventLoop) handleOpen(c *conn, err error, now time.Time) {
	switch {
	case c.dead:
	case err != nil:
		l.handleConnError(c, err, now)
	default:
		c.up, c.node.unreachable = true, false
		if l.transaction != nil {
			l.nextScan = now // for the partitions that admit has blocked
		}
		c.lastUse = now
		c.node.dialFailed, c.node.dialErr = 0, nil
	}
}

// handleConnError closes a failed connection. sarama fails each of its requests separately.
func (l *eventLoop) handleConnError(c *conn, err error, now time.Time) {
	if c.dead {
		return
	}
	n := c.node
	if !c.up {
		n.dialAt = now.Add(retryAfter(n.dialFailed))
		n.dialFailed++
		n.dialErr = err
	}
	l.metrics.disconnected.Inc()
	level := zap.InfoLevel
	if n.dialFailed > 1 {
		level = zap.DebugLevel // it is still down
	}
	l.log.Log(level, "connection lost", zap.Int32("broker", n.id), zap.String("address", n.addr), zap.Error(err))
	// The broker may be gone, and its partitions be led by others.
	for _, r := range c.sent {
		for i := range r.parts {
			l.refreshMetadata(r.parts[i].batch.part.topic, now)
		}
	}
	for _, p := range slices.Concat(n.ready, n.slowReady) {
		l.refreshMetadata(p.topic, now)
	}
	l.closeConn(c)
}

// closeConn does not block.
func (l *eventLoop) closeConn(c *conn) {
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
