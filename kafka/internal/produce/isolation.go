package produce

import (
	"slices"
	"time"

	"go.uber.org/zap"
)

// A request is answered only when all of its partitions are done, and a broker works
// on a connection's requests one after the other. So one partition whose replicas are
// slow holds up whatever shares its request or stands behind it. We therefore watch for
// the answer that is due next; when it is overdue, the connection is retired: it keeps
// what is unanswered, everything is sent again on another connection (the brokers know
// the sequences, so only one attempt counts), and the topics of the overdue request
// travel on connections of their own until they have been quick for a while.

const (
	// slowestRate is how slowly a broker may take a request without being suspected.
	slowestRate = 10 << 20 // bytes a second
	// retireEvery and maxRetired keep a broker that is slow as a whole from being
	// showered with connections and resends.
	retireEvery = time.Second
	maxRetired  = 2
	// overdueFactor is how many times overdue a slow connection's request must be before
	// the partitions in it are told apart, or it makes room for others that wait.
	overdueFactor = 4
	// minPenalty and maxPenalty are how long something must be quick to count as well:
	// longer for what keeps falling back.
	minPenalty = time.Second
	maxPenalty = time.Minute
	// fastIdle is when nothing else is sent any more.
	fastIdle = 5 * time.Second
	// penaltyResetAfter is when being slow again counts as falling back.
	penaltyResetAfter = 5 * time.Minute
)

// isolation says whether something has to keep away from the others.
type isolation struct {
	slow      bool
	fastSince time.Time // first quick answer of the present run; zero: none
	penalty   time.Duration
	ended     time.Time // when it was last found well
}

// start begins or prolongs the isolation.
func (h *isolation) start(now time.Time) {
	h.fastSince = time.Time{}
	if h.slow {
		return
	}
	if h.penalty == 0 || now.Sub(h.ended) > penaltyResetAfter {
		h.penalty = minPenalty
	} else {
		h.penalty = min(2*h.penalty, maxPenalty)
	}
	h.slow = true
}

// observe takes an answer and says whether it ends the isolation.
func (h *isolation) observe(quick bool, now time.Time) bool {
	switch {
	case !h.slow:
	case !quick:
		h.fastSince = time.Time{}
	case h.fastSince.IsZero():
		h.fastSince = now
	case now.Sub(h.fastSince) >= h.penalty:
		h.slow, h.ended = false, now
		return true
	}
	return false
}

// latencyBaseline is what a broker usually needs for a request now: the way there and
// back on a long line, or what a busy broker takes.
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

// overdueAfter is how long a request may take before it is suspected.
func (n *node) overdueAfter(r *request, o *Options) time.Duration {
	return o.SlowAfter + 2*n.baseline.median + time.Duration(r.bytes)*time.Second/slowestRate
}

// retireAfter is how long the connection for what is well may owe an answer. If all
// that it carries is of one topic, it is more likely that the broker is busy than that
// one partition is ill, and less is lost by waiting.
func (n *node) retireAfter(o *Options) time.Duration {
	after := n.overdueAfter(n.fast.sent[0], o)
	if n.oneTopic() {
		after *= overdueFactor
	}
	return after
}

// oneTopic says whether everything in flight and waiting for it is of the same topic.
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

// nextCheck is when watch has something to do.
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

// checkOverdue looks for overdue answers.
func (l *eventLoop) checkOverdue(n *node, now time.Time) {
	if c := n.fast; c != nil && len(c.sent) > 0 && !now.Before(n.recheckAt) &&
		now.Sub(c.headSince()) >= n.retireAfter(&l.opts) {
		if n.mayRetire(now) {
			l.retire(c, now)
		} else {
			n.recheckAt = now.Add(l.opts.SlowAfter)
		}
	}
	for _, c := range slices.Clone(n.slow) {
		switch {
		case !n.slowBlocksOthers(c) || now.Sub(c.headSince()) < overdueFactor*n.overdueAfter(c.sent[0], &l.opts):
		case c.sent[0].shared():
			l.isolatePartitions(c.sent[0], now)
		default:
			// The attempt fails, and its partition waits for another turn.
			l.closeConn(c)
		}
	}
}

// shared says that a slow topic's partitions still hold each other up.
func (r *request) shared() bool { return len(r.parts) > 1 && !r.separated }

// slowBlocksOthers says whether it helps anybody to do something about a slow connection's
// request: its own partitions, or others that have no connection.
func (n *node) slowBlocksOthers(c *conn) bool {
	return len(c.sent) > 0 && (c.sent[0].shared() || len(n.slow) >= slowConnections && len(n.slowReady) > 0)
}

// mayRetire says whether retiring the connection helps anybody.
func (n *node) mayRetire(now time.Time) bool {
	return n.fastBlocksOthers() && len(n.retired) < maxRetired && now.Sub(n.lastRetire) >= retireEvery
}

// fastBlocksOthers says whether the overdue partition has company.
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

// retire takes everything off a connection whose next answer is overdue.
func (l *eventLoop) retire(c *conn, now time.Time) {
	n := c.node
	n.lastRetire = now
	l.metrics.isolated.Inc()
	l.log.Info("an acknowledgement is overdue, its topics get a connection of their own",
		zap.Int32("broker", n.id), zap.String("topic", c.sent[0].parts[0].batch.part.topic.name),
		zap.Int("partitions", len(c.sent[0].parts)), zap.Duration("after", now.Sub(c.headSince())))
	l.isolate(n, c.sent[0], now)
	n.fast = nil
	n.retired = append(n.retired, c)
	unanswered := c.sent[:0:0]
	for _, r := range c.sent {
		revoked := r.revoke()
		if !revoked {
			unanswered = append(unanswered, r)
		}
		l.sendAgain(r, revoked, now)
	}
	c.sent = unanswered
	n.requeue()
	if len(c.sent) == 0 {
		l.closeConn(c)
	}
}

// isolate isolates the topics of an overdue request, or if there is only one topic, its
// partitions.
func (l *eventLoop) isolate(n *node, r *request, now time.Time) {
	one := n.oneTopic()
	for i := range r.parts {
		p := r.parts[i].batch.part
		// Their leader may be the one that is in trouble.
		l.refreshMetadata(p.topic, now)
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

// isolatePartitions tells the partitions of a slow topic apart.
func (l *eventLoop) isolatePartitions(r *request, now time.Time) {
	r.separated = true
	for i := range r.parts {
		r.parts[i].batch.part.isolation.start(now)
	}
	l.sendAgain(r, false, now)
	r.conn.node.requeue()
}

// sendAgain queues the batches of a request for another attempt. Revoked: the first
// one was not made.
func (l *eventLoop) sendAgain(r *request, revoked bool, now time.Time) {
	for i := range r.parts {
		a := &r.parts[i]
		if revoked {
			a.batch.attempts--
		}
		if b := a.batch; !b.completed && b.inFlight && a.try == b.tries {
			b.part.resendFrom(b)
			l.schedule(b.part, now)
		}
	}
}

// observeLatency takes what an answer says about the broker or about the health of what was in
// the request. What comes late on a retired connection says nothing new. What is slow
// while nothing else is sent disturbs nobody, and counts as quick: perhaps the broker has
// become slow for all.
func (l *eventLoop) observeLatency(r *request, took time.Duration, now time.Time) {
	n := r.conn.node
	if r.conn == n.fast {
		n.lastFast = now
		n.baseline.add(took)
	}
	if !r.conn.slow {
		return
	}
	quick := took < n.overdueAfter(r, &l.opts) || now.Sub(n.lastFast) > fastIdle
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
