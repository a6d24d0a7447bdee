package produce

import (
	"slices"
	"time"

	"go.uber.org/zap"

	"delay-scheduler/internal/base/wait"
)

const (
	// slowestRate is the lowest expected network speed. A large request gets extra time, its size divided by this rate, before
	// its response counts as overdue.
	slowestRate = 10 << 20 // bytes a second
	// retireEvery is the minimum time between two replacements of a broker's connection because of an overdue response.
	// maxRetired limits how many replaced connections stay open. Without these limits, a broker that is slow overall would get
	// ever more connections and resends.
	retireEvery = time.Second
	maxRetired  = 2
	// overdueFactor extends the time limit for a response on a connection that serves only one topic, or only slow partitions.
	overdueFactor = 4
	// minPenalty and maxPenalty bound how long a slow topic or partition must get fast responses before it returns to the broker's
	// main connection. That time doubles whenever the topic or partition turns slow again.
	minPenalty = time.Second
	maxPenalty = time.Minute
	// fastIdle is the time without a response after which a broker's main connection (node.fast) counts as unused.
	fastIdle          = 5 * time.Second
	penaltyResetAfter = 5 * time.Minute
)

// isolation tracks whether a slow topic or partition is kept off the connection that a broker's healthy partitions share.
type isolation struct {
	slow      bool
	fastSince time.Time // since when all responses have been fast; zero if the last one was slow
	relapses  int       // how often in a row it has turned slow again within penaltyResetAfter
	ended     time.Time // when the topic or partition last stopped counting as slow
}

// start marks a topic or partition as slow, which moves it to separate connections.
// If it is marked already, start resets the count of how long its responses have been fast.
func (h *isolation) start(now time.Time) {
	h.fastSince = time.Time{}
	if h.slow {
		return
	}
	if h.ended.IsZero() || now.Sub(h.ended) > penaltyResetAfter {
		h.relapses = 0
	} else {
		h.relapses++
	}
	h.slow = true
}

func (h *isolation) penalty() time.Duration { return wait.Backoff(minPenalty, maxPenalty, h.relapses) }

// observe records whether a response was fast. It returns true if the topic or partition thereby stops counting as slow.
func (h *isolation) observe(quick bool, now time.Time) bool {
	switch {
	case !h.slow:
	case !quick:
		h.fastSince = time.Time{}
	case h.fastSince.IsZero():
		h.fastSince = now
	case now.Sub(h.fastSince) >= h.penalty():
		h.slow = false
		h.ended = now
		return true
	}
	return false
}

// latencyBaseline is a broker's recent median response time.
type latencyBaseline struct {
	latest [15]time.Duration
	n      int
	median time.Duration
}

func (b *latencyBaseline) add(d time.Duration) {
	b.latest[b.n%len(b.latest)] = d
	b.n++
	sorted := b.latest
	known := sorted[:min(b.n, len(sorted))]
	slices.Sort(known)
	b.median = known[len(known)/2]
}

func (n *node) overdueAfter(r *request, o *Options) time.Duration {
	return o.SlowAfter + 2*n.baseline.median + time.Duration(r.bytes)*time.Second/slowestRate
}

// retireAfter returns how long a response may take on a broker's main connection before that connection is replaced.
// If only one topic uses the connection, the limit is longer: no other topic is kept waiting, and the likelier cause is a busy
// broker, which a new connection would not help.
func (n *node) retireAfter(o *Options) time.Duration {
	after := n.overdueAfter(n.fast.sent[0], o)
	if n.oneTopic() {
		after *= overdueFactor
	}
	return after
}

func (n *node) oneTopic() bool {
	first := n.fast.sent[0].parts[0].batch.part.topic
	for _, r := range n.fast.sent {
		for i := range r.parts {
			if r.parts[i].batch.part.topic != first {
				return false
			}
		}
	}
	return !slices.ContainsFunc(n.ready, func(p *partitionState) bool { return p.topic != first })
}

// nextCheck returns the next time at which to look for overdue requests to this broker, or false if none can become overdue.
func (n *node) nextCheck(o *Options) (time.Time, bool) {
	var next time.Time
	consider := func(t time.Time) {
		if next.IsZero() || t.Before(next) {
			next = t
		}
	}
	if c := n.fast; c != nil && len(c.sent) > 0 {
		t := c.headSince().Add(n.retireAfter(o))
		if t.Before(n.recheckAt) {
			t = n.recheckAt
		}
		consider(t)
	}
	for _, c := range n.slow {
		if n.slowBlocksOthers(c) {
			consider(c.headSince().Add(overdueFactor * n.overdueAfter(c.sent[0], o)))
		}
	}
	return next, !next.IsZero()
}

// retireOverdue moves the batches of overdue requests to other connections.
func (bt *brokerTable) retireOverdue(now time.Time) {
	for _, n := range bt.nodes {
		bt.checkOverdue(n, now)
	}
}

