package produce

import "time"

// cleanup refreshes what is old and lets go of what is idle.
func (l *eventLoop) cleanup(now time.Time) {
	l.nextCleanup = now.Add(cleanupEvery)
	for name, t := range l.topics {
		switch {
		// With a topic its sequences are forgotten, which takes another identity. Only a
		// coordinator gives that to a transactional producer, and its topics are few.
		case l.transaction == nil && t.idle() && now.Sub(t.usedAt) > topicIdle:
			l.evict(name, t)
		case t.count > 0 && now.Sub(t.usedAt) < topicIdle && now.Sub(t.refreshedAt) > l.opts.RefreshInterval():
			l.refreshMetadata(t, now)
			// A smaller limit may have been one record's doing, or have been raised.
			t.limit = min(2*t.limit, l.opts.MaxBatchBytes)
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
		}
	}
}

// idle says that nothing is pending for the topic.
func (t *topicState) idle() bool {
	for _, p := range t.parts {
		if p.busy() {
			return false
		}
	}
	return len(t.unassigned) == 0
}

// evict forgets a topic and with it its sequences. The brokers have not forgotten them,
// so whatever begins from now on counts under a newer identity: another id, since the next epoch
// would come to other partitions when they may have something in doubt (see inDoubt).
func (l *eventLoop) evict(name string, t *topicState) {
	delete(l.topics, name)
	delete(l.waiting, t)
	for _, p := range t.parts {
		delete(l.blocked, p)
	}
	for _, n := range l.nodes {
		delete(n.slowTopics, t)
	}
	l.renewIdentity(false)
}
