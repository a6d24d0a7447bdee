package targets

import (
	"time"

	"delay-scheduler/forward"
	"delay-scheduler/scheduler"
)

// pace is one sender's handle on a target's rate limit, and implements scheduler.Pace. A sender is one queue (lane) of a
// source partition. The forwarder must report the sends to Limiter.Meter, or they do not count against the limit.
type pace struct {
	limiter *Limiter
	target  string
	name    string // of the bucket
	limit   *limit

	// Limiter.mu guards what follows.
	bucket       *bucket // the target's rate-limit state that the last Take used
	taken        int     // how many of bucket.taken were allowed to this sender
	waiting      int     // the records that the last Take left waiting
	served       float64 // the records allowed so far, divided by weight, which the queue compares between senders
	weight       float64 // 0 means 1
	queued       bool
	asked        time.Duration
	refusedUntil time.Duration
}

// Pace implements scheduler.Limiter.
func (l *Limiter) Pace(target string) scheduler.Pace {
	if name, lim := l.limitOf(target, ""); lim != nil {
		return &pace{limiter: l, target: target, name: name, limit: lim}
	}
	return nil
}

// Take implements scheduler.Pace.
func (p *pace) Take(n, waiting int, now time.Duration) (int, scheduler.Limit, time.Duration) {
	l := p.limiter
	if n == 0 && waiting == 0 {
		p.leave()
		return 0, scheduler.Limit{}, 0
	}
	if limit, stopped := l.stopped(p.target); stopped {
		return 0, limit, 0
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	p.use(l.bucket(p.name, p.limit, now))
	l.addAlias(p.bucket, p.name, p.target)
	return l.take(p.bucket, p, n, waiting, now)
}

// leave gives up the sender's place in its queue.
func (p *pace) leave() {
	p.limiter.mu.Lock()
	defer p.limiter.mu.Unlock()
	if p.bucket != nil {
		p.bucket.queue.serve(p, 0, 0)
	}
}

func (p *pace) use(b *bucket) {
	if old := p.bucket; old != b {
		if old != nil {
			old.queue.serve(p, 0, 0)
		}
		p.bucket = b
		p.served = 0
	}
}

// Sent implements scheduler.Pace.
func (p *pace) Sent(n int, now time.Duration) {
	p.limiter.mu.Lock()
	defer p.limiter.mu.Unlock()
	p.bucket.giveBack(p, p.taken-n, now)
	// From here on, meter.Begin and meter.End count the sent records.
	p.bucket.taken -= p.taken
	p.taken = 0
}

// Weigh implements scheduler.Pace.
func (p *pace) Weigh(weight float64) {
	p.limiter.mu.Lock()
	defer p.limiter.mu.Unlock()
	if p.queued && weight != p.weight {
		p.bucket.queue.changed = true
	}
	p.weight = weight
}

// meter counts a target's records in flight, and implements forward.Meter.
type meter struct {
	limiter *Limiter
	name    string // of the bucket
	limit   *limit
}

// Meter returns the forward.Meter to which the forwarder must report its sends to a target, or nil if the target
// has no rate limit.
func (l *Limiter) Meter(target string) forward.Meter {
	if name, lim := l.limitOf(target, ""); lim != nil {
		return &meter{l, name, lim}
	}
	return nil
}

// Begin implements forward.Meter.
func (m *meter) Begin(n int) {
	l := m.limiter
	l.mu.Lock()
	defer l.mu.Unlock()
	l.bucket(m.name, m.limit, l.boot()).taken += n
}

// End implements forward.Meter. It updates the same rate-limit state (bucket) as Begin did, because a target keeps its bucket
// while it has records in flight.
func (m *meter) End(n int, produced bool) {
	l := m.limiter
	l.mu.Lock()
	defer l.mu.Unlock()
	now := l.boot()
	b := l.bucket(m.name, m.limit, now)
	b.taken -= n
	if produced {
		b.sends.add(n, m.limit.end(now))
	}
}
