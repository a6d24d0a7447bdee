package produce

import "time"

// tidy refreshes what is old and lets go of what is idle.
func (l *produceLoop) tidy(now time.Time) {
	l.nextTidy = now.Add(tidyEvery)
	for name, t := range l.topics {
		switch {
		// With a topic its sequences are forgotten, which takes another identity. Only a
		// coordinator gives that to a transactional producer, and its topics are few.
		case l.transaction == nil && t.idle() && now.Sub(t.used) > topicIdle:
			l.evict(name, t)
		case t.count > 0 && now.Sub(t.used) < topicIdle && now.Sub(t.fresh) > l.opts.RefreshInterval():
			l.want(t, now)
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
				l.drop(c)
			}
		}
	}
}

// idle says that nothing is pending for the topic.
func (t *produceTopic) idle() bool {
	for _, p := range t.parts {
		if p.busy() {
			return false
		}
	}
	return len(t.unplaced) == 0
}

// evict forgets a topic and with it its sequences. The brokers have not forgotten them,
// so whatever begins from now on counts under a newer identity: another id, since the next epoch
// would come to other partitions when they may have something in doubt (see inDoubt).
func (l *produceLoop) evict(name string, t *produceTopic) {
	delete(l.topics, name)
	delete(l.waiting, t)
	for _, p := range t.parts {
		delete(l.blocked, p)
	}
	for _, n := range l.nodes {
		delete(n.sick, t)
	}
	l.renew(false)
}
