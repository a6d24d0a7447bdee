package targets

import "time"

const (
	// burstTime sets a token bucket's capacity: it holds the tokens that accrue in this time. A waiting partition asks for tokens
	// at least twice per burstTime, so the bucket does not overflow if one request is late.
	burstTime = 100 * time.Millisecond
	// catchUp is how many times faster than its share of the rate limit a member may send. That lets it use its whole share even
	// if the share was granted late in the limit's time window.
	catchUp = 1.5
	// A partition that must wait for the rate limit asks again after minRetry to maxRetry. If it always waited maxRetry, up to
	// 5% of the limit would go unused.
	minRetry = 5 * time.Millisecond
	maxRetry = burstTime / 2
	// refusedFor is how long a partition's backlog counts as only one record after the partition failed to send what the rate
	// limit allowed. Otherwise a partition whose target is failing would reserve a share of the limit that it cannot use.
	refusedFor = 2 * time.Second
)

// bucket is this process's state for one rate-limited target or tenant. It enforces the limit by counting the records sent in a
// sliding time window. A token bucket spreads the sends evenly over time, and queue shares them fairly among the source
// partitions. Times are boottime.Now values.
type bucket struct {
	limit *limit
	sends sends // records that were acknowledged or failed within the last window length
	taken int   // records that were allowed, and are not yet acknowledged or failed
	queue queue
	// direct stands for all callers of Limiter.Take. Together they count as one sender when senders take turns in the field queue.
	direct pace
	tenant *demand // nil for a target

	tokens  float64
	filled  time.Duration
	created time.Duration
	asked   time.Duration // when a sender last asked for permission to send

	grant
	page      int           // the page of this process's reports that has the target's claim
	aliases   []string      // see addAlias
	inherited time.Duration // until when records sent by a stopped process may still count against the limit
	ticket    int64         // this process's place in line for a share of the limit; see state.Claim.Ticket
	announced bool          // this member's need for a share of the limit has been reported, or the reporter was woken to report it
}

func newBucket(lim *limit, now time.Duration) *bucket {
	return &bucket{limit: lim, filled: longAgo, created: now, asked: longAgo, inherited: longAgo}
}

// used returns how many records count against the rate limit now: those in flight, and those sent within the last
// window length.
func (b *bucket) used(now time.Duration) int {
	b.sends.expire(now)
	return b.sends.total + b.taken
}

// refillRate returns how many tokens accrue in a second.
func (b *bucket) refillRate(allowance int) float64 {
	return min(catchUp*b.limit.rate(max(allowance, 1)), b.limit.rate(b.limit.n))
}

// waiting returns how many records want to be sent now, up to the limit.
func (b *bucket) waiting(now time.Duration) int {
	switch {
	case b.tenant == nil:
		return b.queue.waiting(b.limit.n, now)
	case b.active(now):
		return b.tenant.wanted
	}
	return 0
}

// active reports whether a sender has asked recently.
func (b *bucket) active(now time.Duration) bool {
	if b.tenant != nil {
		return now < b.tenant.until
	}
	return now-b.asked <= idleAfter
}

// take returns how many of n records the sender p may send now, and when p should ask again. The argument waiting is p's whole
// backlog. allowance is this process's share of the rate limit, in records per time window. maxInFlight is the most
// unacknowledged records that the process may have.
func (b *bucket) take(p *pace, n, waiting, allowance, maxInFlight int, now time.Duration) (may int, again time.Duration) {
	rate := b.refillRate(allowance)
	burst := rate * burstTime.Seconds()
	if now > b.filled { // now may be before b.filled, because callers read the clock before they get the lock.
		b.tokens += rate * (now - b.filled).Seconds()
		b.filled = now
	}
	b.tokens = min(b.tokens, 1+burst)
	b.asked = now
	room := min(allowance-b.used(now), maxInFlight-b.taken)
	may = max(min(n, room, int(b.tokens), b.queue.allow(p, burst, now)), 0)
	b.queue.serve(p, may, max(waiting, n)-may)
	if may > 0 {
		b.tokens -= float64(may)
		b.taken += may
		p.taken += may
		b.ticket = 0
	}
	retry := maxRetry
	switch {
	case may < room:
	case b.later > allowance && b.laterAt > now:
		retry = b.laterAt - now
	case allowance > b.taken:
		retry = max(b.sends.downTo(allowance-1-b.taken), now) - now
	case now-b.created < maxRetry: // The bucket is new, so its first share of the limit is about to be granted.
		retry = minRetry
	}
	// With many waiting senders, each can wait longer (1 ms per sender): together they still ask often enough.
	return may, now + min(max(retry, minRetry, time.Duration(len(b.queue.lanes))*time.Millisecond), maxRetry)
}

// giveBack refunds n records that the sender p was allowed but did not send. It removes p from the queue, so that other
// senders do not wait for p to take its turn.
func (b *bucket) giveBack(p *pace, n int, now time.Duration) {
	n = min(n, p.taken)
	if n > 0 {
		b.tokens += float64(n)
		b.taken -= n
		p.taken -= n
		p.refusedUntil = now + refusedFor
		b.queue.serve(p, 0, 0)
	}
}

// settle marks the records that Limiter.Take allowed as no longer in flight. Call it once they were all acknowledged or have
// failed. They still count against the rate limit until its sliding time window has passed.
func (b *bucket) settle(now time.Duration) {
	if p := &b.direct; p.taken > 0 {
		b.sends.add(p.taken, b.limit.end(now))
		b.taken -= p.taken
		p.taken = 0
	}
}

// idle reports whether the bucket can be deleted: it was not used recently, and no record counts against its limit.
func (b *bucket) idle(now time.Duration) bool {
	// The others would keep counting a claim whose page is not written again, so first give it up if reports are possible.
	released := b.claimed == 0 || now-b.asked > idleAfter
	return !b.active(now) && released && b.used(now) == 0 && now >= b.inherited
}
