package produce

import "time"

// leaderCheckAfter is when an unanswered request makes the loop look for a new leader. A failover
// must not wait for a long request timeout.
const leaderCheckAfter = 5 * time.Second

// cleanup refreshes old metadata and drops idle topics and connections.
func (l *eventLoop) cleanup(now time.Time) {
	l.nextCleanup = now.Add(cleanupEvery)
	l.publishThrottled(now)
	for name, t := range l.topics {
		switch {
		// Eviction needs a new identity, which a transactional loop cannot get: see forgetTopics.
		case l.transaction == nil && t.idle() && now.Sub(t.usedAt) > topicIdle:
			l.evict(name, t)
		case t.count > 0 && now.Sub(t.usedAt) < topicIdle && now.Sub(t.refreshedAt) > l.opts.RefreshInterval():
			l.refreshMetadata(t, now)
			// One large record may have lowered the limit, or the topic's limit was raised.
			t.limit = min(2*t.limit, l.batchLimit())
		}
	}
	for _, n := range l.nodes {
		for _, c := range n.conns() {
			limit := connIdle
			if c.slow {
				limit = slowIdle
			}
			if c.up && len(c.sent) == 0 && now.Sub(c.lastUse) > limit {
				l.closeConn(c)
			}
			if len(c.sent) > 0 && now.Sub(c.headSince()) > leaderCheckAfter {
				for _, a := range c.sent[0].parts {
					l.refreshMetadata(a.batch.part.topic, now)
				}
			}
		}
	}
}

func (t *topicState) idle() bool {
	for _, p := range t.parts {
		if p.busy() {
			return false
		}
	}
	return len(t.unassigned) == 0
}

// evict forgets a topic's sequences. Brokers remember them, so new partitions need a new identity. It
// takes a new producer id, because an epoch bump could affect other partitions (see inDoubt).
func (l *eventLoop) evict(name string, t *topicState) {
	l.forget(name, t)
	l.renewIdentity(false)
}

func (l *eventLoop) forget(name string, t *topicState) {
	delete(l.topics, name)
	delete(l.waiting, t)
	for _, p := range t.parts {
		delete(l.blocked, p)
	}
	for _, n := range l.nodes {
		delete(n.slowTopics, t)
	}
}
