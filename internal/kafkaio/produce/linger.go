package produce

import "time"

// lingerBytes is the size at which a batch is sent without waiting for Options.Linger, so that a burst keeps the connection busy.
const lingerBytes = 64 << 10

// limitLinger sets the deadline for the next request to the partition's leader, so that the partition's batch waits for more
// records no longer than Options.Linger.
func (ps *partitionScheduler) limitLinger(p *partitionState) {
	n := p.node
	b := p.nextBatch()
	if n == nil || b == nil || n.isolated(p) {
		return
	}
	var until time.Time
	if b == p.open && b.bytes < lingerBytes {
		until = b.first.Add(ps.opts.Linger)
	}
	if len(n.ready) == 1 || until.Before(n.lingerUntil) {
		n.lingerUntil = until
	}
}

// shouldLinger reports whether to delay a broker's next request, so that its batches collect more records.
// It does so only while an earlier request is unanswered. A broker handles a connection's requests one at a time, so the delay
// then costs at most a network round trip.
func (n *node) shouldLinger(now time.Time) bool {
	return len(n.fast.sent) > 0 && now.Before(n.lingerUntil)
}