func (bt *brokerTable) checkOverdue(n *node, now time.Time) {
	if c := n.fast; c != nil && len(c.sent) > 0 && !now.Before(n.recheckAt) &&
		now.Sub(c.headSince()) >= n.retireAfter(&bt.opts) {
		if n.mayRetire(now) {
			bt.retire(c, now)
		} else {
			n.recheckAt = now.Add(bt.opts.SlowAfter)
		}
	}
	for _, c := range slices.Clone(n.slow) {
		switch {
		case !n.slowBlocksOthers(c) || now.Sub(c.headSince()) < overdueFactor*n.overdueAfter(c.sent[0], &bt.opts):
		case c.sent[0].shared():
			bt.isolatePartitions(c.sent[0], now)
		default:
			// The number of connections for slow partitions is limited, so close this one to let other slow partitions have one.
			// The overdue request fails, and its partition is queued again.
			bt.closeConn(c)
		}
	}
}

// shared reports whether the request holds batches of several partitions, and has not yet been resent as one request per partition.
func (r *request) shared() bool { return len(r.parts) > 1 && !r.separated }

// slowBlocksOthers reports whether the request on c, a connection reserved for slow partitions, makes other partitions wait.
// It does if it holds several partitions, or if all reserved connections are in use and more slow partitions need one.
func (n *node) slowBlocksOthers(c *conn) bool {
	return len(c.sent) > 0 && (c.sent[0].shared() || len(n.slow) >= slowConnections && len(n.slowReady) > 0)
}

func (n *node) mayRetire(now time.Time) bool {
	return n.fastBlocksOthers() && len(n.retired) < maxRetired && now.Sub(n.lastRetire) >= retireEvery
}

// fastBlocksOthers reports whether more than one partition is waiting on the broker's main connection (n.fast).
func (n *node) fastBlocksOthers() bool {
	first := n.fast.sent[0].parts[0].batch.part
	for _, r := range n.fast.sent {
		for i := range r.parts {
			if r.parts[i].batch.part != first {
				return true
			}
		}
	}
	return slices.ContainsFunc(n.ready, func(p *partitionState) bool { return p != first })
}

// retire stops using an overdue connection and resends its batches elsewhere.
func (bt *brokerTable) retire(c *conn, now time.Time) {
	n := c.node
	n.lastRetire = now
	bt.metrics.isolated.Inc()
	bt.log.Info("slow produce response: moving its topics to separate connections",
		zap.Int32("broker", n.id), zap.String("topic", c.sent[0].parts[0].batch.part.topic.name),
		zap.Int("partitions", len(c.sent[0].parts)), zap.Duration("after", now.Sub(c.headSince())))
	bt.isolate(n, c.sent[0], now)
	n.fast = nil
	n.retired = append(n.retired, c)
	unanswered := c.sent[:0:0]
	for _, r := range c.sent {
		revoked := r.revoke()
		if !revoked {
			unanswered = append(unanswered, r)
		}
		bt.partitions.sendAgain(r, revoked, now)
	}
	c.sent = unanswered
	n.requeue()
	if len(c.sent) == 0 {
		bt.closeConn(c)
	}
}

// isolate moves the topics of an overdue request to separate connections, away from the healthy partitions.
// If there is only one topic, it moves just the request's partitions.
func (bt *brokerTable) isolate(n *node, r *request, now time.Time) {
	one := n.oneTopic()
	for i := range r.parts {
		p := r.parts[i].batch.part
		// The response may be overdue because the leader has failed, so look for a new leader.
		bt.refreshMetadata(p.topic, now)
		if one {
			p.isolation.start(now)
			continue
		}
		if n.slowTopics[p.topic] == nil {
			n.slowTopics[p.topic] = new(isolation)
		}
		n.slowTopics[p.topic].start(now)
	}
}

// isolatePartitions resends each partition of an overdue request separately, so that the slow one delays no other.
func (bt *brokerTable) isolatePartitions(r *request, now time.Time) {
	r.separated = true
	for i := range r.parts {
		r.parts[i].batch.part.isolation.start(now)
	}
	bt.partitions.sendAgain(r, false, now)
	r.conn.node.requeue()
}

// observeLatency records a produce response time. On the broker's main connection, it updates the median response time.
// On a connection for slow partitions, a fast response counts towards moving them back to the main connection. While the main
// connection is idle, every response counts as fast, because there is no current median to compare with.
func (bt *brokerTable) observeLatency(r *request, took time.Duration, now time.Time) {
	n := r.conn.node
	if r.conn == n.fast {
		n.lastFast = now
		n.baseline.add(took)
	}
	if !r.conn.slow {
		return
	}
	quick := took < n.overdueAfter(r, &bt.opts) || now.Sub(n.lastFast) > fastIdle
	changed := false
	for i := range r.parts {
		p := r.parts[i].batch.part
		changed = p.isolation.observe(quick, now) || changed
		if h := n.slowTopics[p.topic]; h != nil {
			changed = h.observe(quick, now) || changed
		}
	}
	if changed {
		n.requeue()
	}
}
