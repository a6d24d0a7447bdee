package produce

import "time"

// lingerBytes is the size at which a batch is sent without waiting for Options.Linger, so that a burst keeps the connection busy.
const lingerBytes = 64 << 10

// limitLinger ensures that the next request to the partition's leader is sent before the batch has waited Options.Linger.
func (ps *partitionScheduler) limitLinger(p *partitionState) {
	n, b := p.node, p.nextBatch()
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

// shouldLinger reports whether to hold a broker's batches back to collect more records. They are held only while an earlier
// request is unanswered. The broker would not handle a new request before that one anyway, so the wait costs at most a network
// round trip.
func (n *node) shouldLinger(now time.Time) bool {
	return len(n.fast.sent) > 0 && now.Before(n.lingerUntil)
}
